/**
 * Reads a project's configuration files to find the ports on which its tests expect DynamoDB.
 */
import fs from 'node:fs';
import path from 'node:path';

export interface ProjectSettings {
  readonly ports: readonly number[];
}

/** The settings when `--port` is given, in which case no configuration files are read. */
export const NO_SETTINGS: ProjectSettings = { ports: [] };

/** Files above this size are assumed not to be configuration files, and are skipped. */
const FILE_BYTES_MAX = 1024 * 1024;

const PORT_MAX = 65_535;

/** For each kind of configuration file, its name and a function that finds its ports. */
const kinds: readonly (readonly [name: RegExp, findPorts: (text: string) => string[]])[] = [
  [/^jest-dyna\w+-config\.\w+$/, (text) => capture(text, /\bport['"]?\s*:\s*(\d+)/g)],
  [/^(?:docker-)?compose[\w.-]*\.ya?ml$/, findComposePorts],
  [/^\.env/, (text) => capture(text, /^\s*(?:export\s+)?\w*dynamo\w*\s*=.*:(\d+)/gim)],
];

/**
 * Reads the settings from the configuration files in `root`, the directory in which the tests are
 * started.
 */
export function readSettings(root: string): ProjectSettings {
  const ports = new Set<number>();
  for (const name of listFiles(root)) {
    const kind = kinds.find(([pattern]) => pattern.test(name));
    if (kind === undefined) continue;
    const text = readText(path.join(root, name));
    const [, findPorts] = kind;
    for (const port of findPorts(text)) ports.add(Number(port));
  }
  return {
    ports: [...ports].filter((port) => port > 0 && port <= PORT_MAX),
  };
}

/** Returns the host ports that are mapped to DynamoDB Local, which listens on 8000 or on its `-port`. */
function findComposePorts(text: string): string[] {
  if (!text.includes('dynamodb-local')) return [];
  const lines = text.split('\n').filter((line) => !/^\s*(#|$)/.test(line));
  const indents = lines.map((line) => line.search(/\S/));
  const usual = capture(text, /\b(\d+):8000\b/g);
  const images = lines.flatMap((line, at) => (/^\s*image:.*dynamodb-local/.test(line) ? at : []));
  if (images.length === 0) return usual;
  return images.flatMap((at) => {
    // The settings of a service are the lines around its image that have at least the same indentation.
    const start = indents.findLastIndex((indent, other) => other < at && indent < indents[at]!) + 1;
    const end = indents.findIndex((indent, other) => other > at && indent < indents[at]!);
    const service = lines.slice(start, end < 0 ? undefined : end).join('\n');
    // The command can be a string, a JSON array or a YAML list.
    const [own] = capture(service, /(?<![\w-])-port[\s'",-]+(\d+)/g);
    if (own === undefined) return usual;
    return capture(service, new RegExp(`\\b(\\d+):${own}\\b`, 'g'));
  });
}

function capture(text: string, pattern: RegExp): string[] {
  return Array.from(text.matchAll(pattern), ([, found]) => found!);
}

function listFiles(root: string): string[] {
  try {
    return fs.readdirSync(root).toSorted();
  } catch {
    return [];
  }
}

/** Returns a file's text, or an empty string if the file is unreadable or too large. */
function readText(file: string): string {
  try {
    return fs.statSync(file).size > FILE_BYTES_MAX ? '' : fs.readFileSync(file, 'utf8');
  } catch {
    return '';
  }
}

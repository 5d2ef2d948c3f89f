/**
 * Reads a project's configuration files to find the ports on which its tests expect DynamoDB, and
 * the environment variables that hold its endpoint.
 */
import fs from 'node:fs';
import path from 'node:path';

export interface ProjectSettings {
  readonly ports: readonly number[];
  /** The names of the environment variables that hold the DynamoDB endpoint. */
  readonly variables: readonly string[];
}

/** The settings when `--port` is given, in which case no configuration files are read. */
export const NO_SETTINGS: ProjectSettings = { ports: [], variables: [] };

/** Files above this size are assumed not to be configuration files, and are skipped. */
const FILE_BYTES_MAX = 1024 * 1024;

const PORT_MAX = 65_535;

/**
 * For each kind of configuration file: its name, a word that it must contain, and a pattern that
 * captures its ports.
 */
const kinds: readonly (readonly [name: RegExp, word: RegExp, port: RegExp])[] = [
  [/^jest-dyna\w+-config\.\w+$/, /port/, /\bport['"]?\s*:\s*(\d+)/g],
  [/^(?:docker-)?compose[\w.-]*\.ya?ml$/, /dynamodb-local/, /\b(\d+):8000\b/g],
  [/^\.env/, /dynamo/i, /^\w*dynamo\w*\s*=.*:(\d+)/gim],
];

const VARIABLE =
  /^\s*(?:export\s+)?(\w*DYNAMO\w*(?:URL|ENDPOINT)\w*|\w*ENDPOINT\w*DYNAMO\w*)\s*=/gim;

/**
 * Variables that are always set to the endpoint, because they are common and have no other meaning.
 */
const usualVariables = ['DYNAMODB_ENDPOINT', 'DYNAMODB_URL', 'DYNAMODB_ENDPOINT_URL'] as const;

/**
 * Reads the settings from the configuration files in `root`, the directory in which the tests are
 * started.
 */
export function readSettings(root: string): ProjectSettings {
  const ports = new Set<number>();
  const variables = new Set<string>(usualVariables);
  for (const name of listFiles(root)) {
    const kind = kinds.find(([pattern]) => pattern.test(name));
    if (kind === undefined) continue;
    const text = readText(path.join(root, name));
    const [, word, port] = kind;
    if (word.test(text)) for (const [, found] of text.matchAll(port)) ports.add(Number(found));
    if (name.startsWith('.env'))
      for (const [, found] of text.matchAll(VARIABLE)) variables.add(found!);
  }
  return {
    ports: [...ports].filter((port) => port > 0 && port <= PORT_MAX),
    variables: [...variables],
  };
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

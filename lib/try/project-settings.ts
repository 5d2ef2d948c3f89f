/** Finds out where the tests of a project expect DynamoDB: which ports, and which variables have its address. */
import fs from 'node:fs';
import path from 'node:path';

export interface ProjectSettings {
  readonly ports: readonly number[];
  /** Names of environment variables. */
  readonly variables: readonly string[];
}

/** For a command that names the port itself. */
export const NO_SETTINGS: ProjectSettings = { ports: [], variables: [] };

/** Larger files are no settings. */
const FILE_BYTES_MAX = 1024 * 1024;

const PORT_MAX = 65_535;

/** For each kind of file a pattern that finds ports, if the file also has the word. */
const kinds: readonly (readonly [name: RegExp, word: RegExp, port: RegExp])[] = [
  [/^jest-dyna\w+-config\.\w+$/, /port/, /\bport['"]?\s*:\s*(\d+)/g],
  [/^(?:docker-)?compose[\w.-]*\.ya?ml$/, /dynamodb-local/, /\b(\d+):8000\b/g],
  [/^\.env/, /dynamo/i, /^\w*dynamo\w*\s*=.*:(\d+)/gim],
];

const VARIABLE =
  /^\s*(?:export\s+)?(\w*DYNAMO\w*(?:URL|ENDPOINT)\w*|\w*ENDPOINT\w*DYNAMO\w*)\s*=/gim;

/** These are common, and mean nothing else. */
const usualVariables = ['DYNAMODB_ENDPOINT', 'DYNAMODB_URL', 'DYNAMODB_ENDPOINT_URL'] as const;

/** @param root The folder in which the tests are started. */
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

/** What cannot be read says nothing. */
function readText(file: string): string {
  try {
    return fs.statSync(file).size > FILE_BYTES_MAX ? '' : fs.readFileSync(file, 'utf8');
  } catch {
    return '';
  }
}

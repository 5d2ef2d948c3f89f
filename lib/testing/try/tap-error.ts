/**
 * Reads the error of a failed test from the YAML block that follows it in TAP output. On Node.js 22,
 * `node --test` prints TAP whenever its output is not a terminal.
 */

/**
 * Returns the lines of the error as other reporters print it, with its name, message and stack trace.
 * @param lines The output after the line `not ok`.
 * @returns `null` unless the lines start with a YAML block that has an error
 */
export function tapErrorIn(lines: readonly string[]): string[] | null {
  const indent = /^( +)---$/.exec(lines[0] ?? '')?.[1];
  if (indent === undefined) return null;
  const block = lines
    .slice(1, lines.indexOf(`${indent}...`))
    .map((one) => one.slice(indent.length));
  const [message, ...details] = fieldOf(block, 'error');
  if (message === undefined) return null;
  const [name = 'Error'] = fieldOf(block, 'name');
  const stack = fieldOf(block, 'stack').map((frame) => `    at ${frame}`);
  return [`${name}: ${message}`, ...details, ...stack];
}

/** Returns the lines of a top-level field, whose value is a quoted string or a block scalar. */
function fieldOf(block: readonly string[], name: string): string[] {
  const index = block.findIndex((line) => line.startsWith(`${name}: `));
  if (index === -1) return [];
  const value = block[index]!.slice(`${name}: `.length);
  if (value !== '|-') return [value.replace(/^(['"`])(.*)\1$/, '$2')];
  const rest = block.slice(index + 1);
  const end = rest.findIndex((line) => /^\S/.test(line));
  return rest.slice(0, end === -1 ? undefined : end).map((line) => line.slice(2));
}

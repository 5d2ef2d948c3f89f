/** Reads the small JSON files that describe an export or a move, such as manifests. */
import fs from 'node:fs';
import { findExceededLimit } from '../../lib/core/base/json-limits.ts';

const BYTES_MAX = 64 * 2 ** 20;

/**
 * Returns the text of a file with JSON or JSON Lines.
 * @throws if the file cannot be read, or is too large or too deeply nested to be parsed
 */
export function readJsonText(file: string): string {
  if (fs.statSync(file).size > BYTES_MAX) {
    throw new Error(`${file} is larger than the limit of ${BYTES_MAX / 2 ** 20} MiB`);
  }
  const bytes = fs.readFileSync(file);
  const exceeded = findExceededLimit(bytes);
  if (exceeded === null) return bytes.toString();
  throw new Error(
    `${file} is ${exceeded === 'depth' ? 'nested too deeply' : 'too large to parse'}`,
  );
}

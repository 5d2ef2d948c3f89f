/**
 * Parses the lines of DynamoDB exports in the DYNAMODB_JSON format. A line of a full export looks
 * like `{"Item":{"id":{"S":"a"}}}`, and a line of an incremental export has the keys and the new
 * image of a changed item. A line can also be a bare item, as produced by `aws dynamodb scan | jq
 * -c '.Items[]'`.
 */

import { foreignFormatOf } from '../../core/base/foreign-format.ts';
import { findExceededLimit } from '../../core/base/json-limits.ts';
import { findJsonLoss } from '../../core/base/json-loss.ts';
import { parsePlainJson } from '../../core/base/json-marks.ts';
import type { Item } from '../../dynamodb/move/items.ts';
import type { Write } from '../../dynamodb/move/table-access.ts';
import {
  openText,
  type TextFormat,
  textOf,
  textProblemOf,
} from '../../terminal/input/text-input.ts';

const FORM: TextFormat = {
  what: 'the file',
  advice: 'Pass a DynamoDB export in the DYNAMODB_JSON format.',
  // An item has at most 400 KB, and JSON escapes can expand each of its bytes to six.
  lineBytesMax: 4 * 2 ** 20,
};

/** DynamoDB allows 32 levels of attributes, and each takes two levels of JSON. */
const JSON_LIMITS = { depthMax: 100 };

/** A parsed line of an export file. */
export interface ExportedLine {
  readonly file: string;
  /** The line number, starting at 1. */
  readonly number: number;
  /** The put or delete request that the line represents, or the reason why the line is invalid. */
  readonly content: Write | string;
}

/**
 * Yields the non-blank lines of an export file, parsed.
 * @param onRead Receives the number of bytes that were read from the file since the previous call,
 * before decompression.
 */
export async function* readItems(
  file: string,
  onRead: (byteCount: number) => void = () => {},
): AsyncGenerator<ExportedLine> {
  const input = await openText(file, FORM);
  let number = 0;
  let readBytes = 0;
  try {
    for await (const lines of input.lines) {
      onRead(input.bytesRead - readBytes);
      readBytes = input.bytesRead;
      for (const line of lines) {
        number++;
        if (textOf(line).trim() === '') continue;
        yield { file, number, content: contentOf(line) };
      }
    }
  } finally {
    input.close();
  }
}

/** True if the files belong to incremental exports, judging by their first non-blank line. */
export async function areIncremental(files: readonly string[]): Promise<boolean> {
  for (const file of files) {
    const input = await openText(file, FORM);
    try {
      for await (const lines of input.lines) {
        const first = lines.map((line) => textOf(line).trim()).find((text) => text !== '');
        if (first !== undefined) return CHANGE.test(first);
      }
    } finally {
      input.close();
    }
  }
  return false;
}

const CHANGE = /^\{\s*"Metadata"\s*:\s*\{\s*"WriteTimestampMicros"/;

/**
 * Returns the put or delete request that a line represents, or the reason why the line is invalid.
 */
export function contentOf(bytes: Buffer): Write | string {
  const exceeded =
    bytes.length > FORM.lineBytesMax ? 'size' : findExceededLimit(bytes, JSON_LIMITS);
  if (exceeded === 'depth') return 'is nested more deeply than DynamoDB allows';
  if (exceeded !== null) return 'is larger than DynamoDB allows';
  const problem = textProblemOf(bytes);
  return problem === null ? writeIn(textOf(bytes)) : `${problem}. ${FORM.advice}`;
}

function writeIn(text: string): Write | string {
  let line: unknown;
  try {
    line = parsePlainJson(text);
  } catch {
    const format = foreignFormatOf(text);
    if (format !== null)
      return `looks like ${format} instead of JSON. Convert the file to DynamoDB JSON, with a line such as {"Item":{"id":{"S":"ann"}}} for each item`;
    return text.trim() === '{'
      ? "starts a multi-line JSON document. To convert the output of a Scan to one item per line, use `jq -c '.Items[]'`"
      : 'is not valid JSON. Put each item on a line of its own, such as {"Item":{"id":{"S":"a"}}}';
  }
  const { Item: item, Keys: keys, NewImage: image, ...rest } = Object(line) as Partial<Line>;
  // A line is treated as a bare item only if it has none of the fields `Item`, `NewImage` and
  // `Keys`.
  const isAlone = (item ?? image ?? keys) === undefined && isItem(line);
  const written = isAlone ? line : (item ?? image ?? keys);
  if (!isObject(written))
    return 'is not a DynamoDB item. Expected a line such as {"Item":{"id":{"S":"a"}}}';
  const other = Object.keys(rest).find((name) => !['Metadata', 'OldImage'].includes(name));
  const problem =
    findJsonLoss(text) ??
    (isAlone || other === undefined
      ? problemOfItem(written)
      : `the field ${JSON.stringify(other)} is not part of the export format`);
  if (problem !== null) return `cannot be imported without losing data: ${problem}`;
  // A line that has keys but no new image records a deletion.
  return written === keys ? { DeleteRequest: { Key: keys } } : { PutRequest: { Item: written } };
}

interface Line {
  readonly Item: Item;
  readonly Keys: Item;
  readonly NewImage: Item;
}

/** True if the line is a non-empty object whose fields are all typed DynamoDB attribute values. */
function isItem(line: unknown): line is Item {
  return isObject(line) && Object.keys(line).length > 0 && problemOfItem(line) === null;
}

const types: ReadonlySet<string> = new Set('S N B BOOL NULL L M SS NS BS'.split(' '));

/**
 * Returns a problem if an attribute does not have exactly one known type, or else `null`. The
 * server ignores unknown fields in a value, so the import would silently lose them. All other
 * validation is left to the server.
 */
function problemOfItem(item: object): string | null {
  for (const [name, value] of Object.entries(item)) {
    const problem = problemOfValue(value);
    if (problem !== null) return `attribute ${JSON.stringify(name)}: ${problem}`;
  }
  return null;
}

function problemOfValue(value: unknown): string | null {
  const [type = '', ...others] = isObject(value) ? Object.keys(value) : [];
  if (!types.has(type) || others.length > 0)
    return 'expected a value with exactly one DynamoDB type, such as {"S":"a"}';
  const { M: map, L: list } = value as { readonly M?: unknown; readonly L?: unknown };
  if (isObject(map)) return problemOfItem(map);
  if (!Array.isArray(list)) return null;
  return list.map(problemOfValue).find((problem) => problem !== null) ?? null;
}

function isObject(value: unknown): value is Item {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

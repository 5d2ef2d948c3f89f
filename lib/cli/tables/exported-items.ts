/**
 * Reads the lines of DynamoDB's exports in the format DYNAMODB_JSON: `{"Item":{"id":{"S":"a"}}}`, and those of incremental
 * exports, which have the keys of each changed item and its new image. A line may also be the item alone, as
 * `jq -c '.Items[]'` makes it of what `aws dynamodb scan` prints.
 */
import { findJsonLoss } from '../../core/base/json-loss.ts';
import type { Item } from '../../move/items.ts';
import type { Write } from '../../move/table-access.ts';
import { openText, type TextForm, textOf, textProblemOf } from '../text/text-input.ts';

const FORM: TextForm = {
  what: 'the file',
  remedy: 'Pass a DynamoDB export in the DYNAMODB_JSON format.',
  // An item has 400 KB. In JSON each of its bytes may take six.
  lineBytesMax: 4 * 2 ** 20,
};

/** A line of a file. */
export interface ExportedLine {
  readonly file: string;
  /** Counted from 1. */
  readonly number: number;
  /** The write that the line stands for, or the reason why it cannot be used. */
  readonly content: Write | string;
}

/** @param onRead Called with the packed bytes that were read since the last time. */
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

/** True if files are of incremental exports, by the first line that there is. */
export async function haveChanges(files: readonly string[]): Promise<boolean> {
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

/** The write that a line stands for, or the reason why it cannot be used. */
export function contentOf(bytes: Buffer): Write | string {
  return textProblemOf(bytes) ?? writeIn(textOf(bytes));
}

function writeIn(text: string): Write | string {
  let line: unknown;
  try {
    line = JSON.parse(text);
  } catch {
    return text.trim() === '{'
      ? "starts a multi-line JSON document. To convert the output of a Scan to one item per line, use `jq -c '.Items[]'`"
      : 'is not valid JSON. Put each item on a line of its own';
  }
  const { Item: item, Keys: keys, NewImage: image, ...rest } = Object(line) as Partial<Line>;
  // Only a line without the members of an export may be an item alone.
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
  // Without a new image the item was deleted.
  return written === keys ? { DeleteRequest: { Key: keys } } : { PutRequest: { Item: written } };
}

interface Line {
  readonly Item: Item;
  readonly Keys: Item;
  readonly NewImage: Item;
}

/** True if all members of a line have a type, as attributes do. */
function isItem(line: unknown): line is Item {
  return isObject(line) && Object.keys(line).length > 0 && problemOfItem(line) === null;
}

const types: ReadonlySet<string> = new Set('S N B BOOL NULL L M SS NS BS'.split(' '));

/** The service ignores what it does not know in a value, and an import would lose it. The rest is checked there. */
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

/**
 * Converts DynamoDB items to and from plain JSON, which is how most applications see them:
 * `{"id":"ann"}` for `{"id":{"S":"ann"}}`.
 *
 * Invariant: the plain form is used only if it round-trips exactly. Items with sets, binary values
 * or numbers that JavaScript cannot represent stay in DynamoDB JSON.
 */
import { formatDecimal, parseDecimal } from '../../../emulators/dynamo/values/decimal.ts';
import type { ValueText } from './item-view.ts';
import { invalidInput } from './store.ts';
import { parseJson } from './value-text.ts';

/** An item in DynamoDB JSON, where each attribute value is wrapped in its type. */
type TypedItem = Readonly<Record<string, object>>;

export function textOfItem(item: TypedItem): ValueText {
  const isPlain = Object.values(item).every(hasPlainForm);
  return isPlain
    ? { format: 'json', text: JSON.stringify(plainItem(item), null, 2) }
    : { format: 'dynamodb', text: JSON.stringify(item, null, 2) };
}

/** Parses the editor's text into an item in DynamoDB JSON. The attributes are not validated yet. */
export function itemOfText({ format, text }: ValueText): unknown {
  const value = parseJson(
    text,
    'Write a long number in the format DynamoDB JSON, as in {"N": "1"}.',
  );
  if (typeof value !== 'object' || value === null || Array.isArray(value)) {
    throw invalidInput('A DynamoDB item must be a JSON object, such as {"id": "ann"}');
  }
  return format === 'dynamodb' ? value : typedMembers(value);
}

function hasPlainForm(value: object): boolean {
  const [type, content] = typeAndContent(value);
  switch (type) {
    case 'N':
      return formatDecimal(parseDecimal(String(Number(content)))) === content;
    case 'L':
      return (content as object[]).every(hasPlainForm);
    case 'M':
      return Object.values(content as TypedItem).every(hasPlainForm);
    default:
      return type === 'S' || type === 'BOOL' || type === 'NULL';
  }
}

/**
 * Converts an item to plain JSON. This is lossy for sets, which become arrays, and for binary
 * values, which stay Base64.
 */
export function plainItem(item: TypedItem): Record<string, unknown> {
  return Object.fromEntries(Object.entries(item).map(([name, value]) => [name, plainValue(value)]));
}

function plainValue(value: object): unknown {
  const [type, content] = typeAndContent(value);
  switch (type) {
    case 'N':
      return Number(content);
    case 'NULL':
      return null;
    case 'L':
      return (content as object[]).map(plainValue);
    case 'M':
      return plainItem(content as TypedItem);
    default:
      return content;
  }
}

function typeAndContent(value: object): [type: string, content: unknown] {
  return Object.entries(value)[0]!;
}

function typedMembers(value: object): Record<string, unknown> {
  return Object.fromEntries(
    Object.entries(value).map(([name, member]) => [name, typedValue(member)]),
  );
}

function typedValue(value: unknown): unknown {
  if (value === null) return { NULL: true };
  if (typeof value === 'string') return { S: value };
  if (typeof value === 'boolean') return { BOOL: value };
  if (typeof value === 'number') return { N: String(value) };
  if (Array.isArray(value)) return { L: value.map(typedValue) };
  return { M: typedMembers(value as object) };
}

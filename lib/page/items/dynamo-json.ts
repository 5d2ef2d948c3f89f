/**
 * Items of DynamoDB's tables as plain JSON, which is how most programs see them: `{"id":"ann"}` for `{"id":{"S":"ann"}}`.
 *
 * Invariant: what has a plain form comes back as it was. Sets, bytes and numbers that JavaScript cannot hold have none.
 */
import { formatDecimal, parseDecimal } from '../../serve/dynamo/values/decimal.ts';
import type { ValueText } from './item-view.ts';
import { mistake } from './store.ts';
import { parseJson } from './value-text.ts';

/** Attributes by their names, each with its type around it. */
type TypedItem = Readonly<Record<string, object>>;

export function textOfItem(item: TypedItem): ValueText {
  const isPlain = Object.values(item).every(hasPlainForm);
  return isPlain
    ? { format: 'json', text: JSON.stringify(plainItem(item), null, 2) }
    : { format: 'dynamodb', text: JSON.stringify(item, null, 2) };
}

/** @returns attributes with their types, which nobody has checked yet */
export function itemOfText({ format, text }: ValueText): unknown {
  const value = parseJson(text);
  if (typeof value !== 'object' || value === null || Array.isArray(value)) {
    throw mistake('A DynamoDB item must be a JSON object, such as {"id": "ann"}');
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

/** To look at: sets become lists, and bytes stay Base64. */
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

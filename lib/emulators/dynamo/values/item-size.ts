/** Computes item sizes as DynamoDB does, for the size limit and for consumed capacity. */
import { validationError } from '../errors.ts';
import { type AttributeValue, type Item, membersOf } from './attribute-value.ts';

/** DynamoDB's item size limit of 400 KB, which includes attribute names. */
export const ITEM_BYTES_MAX = 400 * 1024;

/** The overhead of a list or map in addition to its elements. */
const CONTAINER_BYTES = 3;

/** Returns the total size of an item's attribute names and values, in bytes. */
export function itemSize(item: Item): number {
  let size = 0;
  for (const name of Object.keys(item)) size += Buffer.byteLength(name) + valueSize(item[name]!);
  return size;
}

export function valueSize(value: AttributeValue): number {
  if ('S' in value) return Buffer.byteLength(value.S);
  if ('N' in value) return numberSize(value.N);
  if ('B' in value) return Buffer.byteLength(value.B, 'base64');
  if ('L' in value) {
    return value.L.reduce((size, part) => size + 1 + valueSize(part), CONTAINER_BYTES);
  }
  if ('M' in value) return CONTAINER_BYTES + Object.keys(value.M).length + itemSize(value.M);
  if ('SS' in value) return sum(value.SS, (text) => Buffer.byteLength(text));
  if ('NS' in value) return sum(value.NS, numberSize);
  if ('BS' in value) return sum(value.BS, (text) => Buffer.byteLength(text, 'base64'));
  return 1;
}

/** Returns the size of a number: one byte for every two significant digits, plus one. */
function numberSize(text: string): number {
  const digits = text.replace(/^-?0*\.?0*|\./g, '');
  let end = digits.length;
  while (digits[end - 1] === '0') end--;
  return Math.ceil(end / 2) + 1;
}

function sum(texts: readonly string[], sizeOf: (text: string) => number): number {
  return texts.reduce((size, text) => size + sizeOf(text), 0);
}

/** @throws {DynamoError} ValidationException */
export function checkItemSize(item: Item, isUpdate = false): void {
  if (itemSize(item) <= ITEM_BYTES_MAX) return;
  const what = isUpdate ? 'Item size to update' : 'Item size';
  throw validationError(`${what} has exceeded the maximum allowed size`);
}

/** Returns the result of `size()` in an expression, or `undefined` for types that have no size. */
export function lengthOf(value: AttributeValue): number | undefined {
  if ('S' in value) return value.S.length;
  if ('B' in value) return Buffer.byteLength(value.B, 'base64');
  if ('L' in value) return value.L.length;
  if ('M' in value) return Object.keys(value.M).length;
  return membersOf(value)?.length;
}

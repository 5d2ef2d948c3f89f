/** Computes item sizes as DynamoDB does, for the size limit, consumed capacity and pagination. */
import { validationError } from '../errors.ts';
import { type AttributeValue, type Item, membersOf } from './attribute-value.ts';

/** DynamoDB's item size limit of 400 KB, which includes attribute names. */
export const ITEM_BYTES_MAX = 400 * 1024;

/** The overhead of a list or map in addition to its elements. */
const CONTAINER_BYTES = 3;

const PAGE_BYTES_MAX = 1024 * 1024;
const BLOCK_BYTES = 3072;
const BLOCK_HEAD_BYTES = 18;
const ITEM_HEAD_BYTES = 2;
/** The stored size of an attribute name, regardless of its length. */
const NAME_BYTES = 1;

/** Returns the total size of an item's attribute names and values, in bytes. */
export function itemSize(item: Item): number {
  let size = 0;
  for (const name of Object.keys(item)) size += Buffer.byteLength(name) + valueSize(item[name]!);
  return size;
}

function valueSize(value: AttributeValue): number {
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

/**
 * Tracks the size of a Query or Scan page.
 *
 * DynamoDB applies the 1 MB page limit to the stored size of items. That size excludes attribute
 * names, but includes length prefixes, and a header and the sort key for each storage block. A page
 * can therefore end one item earlier than the item sizes suggest.
 */
export class PageSize {
  /** The total size of the items' names and values, from which consumed capacity is computed. */
  itemBytes = 0;
  private storedBytes = 0;
  private readonly sortName: string | undefined;

  /** @param sortName The name of the sort key attribute of the table or index. */
  constructor(sortName: string | undefined) {
    this.sortName = sortName;
  }

  get isFull(): boolean {
    return this.storedBytes >= PAGE_BYTES_MAX;
  }

  add(item: Item): void {
    let size = 0;
    let sortSize = 0;
    for (const name of Object.keys(item)) {
      const value = item[name]!;
      const bytes = valueSize(value);
      this.itemBytes += Buffer.byteLength(name) + bytes;
      if (name === this.sortName) sortSize = bytes;
      else size += NAME_BYTES + bytes + lengthBytes(value, bytes);
    }
    const blockCount = 1 + Math.floor((size + 1) / BLOCK_BYTES);
    this.storedBytes += ITEM_HEAD_BYTES + size + blockCount * (BLOCK_HEAD_BYTES + sortSize);
  }
}

/** Returns the size of a value's length prefix, in bytes. */
function lengthBytes(value: AttributeValue, bytes: number): number {
  if ('S' in value) return bytes < 128 ? 1 : bytes < 16_384 ? 2 : 3;
  if ('N' in value || 'B' in value) return 1;
  const members = membersOf(value);
  return members === undefined ? 0 : members.length + 1;
}

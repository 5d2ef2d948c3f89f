/** Sizes of items as DynamoDB counts them: for its limits, for consumed capacity, and for pages. */
import { validationError } from '../errors.ts';
import { type AttributeValue, type Item, membersOf } from './attribute-value.ts';

/** 400 KB, names included. */
export const ITEM_BYTES_MAX = 400 * 1024;

/** Lists and maps take this besides their elements. */
const CONTAINER_BYTES = 3;

const PAGE_BYTES_MAX = 1024 * 1024;
const BLOCK_BYTES = 3072;
const BLOCK_HEAD_BYTES = 18;
const ITEM_HEAD_BYTES = 2;
/** Stands for the name of an attribute. */
const NAME_BYTES = 1;

/** Names and values, in bytes. */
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

/** A byte for each two significant digits, and one more. */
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

/** The result of `size()` in an expression; `undefined` for types without a size. */
export function lengthOf(value: AttributeValue): number | undefined {
  if ('S' in value) return value.S.length;
  if ('B' in value) return Buffer.byteLength(value.B, 'base64');
  if ('L' in value) return value.L.length;
  if ('M' in value) return Object.keys(value.M).length;
  return membersOf(value)?.length;
}

/**
 * How full a page of a Query or a Scan is.
 *
 * The service counts items for it as they are stored: without the names of their attributes, but with the lengths of
 * texts, and in blocks that each have the sort key. So a page has up to an item less than 1 MB has room for.
 */
export class PageSize {
  /** Names and values, which capacity is counted by. */
  itemBytes = 0;
  private storedBytes = 0;
  private readonly sortName: string | undefined;

  /** @param sortName The sort attribute of the table or the index. */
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

/** Bytes of the prefix that tells the length of a value. */
function lengthBytes(value: AttributeValue, bytes: number): number {
  if ('S' in value) return bytes < 128 ? 1 : bytes < 16_384 ? 2 : 3;
  if ('N' in value || 'B' in value) return 1;
  const members = membersOf(value);
  return members === undefined ? 0 : members.length + 1;
}

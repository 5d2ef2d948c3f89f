/** The size accounting that ends a page of a Query or Scan at 1 MB. */
import { type AttributeValue, type Item, membersOf } from './attribute-value.ts';
import { valueSize } from './item-size.ts';

const PAGE_BYTES_MAX = 1024 * 1024;
const BLOCK_BYTES = 3072;
const BLOCK_HEAD_BYTES = 18;
const ITEM_HEAD_BYTES = 2;
/** The stored size of an attribute name, regardless of its length. */
const NAME_BYTES = 1;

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

/**
 * The memory of the row cache: a log of blocks that holds the rows, and a sorted index of their
 * addresses. A row needs no JavaScript object, so a large cache adds little work for the garbage
 * collector. A row is addressed by its position in the index, which is valid until {@link version} changes.
 *
 * Invariant: no view of a block leaves this file, because blocks are reused and freed.
 */
import type { PartitionId, RecordKey } from '../../../core/base/address.ts';
import {
  copyBytes,
  NO_BYTES,
  readBinaryString,
  writeBinaryString,
} from '../../../core/base/bytes.ts';
import type { KeyspaceId } from '../../../core/store/keyspace-id.ts';
import { type KeySource, SortedIndex } from '../../../core/store/sorted-index.ts';
import type { ItemWrite } from '../../contract/format/item.ts';

/** An address is a block's ID, followed by these bits of the row's offset in units of 8 bytes. */
const OFFSET_BITS = 15;
const OFFSET_MASK = (1 << OFFSET_BITS) - 1;
const BLOCK_BYTES_MAX = 8 << OFFSET_BITS;
const BLOCK_BYTES_MIN = 256;
/** Eviction frees one block at a time, so a table has at least this many. */
const BLOCK_COUNT_MIN = 64;
/** The addresses of a larger table could exceed 31 bits. */
export const TABLE_BYTES_MAX: number = 2 ** 31;

/** A row starts with two doubles and four words, which its key and its value follow. */
const HEAD_BYTES = 32;
const SEQUENCE_NUMBER = 0;
const EXPIRES_MS = 1;
/** The flags in the low byte and the partition above them, or {@link REMOVED}. */
const FLAGS = 4;
const KEY_LENGTH = 5;
/** The length is -1 if the row has no value. */
const VALUE_LENGTH = 6;
/** The size of the row's slot, which a shorter value does not reduce. */
const SLOT_BYTES = 7;
const FLAG_MASK = 0xff;
const REMOVED = -1;

/** The approximate memory of a row in the sorted index. */
const INDEX_BYTES = 20;
const KEYSPACE = 0 as KeyspaceId;

interface Block {
  readonly id: number;
  readonly bytes: Uint8Array<ArrayBuffer>;
  readonly words: Int32Array;
  readonly numbers: Float64Array;
  /** True for the block of one large row. */
  readonly isDedicated: boolean;
  end: number;
}

/** Returns the memory that a row needs. */
export function rowBytesOf(keyLength: number, valueLength: number): number {
  return slotBytesOf(keyLength, valueLength) + INDEX_BYTES;
}

function slotBytesOf(keyLength: number, valueLength: number): number {
  return (HEAD_BYTES + keyLength + Math.max(0, valueLength) + 7) & ~7;
}

export class RowTable implements KeySource {
  /** Changes whenever a row is added or removed. */
  version = 0;
  count = 0;
  readonly blockBytes: number;
  private readonly index: SortedIndex = new SortedIndex(this);
  private readonly blocks: (Block | null)[] = [];
  private readonly freeIds: number[] = [];
  /** The blocks in use, from the oldest to the newest. */
  private readonly log = new Set<Block>();
  private tail: Block | null = null;
  /** An empty block, which is kept because a full cache frees one for each that it fills. */
  private spare: Block | null = null;
  private logBytes = 0;

  constructor(bytesMax: number) {
    const bytes = Math.max(BLOCK_BYTES_MIN, Math.floor(bytesMax / BLOCK_COUNT_MIN));
    this.blockBytes = Math.min(BLOCK_BYTES_MAX, bytes) & ~7;
  }

  get usedBytes(): number {
    return this.logBytes + this.count * INDEX_BYTES;
  }

  // ---------------------------------------------------------------------------------- Positions

  /** The position after the last row. */
  get end(): number {
    return this.index.end;
  }

  /** Returns the position of the first row whose key is not less than `key`. */
  seek(key: RecordKey): number {
    return this.index.seek(KEYSPACE, key);
  }

  next(position: number): number {
    return this.index.next(position);
  }

  /** Returns the position before one that is not 0. */
  previous(position: number): number {
    return this.index.previous(position);
  }

  hasKey(position: number, key: RecordKey): boolean {
    return position < this.end && this.compare(position, key) === 0;
  }

  /** Returns a negative number if a row's key is less than `key`, and 0 if they are equal. */
  compare(position: number, key: RecordKey): number {
    return this.compareKeyAt(this.index.entryAt(position), key);
  }

  // ------------------------------------------------------------------------------------- Fields

  keyOf(position: number): RecordKey {
    return this.keyAt(this.index.entryAt(position));
  }

  flagsOf(position: number): number {
    return this.wordOf(this.index.entryAt(position), FLAGS) & FLAG_MASK;
  }

  setFlags(position: number, flags: number): void {
    const row = this.index.entryAt(position);
    const { words } = this.blockOf(row);
    const at = 2 * (row & OFFSET_MASK) + FLAGS;
    words[at] = (words[at]! & ~FLAG_MASK) | flags;
  }

  partitionOf(position: number): PartitionId {
    return (this.wordOf(this.index.entryAt(position), FLAGS) >> 8) as PartitionId;
  }

  setPartition(position: number, partition: PartitionId): void {
    const row = this.index.entryAt(position);
    const { words } = this.blockOf(row);
    const at = 2 * (row & OFFSET_MASK) + FLAGS;
    words[at] = (partition << 8) | (words[at]! & FLAG_MASK);
  }

  sequenceNumberOf(position: number): number {
    const row = this.index.entryAt(position);
    return this.blockOf(row).numbers[(row & OFFSET_MASK) + SEQUENCE_NUMBER]!;
  }

  expiresMsOf(position: number): number {
    const row = this.index.entryAt(position);
    return this.blockOf(row).numbers[(row & OFFSET_MASK) + EXPIRES_MS]!;
  }

  hasValue(position: number): boolean {
    return this.wordOf(this.index.entryAt(position), VALUE_LENGTH) >= 0;
  }

  /** Returns a copy of a row's value. */
  copyValue(position: number): Uint8Array | null {
    const row = this.index.entryAt(position);
    const length = this.wordOf(row, VALUE_LENGTH);
    if (length <= 0) return length === 0 ? NO_BYTES : null;
    const start = 8 * (row & OFFSET_MASK) + HEAD_BYTES + this.wordOf(row, KEY_LENGTH);
    return copyBytes(this.blockOf(row).bytes.subarray(start, start + length));
  }

  /** Returns the memory that a row would need if it were added now. */
  bytesOf(position: number): number {
    const row = this.index.entryAt(position);
    return rowBytesOf(this.wordOf(row, KEY_LENGTH), this.wordOf(row, VALUE_LENGTH));
  }

  private blockOf(row: number): Block {
    return this.blocks[row >>> OFFSET_BITS]!;
  }

  private wordOf(row: number, field: number): number {
    return this.blockOf(row).words[2 * (row & OFFSET_MASK) + field]!;
  }

  // ------------------------------------------------------------------------------------ Changes

  /** Adds a row whose key is not in the table. */
  add(key: RecordKey, partition: PartitionId, flags: number, write: ItemWrite): void {
    const row = this.allocate(slotBytesOf(key.length, write.value?.length ?? 0));
    this.writeKey(row, key);
    this.writeFields(row, partition, flags, write);
    this.index.add(KEYSPACE, key, row);
    this.count++;
    this.version++;
  }

  /** Replaces a row. Its position stays valid. */
  set(
    position: number,
    key: RecordKey,
    partition: PartitionId,
    flags: number,
    write: ItemWrite,
  ): void {
    let row = this.index.entryAt(position);
    const slotBytes = slotBytesOf(key.length, write.value?.length ?? 0);
    const ownBytes = this.wordOf(row, SLOT_BYTES);
    if (slotBytes > ownBytes || (this.blockOf(row).isDedicated && 2 * slotBytes < ownBytes)) {
      this.vacate(row);
      row = this.allocate(slotBytes);
      this.writeKey(row, key);
      this.index.replace(position, row);
    }
    this.writeFields(row, partition, flags, write);
  }

  remove(key: RecordKey): void {
    this.vacate(this.index.delete(KEYSPACE, key));
    this.count--;
    this.version++;
  }

  private writeKey(row: number, key: RecordKey): void {
    const { bytes, words } = this.blockOf(row);
    const offset = row & OFFSET_MASK;
    words[2 * offset + KEY_LENGTH] = key.length;
    writeBinaryString(bytes, 8 * offset + HEAD_BYTES, key);
  }

  private writeFields(row: number, partition: PartitionId, flags: number, write: ItemWrite): void {
    const { bytes, words, numbers } = this.blockOf(row);
    const { value } = write;
    const offset = row & OFFSET_MASK;
    numbers[offset + SEQUENCE_NUMBER] = write.sequenceNumber;
    numbers[offset + EXPIRES_MS] = write.expiresMs;
    words[2 * offset + FLAGS] = (partition << 8) | flags;
    words[2 * offset + VALUE_LENGTH] = value === null ? -1 : value.length;
    if (value !== null) bytes.set(value, 8 * offset + HEAD_BYTES + words[2 * offset + KEY_LENGTH]!);
  }

  // ------------------------------------------------------------------------------------- Blocks

  /**
   * Frees the oldest block, and moves the rows that remain in it to the end of the log.
   *
   * @param visit Called for each row. It may remove that row.
   * @returns `false` if the table has no block.
   */
  recycleOldest(visit: (position: number, key: RecordKey) => void): boolean {
    const [block] = this.log;
    if (block === undefined) return false;
    const { id, words, end, isDedicated } = block;
    if (block === this.tail) this.tail = null;
    for (let offset = 0; 8 * offset < end; offset += words[2 * offset + SLOT_BYTES]! / 8) {
      if (words[2 * offset + FLAGS] === REMOVED) continue;
      const row = (id << OFFSET_BITS) | offset;
      const { version } = this;
      const key = this.keyAt(row);
      const position = this.seek(key);
      visit(position, key);
      if (isDedicated) {
        if (this.log.delete(block)) this.log.add(block);
        return true;
      }
      if (version === this.version) this.index.replace(position, this.move(row));
    }
    this.free(block);
    return true;
  }

  private move(row: number): number {
    const slotBytes = slotBytesOf(this.wordOf(row, KEY_LENGTH), this.wordOf(row, VALUE_LENGTH));
    const moved = this.allocate(slotBytes);
    const { bytes, words } = this.blockOf(moved);
    const start = 8 * (row & OFFSET_MASK);
    bytes.set(
      this.blockOf(row).bytes.subarray(start, start + slotBytes),
      8 * (moved & OFFSET_MASK),
    );
    words[2 * (moved & OFFSET_MASK) + SLOT_BYTES] = slotBytes;
    return moved;
  }

  private allocate(slotBytes: number): number {
    let block = this.tail;
    if (4 * slotBytes > this.blockBytes) block = this.append(this.createBlock(slotBytes, true));
    else if (block === null || block.end + slotBytes > this.blockBytes) {
      block = this.append(this.spare ?? this.createBlock(this.blockBytes, false));
      this.spare = null;
      this.tail = block;
    }
    const offset = block.end / 8;
    block.end += slotBytes;
    block.words[2 * offset + SLOT_BYTES] = slotBytes;
    return (block.id << OFFSET_BITS) | offset;
  }

  private vacate(row: number): void {
    const block = this.blockOf(row);
    block.words[2 * (row & OFFSET_MASK) + FLAGS] = REMOVED;
    if (block.isDedicated) this.free(block);
  }

  private createBlock(length: number, isDedicated: boolean): Block {
    const bytes = new Uint8Array(length);
    const [words, numbers] = [new Int32Array(bytes.buffer), new Float64Array(bytes.buffer)];
    const id = this.freeIds.pop() ?? this.blocks.length;
    const block = { id, bytes, words, numbers, isDedicated, end: 0 };
    this.blocks[id] = block;
    return block;
  }

  private append(block: Block): Block {
    this.log.add(block);
    this.logBytes += block.bytes.length;
    return block;
  }

  private free(block: Block): void {
    this.log.delete(block);
    this.logBytes -= block.bytes.length;
    block.end = 0;
    if (!block.isDedicated && this.spare === null) {
      this.spare = block;
      return;
    }
    this.blocks[block.id] = null;
    this.freeIds.push(block.id);
    release(block);
  }

  /** Removes all rows, and frees their memory. */
  clear(): void {
    for (const block of this.blocks) if (block !== null) release(block);
    this.blocks.length = 0;
    this.freeIds.length = 0;
    this.log.clear();
    this.index.clear();
    this.tail = null;
    this.spare = null;
    this.logBytes = 0;
    this.count = 0;
    this.version++;
  }

  // ------------------------------------------------------------------ The keys of the sorted index

  keyspaceAt(): KeyspaceId {
    return KEYSPACE;
  }

  keyAt(row: number): RecordKey {
    const start = 8 * (row & OFFSET_MASK) + HEAD_BYTES;
    const end = start + this.wordOf(row, KEY_LENGTH);
    return readBinaryString(this.blockOf(row).bytes, start, end) as RecordKey;
  }

  compareKeyAt(row: number, key: RecordKey): number {
    const { bytes, words } = this.blockOf(row);
    const start = 8 * (row & OFFSET_MASK) + HEAD_BYTES;
    const length = words[2 * (row & OFFSET_MASK) + KEY_LENGTH]!;
    for (let index = 0, end = Math.min(length, key.length); index < end; index++) {
      const difference = bytes[start + index]! - key.charCodeAt(index);
      if (difference !== 0) return difference;
    }
    return length - key.length;
  }
}

/** Returns a block's memory at once. An idle process may not collect garbage for a long time. */
function release({ bytes }: Block): void {
  bytes.buffer.transfer(0);
}

/**
 * The write buffer (a memtable, or the object buffer of Dynamo §6.1). It holds the recent WAL rows
 * in memory, with a hash index that points to the newest record of each key, and a sorted index for
 * scans and flushes.
 *
 * A record stays inside the WAL row that it was written to, and the indexes use typed arrays, so a
 * buffered record needs no JavaScript object. That matters because the garbage collector would
 * repeatedly visit hundreds of thousands of them.
 *
 * Invariants:
 * 1. Reads return copies, so a memory block can be freed as soon as the buffer no longer needs it.
 * 2. Each key has one index entry. Entries keep their numbers, by which both indexes refer to them.
 * 3. The memory blocks before the current one take at most twice the size of the live records, plus
 *    a constant. Later puts incrementally move live records out of old blocks.
 */

import type { PartitionId, RecordKey } from '../../../lib/core/base/address.ts';
import { assert } from '../../../lib/core/base/assert.ts';
import {
  allocateBytes,
  readBinaryString,
  writeBinaryString,
} from '../../../lib/core/base/bytes.ts';
import { LARGE_VALUE_BYTES } from '../../../lib/core/base/padded-bytes.ts';
import type { BufferLayer } from '../../../lib/core/store/buffer-layer.ts';
import {
  type KeyspaceId,
  nextPartitionOf,
  type SpaceName,
} from '../../../lib/core/store/keyspace-id.ts';
import type { EntryContent } from '../../../lib/core/store/merged-scan.ts';
import { OWN_OUTLINE_BYTES_MAX, outlineEntryOf } from '../../../lib/core/store/outline.ts';
import type { OutlineEntry } from '../../../lib/core/store/partition-store.ts';
import { type KeySource, SortedIndex } from '../../../lib/core/store/sorted-index.ts';
import { RECORD_HEAD_BYTES_MAX, ROW_HEAD_BYTES } from './log-file.ts';
import { allocateBlock, freeBlock } from './memory-blocks.ts';

/**
 * The approximate size of the indexes for each key: 24 bytes for its entry, 16 to 32 in the hash table,
 * and 14 to 21 in the sorted index.
 */
export const INDEX_BYTES_PER_KEY = 64;

/**
 * The bounds of the memory block size. Blocks start small, because most buffers of an idle cluster
 * stay small.
 */
const BLOCK_BYTES_MIN = 16 * 1024;
const BLOCK_BYTES_MAX = 1024 * 1024;

/**
 * The tolerated waste from overwritten records, in memory blocks, beyond twice the size of the live
 * data. Above that, live records are moved so that old blocks can be freed.
 */
const WASTE_BLOCKS = 16;

/**
 * A buffer that keeps growing with new keys takes blocks of this many times the usual size. V8 runs a
 * major garbage collection after every few megabytes of small blocks, but only one for a large block.
 */
const LARGE_BLOCK_FACTOR = 48;
/** A buffer counts as growing only if its live records would fill this many usual blocks. */
const GROWING_BLOCKS_MIN = 8;
/** The live records of a growing buffer take more than this share of its memory. */
const GROWING_LIVE_SHARE = 0.75;

/** A preallocated buffer has some spare room, because it is frozen only after it has become full. */
const PREALLOCATION_FACTOR = 1.125;
/** A larger buffer continues in further blocks, because offsets in a block are 32-bit integers. */
const PREALLOCATED_BYTES_MAX = 256 * 1024 * 1024;

/** The largest offset in a memory block that an index entry can hold. */
const OFFSET_MAX = 2 ** 31 - 1;

/** The number of index entries that each put examines while old memory blocks are being emptied. */
const MOVE_COUNT = 2;

/**
 * The size of an index entry in 32-bit words. The following constants are the offsets of its
 * fields.
 */
const ENTRY_WORDS = 6;
const KEYSPACE_ID = 0;
/**
 * The field with the number of the memory block that holds the key and record. Their offsets and
 * lengths follow.
 */
const BLOCK = 1;
const KEY_START = 2;
const KEY_LENGTH = 3;
const RECORD_START = 4;
const RECORD_LENGTH = 5;

/** Up to this size, a loop copies a record faster than `set` with a new view of its block. */
const LOOP_BYTES_MAX = 48;

/** The preallocated memory of a released buffer. */
export interface SpareBlock {
  readonly block: Uint8Array;
  /** The size of the part that has been written, and therefore takes physical memory. */
  readonly residentBytes: number;
}

/** Holds the newest record of each recently written key. A removed key has the record `REMOVAL`. */
export class WriteBuffer implements BufferLayer, KeySource {
  /** The number of distinct keys in the buffer. */
  count = 0;
  /** The total size of the buffer's keys and their newest records. */
  bytes = 0;
  /** The total size of the completed WAL rows, including overwritten records. */
  walBytes = 0;
  /** The store's estimate of the bytes that were put under new, ascending keys, minus all other bytes. */
  appendedBytes = 0;
  /** The offsets of the index entries, in the order of their keys. */
  readonly sorted: SortedIndex = new SortedIndex(this);

  private isReleased = false;
  /** The part of a preallocated first block that earlier buffers have written, or `null` without such a block. */
  private inheritedBytes: number | null = null;
  private readonly blockBytesMax: number;
  private readonly blocks: (Uint8Array | null)[] = [];
  private blockBytes = 0;
  /**
   * The memory block with the WAL row that is being built. The next fields are its number and the
   * row's bounds.
   */
  private block: Uint8Array = new Uint8Array(0);
  private blockNumber = -1;
  private rowStart = 0;
  private rowEnd = ROW_HEAD_BYTES;

  private table = new Int32Array(4 * ENTRY_WORDS);
  /**
   * A hash table with open addressing. Each slot has two words: the key's hash, and the number of
   * its index entry plus one. The second word is 0 in a free slot.
   */
  private slots = new Int32Array(2 * 16);
  /**
   * The key of the last {@link find}, whose result is cached because a record is usually read and
   * then written.
   */
  private foundKey: RecordKey | null = null;
  private foundKeyspaceId = 0;
  private foundHash = 0;
  private foundEntry = -1;
  /** The slot at which the last search ended: the key's own slot, or a free one. */
  private foundSlot = 0;

  /** The keyspaces that have keys. */
  private readonly keyspaceIds = new Set<KeyspaceId>();
  /** The outlines of large records that have been read, by the offset of their index entry. */
  private readonly outlines = new Map<number, OutlineEntry>();

  /**
   * The memory blocks with numbers below this one are being emptied of live records, so that they
   * can be freed. It is 0 if none are.
   */
  private emptiedEnd = 0;
  /** The number of index entries that have been moved out of the blocks that are being emptied. */
  private movedCount = 0;
  /**
   * The memory block that receives the moved records. The next fields are its number and its used
   * size.
   */
  private compactionBlock: Uint8Array = new Uint8Array(0);
  private compactionBlockNumber = -1;
  private compactionEnd = 0;

  /** @param blockBytesMax The maximum size of a memory block, unless a single row needs more. */
  constructor(blockBytesMax = BLOCK_BYTES_MAX) {
    this.blockBytesMax = blockBytesMax;
  }

  /**
   * Returns a buffer that is expected to fill up, and therefore has all of its memory in one block.
   * Allocating that memory gradually would cause several major garbage collections while requests
   * are running. The operating system allocates a page only when it is first written.
   */
  static preallocated(bufferBytesMax: number): WriteBuffer {
    const buffer = new WriteBuffer();
    const bytes = Math.ceil(bufferBytesMax * PREALLOCATION_FACTOR);
    buffer.beginBlock(0, Math.min(bytes, PREALLOCATED_BYTES_MAX));
    buffer.inheritedBytes = 0;
    return buffer;
  }

  /** Works like {@link preallocated}, with the memory of an earlier buffer. */
  static reusing({ block, residentBytes }: SpareBlock): WriteBuffer {
    const buffer = new WriteBuffer();
    buffer.blocks.push(block);
    buffer.block = block;
    buffer.blockNumber = 0;
    buffer.blockBytes = block.length;
    buffer.inheritedBytes = residentBytes;
    return buffer;
  }

  // ------------------------------------------------------------ Reading and writing records by key

  /** Returns a copy of a key's record. */
  get(keyspaceId: KeyspaceId, key: RecordKey): Uint8Array | null {
    const entry = this.find(keyspaceId, key);
    return entry < 0 ? null : this.recordAt(entry);
  }

  /** Returns a copy of the record of an index entry, in memory that `allocate` provides. */
  recordAt(entry: number, allocate: (size: number) => Uint8Array = allocateBytes): Uint8Array {
    const { table } = this;
    const start = table[entry + RECORD_START]!;
    const copy = allocate(table[entry + RECORD_LENGTH]!);
    const block = this.blocks[table[entry + BLOCK]!]!;
    const { length } = copy;
    if (length > LOOP_BYTES_MAX) copy.set(block.subarray(start, start + length));
    else for (let index = 0; index < length; index++) copy[index] = block[start + index]!;
    return copy;
  }

  /** Returns the size of a key's record, which is 0 for a removal, or `null` if there is none. */
  sizeOf(keyspaceId: KeyspaceId, key: RecordKey): number | null {
    const entry = this.find(keyspaceId, key);
    return entry < 0 ? null : this.table[entry + RECORD_LENGTH]!;
  }

  /** Returns the outline of a record of the `records` table. */
  getOutline(keyspaceId: KeyspaceId, key: RecordKey): OutlineEntry | null {
    const entry = this.find(keyspaceId, key);
    return entry < 0 ? null : this.outlineAt(entry, key);
  }

  private outlineAt(entry: number, key: RecordKey): OutlineEntry {
    const size = this.table[entry + RECORD_LENGTH]!;
    if (size <= OWN_OUTLINE_BYTES_MAX) return { key, record: this.recordAt(entry) };
    let outline = this.outlines.get(entry);
    if (outline === undefined) {
      const record = this.recordAt(entry);
      outline = outlineEntryOf(key, record);
      this.outlines.set(entry, outline);
      if (size >= LARGE_VALUE_BYTES) freeBlock(record);
    }
    return outline;
  }

  /**
   * Adds a record to the WAL row that is being built. This is the only time its bytes are copied on
   * the way to the WAL.
   */
  put(keyspaceId: KeyspaceId, key: RecordKey, record: Uint8Array): void {
    const needed = RECORD_HEAD_BYTES_MAX + key.length + record.length;
    if (this.rowEnd + needed > this.block.length) this.beginBlock(needed);

    // Each record in a row consists of keyspace ID, key and record, in the format of `log-file.ts`.
    this.varint(keyspaceId);
    this.varint(key.length);
    const keyStart = this.rowEnd;
    writeBinaryString(this.block, keyStart, key);
    this.rowEnd += key.length;
    this.varint(record.length);
    const recordStart = this.rowEnd;
    this.block.set(record, recordStart);
    this.rowEnd += record.length;

    // The index entry now points to the new bytes, so the previous record becomes unreachable.
    const found = this.find(keyspaceId, key);
    const entry = found < 0 ? this.add(keyspaceId, key) : found;
    const { table } = this;
    if (table[entry + RECORD_LENGTH]! > OWN_OUTLINE_BYTES_MAX) this.outlines.delete(entry);
    this.bytes += record.length - table[entry + RECORD_LENGTH]!;
    table[entry + BLOCK] = this.blockNumber;
    table[entry + KEY_START] = keyStart;
    table[entry + RECORD_START] = recordStart;
    table[entry + RECORD_LENGTH] = record.length;
    if (found < 0) this.sorted.add(keyspaceId, key, entry);

    const earlierBytes = this.blockBytes - this.block.length;
    const isWasteful = earlierBytes > 2 * this.bytes + WASTE_BLOCKS * this.blockBytesMax;
    if (isWasteful || this.emptiedEnd > 0) this.emptyBlocks();
  }

  /**
   * Returns the offset of a key's entry in the index table, or -1 if the key is not in the buffer.
   */
  private find(keyspaceId: KeyspaceId, key: RecordKey): number {
    if (key === this.foundKey && keyspaceId === this.foundKeyspaceId) return this.foundEntry;
    assert(!this.isReleased, 'a released write buffer is not used');
    const { slots, table } = this;
    const hash = hashOf(keyspaceId, key);
    const mask = slots.length - 1;
    let found = -1;
    let slot = (hash << 1) & mask;
    for (; slots[slot + 1] !== 0; slot = (slot + 2) & mask) {
      if (slots[slot] !== hash) continue;
      const entry = (slots[slot + 1]! - 1) * ENTRY_WORDS;
      if (table[entry + KEYSPACE_ID] !== keyspaceId || !this.hasKey(entry, key)) continue;
      found = entry;
      break;
    }
    this.foundKey = key;
    this.foundKeyspaceId = keyspaceId;
    this.foundHash = hash;
    this.foundEntry = found;
    this.foundSlot = slot;
    return found;
  }

  private hasKey(entry: number, key: RecordKey): boolean {
    const { table } = this;
    if (table[entry + KEY_LENGTH] !== key.length) return false;
    const block = this.blocks[table[entry + BLOCK]!]!;
    const start = table[entry + KEY_START]!;
    // The comparison runs backward, because keys often share a prefix.
    for (let index = key.length - 1; index >= 0; index--) {
      if (block[start + index] !== key.charCodeAt(index)) return false;
    }
    return true;
  }

  /** Adds an index entry for the key that {@link find} has just failed to find. */
  private add(keyspaceId: KeyspaceId, key: RecordKey): number {
    const number = this.count++;
    const entry = number * ENTRY_WORDS;
    if (entry === this.table.length) {
      const table = new Int32Array(2 * entry);
      table.set(this.table);
      freeBlock(this.table);
      this.table = table;
    }
    this.table[entry + KEYSPACE_ID] = keyspaceId;
    this.table[entry + KEY_LENGTH] = key.length;
    this.slots[this.foundSlot] = this.foundHash;
    this.slots[this.foundSlot + 1] = number + 1;
    if (4 * this.count > this.slots.length) this.growSlots();
    this.foundKey = null;
    this.keyspaceIds.add(keyspaceId);
    this.bytes += key.length;
    return entry;
  }

  private growSlots(): void {
    const slots = new Int32Array(2 * this.slots.length);
    const mask = slots.length - 1;
    for (let old = 0; old < this.slots.length; old += 2) {
      if (this.slots[old + 1] === 0) continue;
      const hash = this.slots[old]!;
      let slot = (hash << 1) & mask;
      while (slots[slot + 1] !== 0) slot = (slot + 2) & mask;
      slots[slot] = hash;
      slots[slot + 1] = this.slots[old + 1]!;
    }
    freeBlock(this.slots);
    this.slots = slots;
  }

  // ----------------------------------------------------------------------------- Building WAL rows

  /**
   * Completes the current WAL row and starts a new one. Returns the completed row, whose header is
   * still blank. The row is valid until the next put or {@link release}.
   */
  endRow(): Uint8Array {
    const row = this.block.subarray(this.rowStart, this.rowEnd);
    this.rowStart = this.rowEnd;
    this.rowEnd += ROW_HEAD_BYTES;
    this.walBytes += row.length;
    return row;
  }

  /** The size of the WAL row that is being built. */
  get rowBytes(): number {
    return this.rowEnd - this.rowStart;
  }

  private varint(value: number): void {
    let rest = value;
    for (; rest >= 0x80; rest >>>= 7) this.block[this.rowEnd++] = (rest & 0x7f) | 0x80;
    this.block[this.rowEnd++] = rest;
  }

  /**
   * Continues the current row in a new memory block. Records that point into the old block stay
   * there.
   */
  private beginBlock(needed: number, bytesMin = 0): void {
    const row = this.block.subarray(this.rowStart, this.rowEnd);
    const size = this.rowEnd - this.rowStart;
    const isGrowing =
      this.bytes >= GROWING_BLOCKS_MIN * this.blockBytesMax &&
      this.bytes > GROWING_LIVE_SHARE * this.blockBytes;
    const largeBytes = isGrowing ? LARGE_BLOCK_FACTOR * this.blockBytesMax : 0;
    assert(size + needed <= OFFSET_MAX, 'a WAL row fits in one memory block');
    const doubled = Math.min(2 * (size + needed), OFFSET_MAX);
    this.block = this.addBlock(Math.max(bytesMin, largeBytes, doubled));
    this.blockNumber = this.blocks.length - 1;
    this.block.set(row);
    this.rowStart = 0;
    this.rowEnd = size;
  }

  // ------------------------------------------------------- Allocating and reclaiming memory blocks

  /** The approximate memory of the records and the index, without pages that were never written. */
  get memoryBytes(): number {
    return Math.min(this.walBytes, this.blockBytes) + this.count * INDEX_BYTES_PER_KEY;
  }

  /** Like {@link memoryBytes}, but includes the pages that only earlier buffers have written. */
  get residentBytes(): number {
    const inheritedBytes = this.blocks[0] ? (this.inheritedBytes ?? 0) : 0;
    return this.memoryBytes + Math.max(0, inheritedBytes - this.walBytes);
  }

  /** Works like {@link release}, but returns a preallocated block if at most this much of it is resident. */
  releaseForReuse(residentBytesMax: number): SpareBlock | null {
    const [block] = this.blocks;
    const residentBytes = Math.max(this.inheritedBytes ?? Number.POSITIVE_INFINITY, this.walBytes);
    const spare = block && residentBytes <= residentBytesMax ? { block, residentBytes } : null;
    if (spare !== null) this.blocks[0] = null;
    this.release();
    return spare;
  }

  /** Frees the buffer's memory immediately. Afterward, only its counters may be used. */
  release(): void {
    if (this.isReleased) return;
    for (const block of [...this.blocks.splice(0), this.table, this.slots]) {
      if (block !== null) freeBlock(block);
    }
    this.foundKey = null;
    this.sorted.clear();
    this.outlines.clear();
    this.isReleased = true;
  }

  private addBlock(bytesMin: number): Uint8Array {
    const usual = Math.min(this.blockBytesMax, Math.max(BLOCK_BYTES_MIN, this.blockBytes));
    const block = allocateBlock(Math.max(usual, bytesMin));
    this.blocks.push(block);
    this.blockBytes += block.length;
    return block;
  }

  /**
   * Reclaims the memory of overwritten records. Each put moves a few live records, so that no put
   * takes long.
   */
  private emptyBlocks(): void {
    if (this.emptiedEnd === 0) {
      this.emptiedEnd = this.blockNumber;
      this.movedCount = 0;
      this.compactionBlock = new Uint8Array(0);
      this.compactionEnd = 0;
    }
    const end = Math.min(this.count, this.movedCount + MOVE_COUNT);
    while (this.movedCount < end) this.move(this.movedCount++ * ENTRY_WORDS);
    if (this.movedCount === this.count) this.dropEmptied();
  }

  private move(entry: number): void {
    const { table } = this;
    if (table[entry + BLOCK]! >= this.emptiedEnd) return;
    const block = this.blocks[table[entry + BLOCK]!]!;
    const [keyLength, recordLength] = [table[entry + KEY_LENGTH]!, table[entry + RECORD_LENGTH]!];
    if (this.compactionEnd + keyLength + recordLength > this.compactionBlock.length) {
      this.compactionBlock = this.addBlock(keyLength + recordLength);
      this.compactionBlockNumber = this.blocks.length - 1;
      this.compactionEnd = 0;
    }
    table[entry + BLOCK] = this.compactionBlockNumber;
    table[entry + KEY_START] = this.take(block, table[entry + KEY_START]!, keyLength);
    table[entry + RECORD_START] = this.take(block, table[entry + RECORD_START]!, recordLength);
  }

  /** Copies bytes from another block into the compaction block, and returns their new offset. */
  private take(block: Uint8Array, start: number, length: number): number {
    this.compactionBlock.set(block.subarray(start, start + length), this.compactionEnd);
    this.compactionEnd += length;
    return this.compactionEnd - length;
  }

  private dropEmptied(): void {
    for (let number = 0; number < this.emptiedEnd; number++) {
      const block = this.blocks[number];
      if (!block) continue;
      this.blockBytes -= block.length;
      freeBlock(block);
      this.blocks[number] = null;
    }
    this.emptiedEnd = 0;
  }

  // ---------------------------------------------------------------- Accessing keys in sorted order

  keyspaceAt(entry: number): KeyspaceId {
    return this.table[entry + KEYSPACE_ID] as KeyspaceId;
  }

  keyAt(entry: number): RecordKey {
    const { table } = this;
    const block = this.blocks[table[entry + BLOCK]!]!;
    const start = table[entry + KEY_START]!;
    return readBinaryString(block, start, start + table[entry + KEY_LENGTH]!) as RecordKey;
  }

  compareKeyAt(entry: number, key: RecordKey): number {
    const { table } = this;
    const block = this.blocks[table[entry + BLOCK]!]!;
    const start = table[entry + KEY_START]!;
    const length = table[entry + KEY_LENGTH]!;
    for (let index = 0, end = Math.min(length, key.length); index < end; index++) {
      const difference = block[start + index]! - key.charCodeAt(index);
      if (difference !== 0) return difference;
    }
    return length - key.length;
  }

  readEntry(entry: number, key: RecordKey, content: EntryContent): OutlineEntry {
    return content === 'outline'
      ? this.outlineAt(entry, key)
      : { key, record: this.recordAt(entry) };
  }

  nextPartition(space: SpaceName, after: PartitionId | null): PartitionId | null {
    return nextPartitionOf(this.keyspaceIds, space, after);
  }
}

/**
 * Returns a 32-bit hash of a keyspace ID and key. Deliberate collisions only slow down lookups, as
 * in any hash table.
 */
export function hashOf(keyspaceId: KeyspaceId, key: RecordKey): number {
  let hash = keyspaceId ^ 0x811c9dc5;
  for (let index = 0; index < key.length; index++) {
    hash = Math.imul(hash ^ key.charCodeAt(index), 0x01000193);
  }
  hash = Math.imul(hash ^ (hash >>> 15), 0x2c1b3c6d);
  return hash ^ (hash >>> 13);
}

/**
 * The journal in memory, and where in it the newest record of each key is: the paper's object buffer (Dynamo §6.1).
 *
 * A record stays in the row that it was put into, so keeping it takes no object. That counts: there are hundreds of thousands, and
 * a collector of garbage would have to visit them again and again.
 *
 * Invariants:
 * 1. What `get` returned does not change. So bytes are written once, but for the head of a row, and a row that outgrows its
 *    block goes on in a copy.
 * 2. Each key has one entry. Entries keep their numbers, and are chained with those of the same {@link KeyspaceId}.
 * 3. Blocks have no more than twice the bytes of what is held, and a little: records leave old blocks while new ones are put.
 */
import type { KeyOrder, PartitionId, RecordKey } from '../../lib/core/base/address.ts';
import { readBinaryString, writeBinaryString } from '../../lib/core/base/bytes.ts';
import { upperBound } from '../../lib/core/base/search.ts';
import {
  type KeyspaceId,
  nextPartitionOf,
  type SpaceName,
} from '../../lib/core/store/keyspace-id.ts';
import type { Layer } from '../../lib/core/store/layers.ts';
import type { StoreEntry } from '../../lib/core/store/partition-store.ts';
import { keysAfter } from '../../lib/core/store/sorted-records.ts';
import { RECORD_HEAD_BYTES_MAX, ROW_HEAD_BYTES } from './log-file.ts';

/** Blocks grow from the one to the other: most buffers of an idle cluster are small. */
const BLOCK_BYTES_MIN = 16 * 1024;
const BLOCK_BYTES_MAX = 1024 * 1024;

/** Full blocks of replaced records that are no reason to move what is beside them. */
const WASTE_BLOCKS = 16;

/** Entries that are looked at with each put while blocks are emptied. */
const MOVE_COUNT = 2;

/** An entry of the table: eight words of 32 bits. */
const ENTRY_WORDS = 8;
const HASH = 0;
const KEYSPACE_ID = 1;
/** The number of the entry before it of the same place, or -1. */
const PREVIOUS = 2;
/** The number of the block that has the key and the record, and their offsets and lengths in it. */
const BLOCK = 3;
const KEY_START = 4;
const KEY_LENGTH = 5;
const RECORD_START = 6;
const RECORD_LENGTH = 7;

/** With more keys out of order between two lists of a place, its sorted keys are dropped, and read anew. */
const UNSORTED_COUNT_MAX = 256;

/** The newest record of each key that was put; one that was removed is in as a `REMOVAL`. */
export class WriteBuffer implements Layer {
  /** Keys held. */
  count = 0;
  /** Bytes of the keys and records held. */
  bytes = 0;
  /** Bytes of all rows that have ended. */
  walBytes = 0;

  private readonly blockBytesMax: number;
  private readonly blocks: (Uint8Array | null)[] = [];
  private blockBytes = 0;
  /** The block with the row that is being put together, its number, where that row begins, and where it ends. */
  private block: Uint8Array = new Uint8Array(0);
  private blockNumber = -1;
  private rowStart = 0;
  private rowEnd = ROW_HEAD_BYTES;

  private table = new Int32Array(64 * ENTRY_WORDS);
  /** Open addressing. Pairs: a hash, and the number of its entry plus one; 0 if free. */
  private slots = new Int32Array(2 * 128);
  /** The last question to {@link find} and its answer: a record is mostly read and then written. */
  private foundKey: RecordKey | null = null;
  private foundKeyspaceId = 0;
  private foundHash = 0;
  private foundEntry = -1;
  /** Where the search ended: the slot of the entry, or a free one. */
  private foundSlot = 0;

  /** The last entry of each place. */
  private readonly lastOf = new Map<KeyspaceId, number>();
  /** The keys of a place in order, since they were asked for, and those that have come out of order since then. */
  private readonly sorted = new Map<KeyspaceId, { keys: RecordKey[]; unsorted: RecordKey[] }>();

  /** Blocks with lower numbers are being emptied; 0: none. */
  private emptiedEnd = 0;
  /** Entries that have left them. */
  private movedCount = 0;
  /** The block that they move to, its number, and what of it is used. */
  private compactionBlock: Uint8Array = new Uint8Array(0);
  private compactionBlockNumber = -1;
  private compactionEnd = 0;

  /** @param blockBytesMax Bytes of a block, unless a row is longer. */
  constructor(blockBytesMax = BLOCK_BYTES_MAX) {
    this.blockBytesMax = blockBytesMax;
  }

  // ---------------------------------------------------------------------------------------- keys

  get(keyspaceId: KeyspaceId, key: RecordKey): Uint8Array | null {
    const { table } = this;
    const entry = this.find(keyspaceId, key);
    if (entry < 0) return null;
    const start = table[entry + RECORD_START]!;
    const block = this.blocks[table[entry + BLOCK]!]!;
    return block.subarray(start, start + table[entry + RECORD_LENGTH]!);
  }

  /** Adds a record to the row that is being put together. This is the only copy of its bytes on their way to the log. */
  put(keyspaceId: KeyspaceId, key: RecordKey, record: Uint8Array): void {
    const needed = RECORD_HEAD_BYTES_MAX + key.length + record.length;
    if (this.rowEnd + needed > this.block.length) this.beginBlock(needed);

    // The row has place, key and record, as `log-file.ts` says.
    this.varint(keyspaceId);
    this.varint(key.length);
    const keyStart = this.rowEnd;
    writeBinaryString(this.block, keyStart, key);
    this.rowEnd += key.length;
    this.varint(record.length);
    const recordStart = this.rowEnd;
    this.block.set(record, recordStart);
    this.rowEnd += record.length;

    // The table tells where they are. The record before is no longer found.
    let entry = this.find(keyspaceId, key);
    if (entry < 0) entry = this.add(keyspaceId, key);
    const { table } = this;
    this.bytes += record.length - table[entry + RECORD_LENGTH]!;
    table[entry + BLOCK] = this.blockNumber;
    table[entry + KEY_START] = keyStart;
    table[entry + RECORD_START] = recordStart;
    table[entry + RECORD_LENGTH] = record.length;

    const isWasteful = this.blockBytes > 2 * this.bytes + WASTE_BLOCKS * this.blockBytesMax;
    if (isWasteful || this.emptiedEnd > 0) this.emptyBlocks();
  }

  /** @returns where the entry of a key is in the table, or -1 */
  private find(keyspaceId: KeyspaceId, key: RecordKey): number {
    if (key === this.foundKey && keyspaceId === this.foundKeyspaceId) return this.foundEntry;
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
    // From the end: keys begin alike.
    for (let index = key.length - 1; index >= 0; index--) {
      if (block[start + index] !== key.charCodeAt(index)) return false;
    }
    return true;
  }

  /** Adds an entry for the key that {@link find} has just missed. */
  private add(keyspaceId: KeyspaceId, key: RecordKey): number {
    const number = this.count++;
    const entry = number * ENTRY_WORDS;
    if (entry === this.table.length) {
      const table = new Int32Array(2 * entry);
      table.set(this.table);
      this.table = table;
    }
    this.table[entry + HASH] = this.foundHash;
    this.table[entry + KEYSPACE_ID] = keyspaceId;
    this.table[entry + PREVIOUS] = this.lastOf.get(keyspaceId) ?? -1;
    this.table[entry + KEY_LENGTH] = key.length;
    this.slots[this.foundSlot] = this.foundHash;
    this.slots[this.foundSlot + 1] = number + 1;
    if (4 * this.count > this.slots.length) this.growSlots();
    this.foundKey = null;
    this.lastOf.set(keyspaceId, number);
    this.bytes += key.length;
    const sorted = this.sorted.get(keyspaceId);
    if (sorted === undefined) return entry;
    // Transfers come in the order of keys, and look between two batches at what is there.
    if (sorted.keys.at(-1)! < key) sorted.keys.push(key);
    else if (sorted.unsorted.push(key) > UNSORTED_COUNT_MAX) this.sorted.delete(keyspaceId);
    return entry;
  }

  private growSlots(): void {
    const slots = new Int32Array(2 * this.slots.length);
    const mask = slots.length - 1;
    for (let number = 0; number < this.count; number++) {
      const hash = this.table[number * ENTRY_WORDS + HASH]!;
      let slot = (hash << 1) & mask;
      while (slots[slot + 1] !== 0) slot = (slot + 2) & mask;
      slots[slot] = hash;
      slots[slot + 1] = number + 1;
    }
    this.slots = slots;
  }

  // ---------------------------------------------------------------------------------------- rows

  /** Begins another row. @returns the one before, to be sealed. */
  endRow(): Uint8Array {
    const row = this.block.subarray(this.rowStart, this.rowEnd);
    this.rowStart = this.rowEnd;
    this.rowEnd += ROW_HEAD_BYTES;
    this.walBytes += row.length;
    return row;
  }

  private varint(value: number): void {
    let rest = value;
    for (; rest >= 0x80; rest >>>= 7) this.block[this.rowEnd++] = (rest & 0x7f) | 0x80;
    this.block[this.rowEnd++] = rest;
  }

  /** The row goes on in a new block. What was found in the old one stays there. */
  private beginBlock(needed: number): void {
    const row = this.block.subarray(this.rowStart, this.rowEnd);
    const size = this.rowEnd - this.rowStart;
    this.block = this.addBlock(2 * (size + needed));
    this.blockNumber = this.blocks.length - 1;
    this.block.set(row);
    this.rowStart = 0;
    this.rowEnd = size;
  }

  // -------------------------------------------------------------------------------------- blocks

  private addBlock(bytesMin: number): Uint8Array {
    const usual = Math.min(this.blockBytesMax, Math.max(BLOCK_BYTES_MIN, this.blockBytes));
    const block = new Uint8Array(Math.max(usual, bytesMin));
    this.blocks.push(block);
    this.blockBytes += block.length;
    return block;
  }

  /** Lets go of what was replaced: a few records move with each put, so that none takes long. */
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

  /** Copies bytes of another block into the compaction block. @returns where they are */
  private take(block: Uint8Array, start: number, length: number): number {
    this.compactionBlock.set(block.subarray(start, start + length), this.compactionEnd);
    this.compactionEnd += length;
    return this.compactionEnd - length;
  }

  private dropEmptied(): void {
    for (let number = 0; number < this.emptiedEnd; number++) {
      this.blockBytes -= this.blocks[number]?.length ?? 0;
      this.blocks[number] = null;
    }
    this.emptiedEnd = 0;
  }

  // ------------------------------------------------------------------------------------ in order

  /** Places with keys, in order. */
  keyspaceIds(): KeyspaceId[] {
    return [...this.lastOf.keys()].sort((a, b) => a - b);
  }

  /** The keys of one place, in order. */
  sortedKeys(keyspaceId: KeyspaceId): readonly RecordKey[] {
    const known = this.sorted.get(keyspaceId);
    if (known !== undefined) {
      for (const key of known.unsorted.splice(0))
        known.keys.splice(upperBound(known.keys, key), 0, key);
      return known.keys;
    }
    const keys = this.keysOf(keyspaceId);
    if (keys.length > 0) this.sorted.set(keyspaceId, { keys, unsorted: [] });
    return keys;
  }

  private keysOf(keyspaceId: KeyspaceId): RecordKey[] {
    const { keys } = this.keysFrom(this.lastEntryOf(keyspaceId), Number.POSITIVE_INFINITY);
    // The default order compares UTF-16 code units, which are bytes in a binary string.
    return keys.sort();
  }

  /** The number of a place's newest entry, or -1. */
  lastEntryOf(keyspaceId: KeyspaceId): number {
    return this.lastOf.get(keyspaceId) ?? -1;
  }

  /**
   * Keys of one place in no order, at most `countMax`.
   *
   * @param entry The number of the entry that has the first.
   */
  keysFrom(entry: number, countMax: number): { keys: RecordKey[]; nextEntry: number } {
    const { table } = this;
    const keys: RecordKey[] = [];
    let number = entry;
    while (number >= 0 && keys.length < countMax) {
      const offset = number * ENTRY_WORDS;
      const start = table[offset + KEY_START]!;
      const block = this.blocks[table[offset + BLOCK]!]!;
      const key = readBinaryString(block, start, start + table[offset + KEY_LENGTH]!);
      keys.push(key as RecordKey);
      number = table[offset + PREVIOUS]!;
    }
    return { keys, nextEntry: number };
  }

  entries(
    keyspaceId: KeyspaceId,
    after: RecordKey | null,
    countMax: number,
    order: KeyOrder = 'ascending',
  ): StoreEntry[] {
    const keys = keysAfter(this.sortedKeys(keyspaceId), after, countMax, order);
    return keys.map((key) => ({ key, record: this.get(keyspaceId, key)! }));
  }

  nextPartition(space: SpaceName, after: PartitionId | null): PartitionId | null {
    return nextPartitionOf(this.lastOf.keys(), space, after);
  }
}

/** 32 bits. Keys that an application chooses to collide cost time, as in any such table, and nothing else. */
export function hashOf(keyspaceId: KeyspaceId, key: RecordKey): number {
  let hash = keyspaceId ^ 0x811c9dc5;
  for (let index = 0; index < key.length; index++) {
    hash = Math.imul(hash ^ key.charCodeAt(index), 0x01000193);
  }
  hash = Math.imul(hash ^ (hash >>> 15), 0x2c1b3c6d);
  return hash ^ (hash >>> 13);
}

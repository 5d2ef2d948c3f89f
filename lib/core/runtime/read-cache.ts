/**
 * Copies of a node's recently read records, in memory that all threads share. The node writes them,
 * and clients read them without a message.
 *
 * The memory is a ring buffer of records and an index. The index is a hash table of sets; each key
 * belongs to one set and can use any of its seven slots.
 *
 * Readers take no lock. A reader copies a record and then checks that the buffer has not come round
 * to it meanwhile. It ignores the oldest eighth of the buffer, so that the node does not overwrite
 * what it is reading.
 *
 * Invariants:
 * 1. When a copy is found, the node's store has the same record, committed and durable.
 * 2. Only one node writes, on one thread.
 */
import type { PartitionId, RecordKey } from '../base/address.ts';
import { allocateBytes, shareMemory } from '../base/bytes.ts';
import { hashString } from '../base/hash.ts';

/**
 * The memory is an array of 32-bit words: a head with the two fields below, then the index, then
 * the buffer.
 */
const HEAD_WORDS = 16;
const END = 0;
const IS_USED = 1;

/**
 * A set fills one cache line: hash and position for each of seven slots, then the last commit that
 * changed one of its keys.
 */
const SET_WORDS = 16;
const SLOT_WORDS = 2;
const WRITTEN = 14;

/**
 * Each entry of the buffer begins with hash, partition, size of the record and size of the key.
 * Record and key follow.
 */
const ENTRY_WORDS = 4;

/**
 * The buffer is this many times as large as the index. Records of 100 bytes then use half of the
 * slots.
 */
const LOG_PART = 8;

const BYTES_MIN = 16 * 1024;

/** Up to this size a loop copies faster than `set`. */
const LOOP_BYTES_MAX = 512;

/** Allocates memory for one node's copies: at most `bytesMax`, but no less than some 18 KiB. */
export function createReadCache(bytesMax: number): SharedArrayBuffer {
  let logBytes = BYTES_MIN;
  while (2 * logBytes * (1 + 1 / LOG_PART) <= bytesMax) logBytes *= 2;
  return shareMemory(4 * HEAD_WORDS + logBytes / LOG_PART + logBytes);
}

export function hashCacheKey(partition: PartitionId, key: RecordKey): number {
  return hashString(key, partition) | 0;
}

export class ReadCache {
  private readonly words: Int32Array;
  private readonly bytes: Uint8Array;
  private readonly setMask: number;
  private readonly logStart: number;
  private readonly logMask: number;
  /** Readers ignore entries that are further back than this. */
  private readonly readableWords: number;
  /** The size of the record that {@link find} found last. */
  private recordLength = 0;

  constructor(buffer: SharedArrayBuffer) {
    this.words = new Int32Array(buffer);
    this.bytes = new Uint8Array(buffer);
    const logWords = ((this.words.length - HEAD_WORDS) * LOG_PART) / (LOG_PART + 1);
    this.logStart = this.words.length - logWords;
    this.logMask = logWords - 1;
    this.setMask = (this.logStart - HEAD_WORDS) / SET_WORDS - 1;
    this.readableWords = logWords - logWords / 8;
  }

  // --------------------------------------------------------------------------------------- the
  // node

  /** Removes the copies that the node made before it restarted. */
  clear(): void {
    // The system allocates memory only when it is written, so unused memory is left alone.
    if (this.words[IS_USED] === 1) this.words.fill(0, HEAD_WORDS, this.logStart);
    this.words[IS_USED] = 1;
  }

  /**
   * Removes a key's copy. Call it before the store changes the record.
   *
   * @param commitNumber The store's last commit.
   */
  invalidate(partition: PartitionId, key: RecordKey, commitNumber: number): void {
    const { words } = this;
    const hash = hashCacheKey(partition, key);
    const set = this.setOf(hash);
    words[set + WRITTEN] = commitNumber;
    for (let slot = set; slot < set + WRITTEN; slot += SLOT_WORDS) {
      if (words[slot] === hash) Atomics.store(words, slot + 1, 0);
    }
  }

  /**
   * Adds a copy of a record that the store holds, unless the record may have changed since the last
   * commit.
   *
   * @param commitNumber The store's last commit, which must be durable.
   */
  offer(partition: PartitionId, key: RecordKey, record: Uint8Array, commitNumber: number): void {
    const { words } = this;
    const hash = hashCacheKey(partition, key);
    const set = this.setOf(hash);
    if (words[set + WRITTEN] === (commitNumber | 0) || this.find(hash, partition, key) !== 0)
      return;
    const position = this.append(hash, partition, key, record);
    if (position === 0) return;
    this.sweep(position);
    const slot = this.chooseSlot(set, position);
    Atomics.store(words, slot + 1, 0);
    Atomics.store(words, slot, hash);
    Atomics.store(words, slot + 1, position);
  }

  /**
   * @returns the record's position, counted in words since the buffer was new; 0 if the record is
   * too large
   */
  private append(hash: number, partition: PartitionId, key: RecordKey, record: Uint8Array): number {
    const { words, bytes, logMask, logStart } = this;
    const recordWords = (record.length + 3) >>> 2;
    const length = ENTRY_WORDS + recordWords + ((key.length + 3) >>> 2);
    if (8 * length > logMask) return 0;
    let position = words[END]!;
    const left = logMask + 1 - (position & logMask);
    if (left < length) position = (position + left) | 0;
    // 0 means that there is no position. The count wraps to it once in 16 GiB.
    if (position === 0) position = logMask + 1;
    // Readers must see the new end before anything is overwritten.
    Atomics.store(words, END, (position + length) | 0);
    const start = logStart + (position & logMask);
    words[start] = hash;
    words[start + 1] = partition;
    words[start + 2] = record.length;
    words[start + 3] = key.length;
    const recordStart = 4 * (start + ENTRY_WORDS);
    bytes.set(record, recordStart);
    const keyStart = recordStart + 4 * recordWords;
    for (let index = 0; index < key.length; index++)
      bytes[keyStart + index] = key.charCodeAt(index);
    return position;
  }

  /** A free slot of the set, or the one with the oldest copy. */
  private chooseSlot(set: number, position: number): number {
    const { words } = this;
    let oldest = set;
    let greatestAge = -1;
    for (let slot = set; slot < set + WRITTEN; slot += SLOT_WORDS) {
      const other = words[slot + 1]!;
      if (other === 0) return slot;
      const age = (position - other) >>> 0;
      if (age > greatestAge) [oldest, greatestAge] = [slot, age];
    }
    return oldest;
  }

  /**
   * Clears overwritten entries from one more set. Otherwise, when positions wrap, old ones would
   * seem valid again.
   */
  private sweep(position: number): void {
    const { words } = this;
    const set = this.setOf(position);
    for (let slot = set; slot < set + WRITTEN; slot += SLOT_WORDS) {
      const other = words[slot + 1]!;
      if (other !== 0 && !this.isIntact(other)) Atomics.store(words, slot + 1, 0);
    }
  }

  // --------------------------------------------------------------------------------------- readers

  /**
   * @param hash The result of {@link hashCacheKey}.
   * @returns the position of the key's copy, for the methods below; 0 if there is none
   */
  find(hash: number, partition: PartitionId, key: RecordKey): number {
    const { words } = this;
    const set = this.setOf(hash);
    for (let slot = set; slot < set + WRITTEN; slot += SLOT_WORDS) {
      if (words[slot] !== hash) continue;
      const position = Atomics.load(words, slot + 1);
      if (position !== 0 && this.isOf(position, hash, partition, key)) return position;
    }
    return 0;
  }

  private isOf(position: number, hash: number, partition: PartitionId, key: RecordKey): boolean {
    const { words, bytes } = this;
    const start = this.startOf(position);
    if (words[start] !== hash || words[start + 1] !== partition) return false;
    const recordLength = words[start + 2]!;
    // If the entry was overwritten meanwhile, its sizes are meaningless.
    if (words[start + 3] !== key.length || !this.isIntact(position)) return false;
    const keyStart = 4 * (start + ENTRY_WORDS + ((recordLength + 3) >>> 2));
    // Compares from the end, because keys often begin alike.
    for (let index = key.length - 1; index >= 0; index--) {
      if (bytes[keyStart + index] !== key.charCodeAt(index)) return false;
    }
    this.recordLength = recordLength;
    return true;
  }

  /** Call this after reading: if false, the entry was being overwritten and the bytes are void. */
  isIntact(position: number): boolean {
    return (Atomics.load(this.words, END) - position) >>> 0 <= this.readableWords;
  }

  /**
   * Compares the records that both sides found last. The result counts only if both are still
   * intact afterwards.
   */
  hasSameRecord(position: number, other: ReadCache, otherPosition: number): boolean {
    const { recordLength } = this;
    if (recordLength !== other.recordLength) return false;
    const start = this.startOf(position) + ENTRY_WORDS;
    const otherStart = other.startOf(otherPosition) + ENTRY_WORDS;
    const wholeWords = recordLength >>> 2;
    for (let index = 0; index < wholeWords; index++) {
      if (this.words[start + index] !== other.words[otherStart + index]) return false;
    }
    for (let index = 4 * wholeWords; index < recordLength; index++) {
      if (this.bytes[4 * start + index] !== other.bytes[4 * otherStart + index]) return false;
    }
    return true;
  }

  /** Copies the record that {@link find} found last. */
  read(position: number): Uint8Array {
    const { bytes, recordLength } = this;
    const start = 4 * (this.startOf(position) + ENTRY_WORDS);
    const record = allocateBytes(recordLength);
    if (recordLength > LOOP_BYTES_MAX) record.set(bytes.subarray(start, start + recordLength));
    else for (let index = 0; index < recordLength; index++) record[index] = bytes[start + index]!;
    return record;
  }

  private startOf(position: number): number {
    return this.logStart + (position & this.logMask);
  }

  private setOf(hash: number): number {
    return HEAD_WORDS + (hash & this.setMask) * SET_WORDS;
  }
}

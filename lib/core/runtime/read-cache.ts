/**
 * The shared-memory read cache, which holds a node's recently read records in memory that all
 * threads share. The node fills it, and clients read it without sending a message. If the node
 * only confirmed the digest of another node's record, it caches only that digest.
 *
 * The memory consists of a ring buffer of records and an index. The index is a set-associative hash
 * table: each key maps to one set and can use any of its seven slots.
 *
 * Reads are lock-free. A reader copies a record and then verifies that the writer has not wrapped
 * around to it in the meantime. Readers ignore the oldest eighth of the buffer, so that the node
 * does not overwrite what they are reading.
 *
 * Invariants:
 * 1. If a record or its digest is found in the cache, the node's store has that record, committed
 *    and durable.
 * 2. Each cache has a single writer, which is its node.
 */
import type { PartitionId, RecordKey } from '../base/address.ts';
import { allocateBytes, shareMemory } from '../base/bytes.ts';
import { hashString } from '../base/hash.ts';
import type { Digest } from '../store/digest.ts';
import type { Commits } from '../store/partition-store.ts';

/**
 * The size of the header. The cache is an array of 32-bit words: a header with the `END` and
 * `IS_USED` fields, then the index, then the ring buffer.
 */
const HEAD_WORDS = 16;
const END = 0;
const IS_USED = 1;

/**
 * The size in words of one set in the cache's index. A set fills one CPU cache line. It has seven
 * slots, each with a hash and a position. The next word holds the store's commit number at the last
 * write to any key of the set.
 */
const SET_WORDS = 16;
const SLOT_WORDS = 2;
const WRITTEN = 14;

/**
 * The size of an entry's header in the ring buffer, and the offsets of its fields. The key and the
 * record follow it, each aligned to a word.
 */
const ENTRY_WORDS = 5;
const PARTITION = 0;
const KEY_LENGTH = 1;
/** The length is 0 if the entry has only a digest. */
const RECORD_LENGTH = 2;
const DIGEST_HIGH = 3;
const DIGEST_LOW = 4;

/**
 * The size ratio of the ring buffer to the index. With this ratio, 100-byte values and their
 * digests use about two thirds of the index slots.
 */
const LOG_PART = 8;

/** The memory that one set takes in the index, plus its share of the ring buffer. */
const SET_BYTES = 4 * SET_WORDS * (1 + LOG_PART);

/** The ring buffer has at least 16 KiB. Its 32-bit positions limit it to 8 GiB. */
const SET_COUNT_MIN = 32;
const SET_COUNT_MAX = 2 ** 24;

/** The largest record that a loop copies faster than `TypedArray.set`. */
const LOOP_BYTES_MAX = 512;

/**
 * Allocates the memory for one node's read cache. Its size is at most `bytesMax`, but at least
 * about 18 KiB.
 */
export function createReadCache(bytesMax: number): SharedArrayBuffer {
  const fittingCount = Math.floor((bytesMax - 4 * HEAD_WORDS) / SET_BYTES);
  const setCount = Math.min(SET_COUNT_MAX, Math.max(SET_COUNT_MIN, fittingCount));
  return shareMemory(4 * HEAD_WORDS + setCount * SET_BYTES);
}

export function hashCacheKey(partition: PartitionId, key: RecordKey): number {
  return hashString(key, partition) | 0;
}

/** A key's entry in a node's read cache. */
export interface CacheEntry {
  /** The record, or `null` if the node has only confirmed its digest. */
  readonly record: Uint8Array | null;
  readonly digest: Digest;
}

/**
 * Returns true if a write is not durable yet. The write belongs to the commit after `previous`, so
 * it is durable once `durableNumber` is greater than `previous`.
 *
 * @param previous The low 32 bits of the store's last commit number at the time of the write.
 */
function isPending(previous: number, { commitNumber, durableNumber }: Commits): boolean {
  return (previous - durableNumber) >>> 0 <= commitNumber - durableNumber;
}

function wordsOf(byteCount: number): number {
  return (byteCount + 3) >>> 2;
}

export class ReadCache {
  private readonly words: Int32Array;
  private readonly bytes: Uint8Array;
  private readonly setCount: number;
  private readonly logStart: number;
  private readonly logWords: number;
  /**
   * Maps a position to its offset in the ring buffer. Each lap takes a power of two of positions,
   * so that positions can wrap at 32 bits. Those beyond the end of the buffer are skipped.
   */
  private readonly logMask: number;
  /**
   * The maximum distance from the write position, in words, at which readers still use an entry.
   */
  private readonly readableWords: number;
  /** The size of the record that {@link find} last found, and its offset in bytes. */
  private recordLength = 0;
  private recordStart = 0;
  /** The number of the set that {@link sweep} last visited. */
  private sweptSet = 0;

  constructor(buffer: SharedArrayBuffer) {
    this.words = new Int32Array(buffer);
    this.bytes = new Uint8Array(buffer);
    const logWords = ((this.words.length - HEAD_WORDS) * LOG_PART) / (LOG_PART + 1);
    this.logStart = this.words.length - logWords;
    this.logWords = logWords;
    this.logMask = -1 >>> Math.clz32(logWords - 1);
    this.setCount = (this.logStart - HEAD_WORDS) / SET_WORDS;
    this.readableWords = this.logMask + 1 - logWords / 8;
  }

  // --------------------------------------------------- writing the cache, which only its node does

  /** Removes the entries that the node cached before it restarted. */
  clear(): void {
    // A cache that was never used is not zeroed, because writing to it would make the operating
    // system allocate its pages.
    if (this.words[IS_USED] === 1) this.words.fill(0, HEAD_WORDS, this.logStart);
    this.words[IS_USED] = 1;
  }

  /**
   * Invalidates a key's entry. It must be called before the store modifies the record.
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

  /** Caches a record or its digest, unless its last modification may not be durable yet. */
  offer(partition: PartitionId, key: RecordKey, entry: CacheEntry, commits: Commits): void {
    const { words } = this;
    const hash = hashCacheKey(partition, key);
    const set = this.setOf(hash);
    if (isPending(words[set + WRITTEN]!, commits)) return;
    const cached = this.find(hash, partition, key);
    // An old entry is replaced, because its eviction would soon make the new entries of the other
    // nodes useless.
    if (cached !== 0 && this.isRecent(cached) && (this.hasRecord || entry.record === null)) return;
    const position = this.append(partition, key, entry);
    if (position === 0) return;
    this.sweep(position);
    const slot = this.chooseSlot(set, position, cached);
    Atomics.store(words, slot + 1, 0);
    Atomics.store(words, slot, hash);
    Atomics.store(words, slot + 1, position);
  }

  /** True if an intact entry is in the newer half of the ring buffer. */
  private isRecent(position: number): boolean {
    const { words, logMask, logWords } = this;
    const distance = (words[END]! & logMask) - (position & logMask);
    return (distance < 0 ? distance + logWords : distance) <= logWords / 2;
  }

  /**
   * Appends an entry to the ring buffer. Returns its position, or 0 if the record is too large.
   */
  private append(partition: PartitionId, key: RecordKey, entry: CacheEntry): number {
    const { words, bytes, logMask, logStart, logWords } = this;
    const { record } = entry;
    const recordLength = record === null ? 0 : record.length;
    const length = ENTRY_WORDS + wordsOf(key.length) + wordsOf(recordLength);
    if (8 * length >= logWords) return 0;
    let position = words[END]!;
    if ((position & logMask) + length > logWords) position = ((position | logMask) + 1) | 0;
    // Position 0 is reserved to mean "no entry", so it is skipped when the counter wraps.
    if (position === 0) position = logMask + 1;
    // The new end is published first, so that readers see it before any entry is overwritten.
    Atomics.store(words, END, (position + length) | 0);
    const start = logStart + (position & logMask);
    const { high, low } = entry.digest;
    words[start + PARTITION] = partition;
    words[start + KEY_LENGTH] = key.length;
    words[start + RECORD_LENGTH] = recordLength;
    words[start + DIGEST_HIGH] = high;
    words[start + DIGEST_LOW] = low;
    const keyStart = 4 * (start + ENTRY_WORDS);
    if (record !== null) bytes.set(record, keyStart + 4 * wordsOf(key.length));
    for (let index = 0; index < key.length; index++)
      bytes[keyStart + index] = key.charCodeAt(index);
    return position;
  }

  /**
   * Returns the slot for a new entry, which is the one with the oldest entry if none is available.
   *
   * @param replaced The position of the entry whose slot is reused, or 0 to use a free slot.
   */
  private chooseSlot(set: number, position: number, replaced: number): number {
    const { words } = this;
    let oldest = set;
    let greatestAge = -1;
    for (let slot = set; slot < set + WRITTEN; slot += SLOT_WORDS) {
      const other = words[slot + 1]!;
      if (other === replaced) return slot;
      const age = (position - other) >>> 0;
      if (age > greatestAge) [oldest, greatestAge] = [slot, age];
    }
    return oldest;
  }

  /**
   * Clears the slots of the next set that point to overwritten entries. Otherwise, those slots
   * would appear valid again once the position counter wraps.
   */
  private sweep(position: number): void {
    const { words } = this;
    this.sweptSet = (this.sweptSet + 1) % this.setCount;
    const set = this.setOf(this.sweptSet);
    for (let slot = set; slot < set + WRITTEN; slot += SLOT_WORDS) {
      const other = words[slot + 1]!;
      const isOverwritten = other !== 0 && (position - other) >>> 0 > this.readableWords;
      if (isOverwritten) Atomics.store(words, slot + 1, 0);
    }
  }

  // ------------------------------------------------------------- reading the cache from any thread

  /**
   * Returns the position of a key's entry in the ring buffer, or 0 on a cache miss.
   *
   * @param hash The result of {@link hashCacheKey}.
   */
  find(hash: number, partition: PartitionId, key: RecordKey): number {
    const { words } = this;
    const set = this.setOf(hash);
    for (let slot = set; slot < set + WRITTEN; slot += SLOT_WORDS) {
      if (words[slot] !== hash) continue;
      const position = Atomics.load(words, slot + 1);
      if (position !== 0 && this.isOf(position, partition, key)) return position;
    }
    return 0;
  }

  private isOf(position: number, partition: PartitionId, key: RecordKey): boolean {
    const { words, bytes } = this;
    const start = this.startOf(position);
    if (words[start + PARTITION] !== partition) return false;
    const recordLength = words[start + RECORD_LENGTH]!;
    // If the entry was overwritten concurrently, its size fields are garbage and must not be used.
    if (words[start + KEY_LENGTH] !== key.length || !this.isIntact(position)) return false;
    const keyStart = 4 * (start + ENTRY_WORDS);
    // Keys are compared from the end, because they often share a prefix.
    for (let index = key.length - 1; index >= 0; index--) {
      if (bytes[keyStart + index] !== key.charCodeAt(index)) return false;
    }
    this.recordLength = recordLength;
    this.recordStart = keyStart + 4 * wordsOf(key.length);
    return true;
  }

  /** True if the entry that {@link find} last found has a record, and not only its digest. */
  get hasRecord(): boolean {
    return this.recordLength > 0;
  }

  /**
   * Returns true if the entry has not been overwritten. Call it after reading an entry, and discard
   * the bytes if it returns false.
   */
  isIntact(position: number): boolean {
    return (Atomics.load(this.words, END) - position) >>> 0 <= this.readableWords;
  }

  /**
   * Compares the digest of an entry with that of another cache's entry. The result is valid only if
   * both entries are still intact afterward.
   */
  hasSameDigest(position: number, other: ReadCache, otherPosition: number): boolean {
    const start = this.startOf(position);
    const otherStart = other.startOf(otherPosition);
    return (
      this.words[start + DIGEST_HIGH] === other.words[otherStart + DIGEST_HIGH] &&
      this.words[start + DIGEST_LOW] === other.words[otherStart + DIGEST_LOW]
    );
  }

  /** Returns a copy of the record that {@link find} last found. */
  read(): Uint8Array {
    const { bytes, recordLength, recordStart: start } = this;
    const record = allocateBytes(recordLength);
    if (recordLength > LOOP_BYTES_MAX) record.set(bytes.subarray(start, start + recordLength));
    else for (let index = 0; index < recordLength; index++) record[index] = bytes[start + index]!;
    return record;
  }

  private startOf(position: number): number {
    return this.logStart + (position & this.logMask);
  }

  private setOf(hash: number): number {
    return HEAD_WORDS + ((hash & 0x7fffffff) % this.setCount) * SET_WORDS;
  }
}

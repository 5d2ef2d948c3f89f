/**
 * The shared-memory read cache, which holds a node's recently read records in memory that all
 * threads share. The node fills it, and clients read it without sending a message. If the node
 * only confirmed the digest of another node's record, it caches only that digest.
 *
 * The memory consists of a ring buffer of records and an index. The index is a set-associative hash
 * table: each key maps to one set and can use any of its seven slots.
 *
 * The nodes of a thread share one buffer, so a join needs no further memory. Each entry belongs to
 * one node. The operating system allocates a page when it is first written, so the ring buffer
 * wraps early instead of growing if most of its entries have been invalidated.
 *
 * Reads are lock-free. A reader copies a record and then verifies that the writer has not wrapped
 * around to it in the meantime. Readers ignore the oldest eighth of the buffer, so that the node
 * does not overwrite what they are reading.
 *
 * A write need not empty its key's entry. The entry is instead marked as *superseded*, and the new record
 * replaces it once that is durable. Otherwise, the hottest keys would rarely be cached.
 *
 * Invariants:
 * 1. A record or digest that is found in the cache is durable on its node. The node has sent no
 *    acknowledgment or read result that depends on a later record of that key.
 * 2. Each buffer has a single writer, which is the thread of its nodes.
 */
import {
  type ActorAddress,
  isIndexKey,
  NODE_COUNT_MAX,
  type PartitionId,
  type RecordKey,
} from '../base/address.ts';
import { allocateBytes, shareMemory } from '../base/bytes.ts';
import { hashString } from '../base/hash.ts';
import { type Digest, recordDigest } from '../store/digest.ts';
import type { Commits } from '../store/partition-store.ts';

/**
 * The size of the header. The cache is an array of 32-bit words: a header with the following
 * fields, then the index, then the ring buffer.
 */
const HEAD_WORDS = 32;
const END = 0;
/**
 * The number of words of the ring buffer that have ever been written. This field and the next ones
 * are in a CPU cache line that readers do not need.
 */
const HIGH_WATER = 16;
/** The number of words of the current lap that belong to invalidated entries. */
const GARBAGE = 17;
/** The number of the set that was swept last. */
const SWEPT = 18;

/**
 * The size in words of one set in the cache's index. A set fills one CPU cache line. It has seven
 * slots, each with a tag and a position. A tag is the key's hash, with the node in its low bits.
 */
const SET_WORDS = 16;
const SLOT_WORDS = 2;
const SLOTS_END = 14;
const NODE_MASK = NODE_COUNT_MAX - 1;

/**
 * The size of an entry's header in the ring buffer, and the offsets of its fields. The key and the
 * record follow it, each aligned to a word.
 */
const ENTRY_WORDS = 5;
/** The node in the high 16 bits, and the partition in the low ones. The sign bit marks a superseded entry. */
const OWNER = 0;
const SUPERSEDED = 1 << 31;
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

/** The size of the largest buffer that {@link createReadCache} returns. */
export const READ_CACHE_BYTES_MAX = SET_COUNT_MAX * SET_BYTES;

/**
 * The fraction of invalidated and replaced entries at which the ring buffer wraps early. That evicts the
 * other entries, so it adds at most one miss for every nine writes to cached keys.
 */
const GARBAGE_FRACTION_MAX = 0.9;
/**
 * A lap takes at least 1 MiB and a sixteenth of the ring buffer, so that positions are not reused
 * too soon.
 */
const LAP_WORDS_MIN = 2 ** 18;
const LAP_FRACTION_MIN = 1 / 16;

/** The maximum number of key groups for which a node tracks the last write. */
const WRITE_GROUP_COUNT_MAX = 16_384;
/** The same limit for all nodes together. Each of many nodes has few writes that await an fsync. */
const TOTAL_WRITE_GROUP_COUNT_MAX = 16 * WRITE_GROUP_COUNT_MAX;

const CLEAR_STEP_WORDS = 1024 * SET_WORDS;

/** The largest record that a loop copies faster than `TypedArray.set`. */
const LOOP_BYTES_MAX = 512;

/**
 * Allocates the memory for one thread's read cache. Its size is at most `bytesMax`, but at least
 * about 18 KiB.
 */
export function createReadCache(bytesMax: number): SharedArrayBuffer {
  const fittingCount = Math.floor((bytesMax - 4 * HEAD_WORDS) / SET_BYTES);
  const setCount = Math.min(SET_COUNT_MAX, Math.max(SET_COUNT_MIN, fittingCount));
  return shareMemory(4 * HEAD_WORDS + setCount * SET_BYTES, setCount > SET_COUNT_MIN);
}

/** Returns an upper bound on the resident memory of a buffer from {@link createReadCache}. */
export function readCacheUsedBytes(buffer: SharedArrayBuffer): number {
  const usedWords = new Uint32Array(buffer, 0, HEAD_WORDS)[HIGH_WATER]!;
  return usedWords === 0 ? 0 : 4 * usedWords + Math.floor(buffer.byteLength / (1 + LOG_PART));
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

/** An entry in the ring buffer that replaces its key's current one as soon as its write is durable. */
interface Successor {
  readonly hash: number;
  readonly partition: PartitionId;
  readonly key: RecordKey;
  readonly position: number;
  /** The store's last commit before the write. */
  readonly commitNumber: number;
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

function entryWords(keyLength: number, recordLength: number): number {
  return ENTRY_WORDS + wordsOf(keyLength) + wordsOf(recordLength);
}

/** One node's entries in a buffer from {@link createReadCache}. */
export class ReadCache {
  private readonly node: ActorAddress;
  private readonly buffer: SharedArrayBuffer;
  private readonly words: Int32Array;
  private readonly bytes: Uint8Array;
  private readonly setCount: number;
  private readonly groupCountMax: number;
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
  /**
   * The store's commit number at the last write to each group of keys. Only the node needs it, so it
   * is created on first use.
   */
  private lastWrites: Int32Array | null = null;
  /** True if no entry has been added since {@link clearSteps}. */
  private isCleared = false;
  /** The successors that wait for an fsync, in the order of their writes. */
  private readonly successors: Successor[] = [];
  /** The last of those successors for each key. */
  private readonly lastSuccessors = new Map<RecordKey, Successor>();
  /** True if the node has stored a later record than the entry that {@link find} last found. */
  isSuperseded = false;

  constructor(buffer: SharedArrayBuffer, node: ActorAddress, nodeCount = 1) {
    this.node = node;
    this.groupCountMax = Math.min(
      WRITE_GROUP_COUNT_MAX,
      Math.floor(TOTAL_WRITE_GROUP_COUNT_MAX / nodeCount),
    );
    this.buffer = buffer;
    // Without a fixed length, views of a growable buffer are slower.
    this.words = new Int32Array(buffer, 0, buffer.byteLength / 4);
    this.bytes = new Uint8Array(buffer, 0, buffer.byteLength);
    const logWords = ((this.words.length - HEAD_WORDS) * LOG_PART) / (LOG_PART + 1);
    this.logStart = this.words.length - logWords;
    this.logWords = logWords;
    this.logMask = -1 >>> Math.clz32(logWords - 1);
    this.setCount = (this.logStart - HEAD_WORDS) / SET_WORDS;
    this.readableWords = this.logMask + 1 - logWords / 8;
  }

  // --------------------------------------------------- writing the cache, which only its node does

  /** Removes all of the node's entries. */
  clear(): void {
    if (!this.isCleared) this.clearSlots(HEAD_WORDS, this.logStart);
  }

  /** Works like {@link clear}, but yields often, because reading the index takes several milliseconds. */
  *clearSteps(): Generator<undefined, void, void> {
    for (let start = HEAD_WORDS; start < this.logStart; start += CLEAR_STEP_WORDS) {
      this.clearSlots(start, Math.min(this.logStart, start + CLEAR_STEP_WORDS));
      yield;
    }
    this.isCleared = true;
  }

  private clearSlots(start: number, end: number): void {
    const { words, node } = this;
    if (words[HIGH_WATER] === 0) return;
    for (let slot = start; slot < end; slot += SLOT_WORDS) {
      if ((words[slot]! & NODE_MASK) === node) this.discard(slot);
    }
  }

  private get writeGroups(): Int32Array {
    this.lastWrites ??= new Int32Array(Math.min(this.setCount, this.groupCountMax));
    return this.lastWrites;
  }

  /** Empties a slot, and counts its entry as garbage. */
  private discard(slot: number): void {
    const { words } = this;
    const position = words[slot + 1]!;
    if (position === 0) return;
    Atomics.store(words, slot + 1, 0);
    const isInCurrentLap = ((position ^ words[END]!) & ~this.logMask) === 0;
    if (!isInCurrentLap) return;
    const start = this.startOf(position);
    words[GARBAGE]! += entryWords(words[start + KEY_LENGTH]!, words[start + RECORD_LENGTH]!);
  }

  /**
   * Invalidates a key's entry. It must be called in the turn in which the store modifies the record.
   *
   * @param commitNumber The store's last commit.
   */
  invalidate(partition: PartitionId, key: RecordKey, commitNumber: number): void {
    if (!isIndexKey(key)) this.remove(this.trackWrite(partition, key, commitNumber));
  }

  /** Records a write in its key's group, and returns the key's hash. */
  private trackWrite(partition: PartitionId, key: RecordKey, commitNumber: number): number {
    const { writeGroups } = this;
    const hash = hashCacheKey(partition, key);
    writeGroups[(hash & 0x7fffffff) % writeGroups.length] = commitNumber;
    return hash;
  }

  private remove(hash: number): void {
    const { words } = this;
    if (words[HIGH_WATER] === 0) return;
    const set = this.setOf(hash);
    const tag = this.tagOf(hash);
    for (let slot = set; slot < set + SLOTS_END; slot += SLOT_WORDS) {
      if (words[slot] === tag) this.discard(slot);
    }
  }

  /**
   * Works like {@link invalidate}, but a cached key stays cached. Readers find the old entry, marked as
   * superseded, until {@link publishDurable} replaces it.
   */
  supersede(
    partition: PartitionId,
    key: RecordKey,
    record: Uint8Array,
    commitNumber: number,
  ): void {
    const hash = this.trackWrite(partition, key, commitNumber);
    const cached = this.words[HIGH_WATER] === 0 ? 0 : this.find(hash, partition, key);
    if (cached === 0) return;
    this.markSuperseded(cached);
    const entry = { record: this.hasRecord ? record : null, digest: recordDigest(key, record) };
    const position = this.append(partition, key, entry);
    if (position === 0) return this.remove(hash);
    this.sweep(position);
    const previous = this.lastSuccessors.get(key);
    if (previous !== undefined) this.markSuperseded(previous.position);
    const successor = { hash, partition, key, position, commitNumber };
    this.successors.push(successor);
    this.lastSuccessors.set(key, successor);
  }

  private markSuperseded(position: number): void {
    if (this.isIntact(position)) Atomics.or(this.words, this.startOf(position) + OWNER, SUPERSEDED);
  }

  /** Switches to the successors whose writes are durable. It must precede their acknowledgments. */
  publishDurable(durableNumber: number): void {
    const { successors, lastSuccessors } = this;
    let count = 0;
    for (; count < successors.length && successors[count]!.commitNumber < durableNumber; count++) {
      const successor = successors[count]!;
      const { hash, partition, key, position } = successor;
      if (lastSuccessors.get(key) === successor) lastSuccessors.delete(key);
      // The key may have been invalidated or evicted since the write.
      const cached = this.find(hash, partition, key);
      if (cached !== 0) this.install(hash, position, cached);
    }
    if (count > 0) successors.splice(0, count);
  }

  /** Removes the superseded entries, because their successors may be acknowledged before they are durable. */
  removeSuperseded(): void {
    if (this.successors.length === 0) return;
    for (const { hash } of this.successors.splice(0)) this.remove(hash);
    this.lastSuccessors.clear();
  }

  /** Caches a record or its digest, unless its last modification may not be durable yet. */
  offer(partition: PartitionId, key: RecordKey, entry: CacheEntry, commits: Commits): void {
    // Queries only scan index entries, so they are not cached, and their writes invalidate nothing.
    if (isIndexKey(key)) return;
    const { writeGroups } = this;
    const hash = hashCacheKey(partition, key);
    if (isPending(writeGroups[(hash & 0x7fffffff) % writeGroups.length]!, commits)) return;
    // A successor that is still queued would later replace this entry, although it may be older.
    this.publishDurable(commits.durableNumber);
    const cached = this.find(hash, partition, key);
    // An old entry is replaced, because its eviction would soon make the new entries of the other
    // nodes useless.
    if (cached !== 0 && this.isRecent(cached) && (this.hasRecord || entry.record === null)) return;
    const position = this.append(partition, key, entry);
    if (position === 0) return;
    this.isCleared = false;
    this.sweep(position);
    this.install(hash, position, cached);
  }

  /** Points a slot to an entry. `replaced` is the position of the key's current entry, or 0. */
  private install(hash: number, position: number, replaced: number): void {
    const { words } = this;
    const slot = this.chooseSlot(this.setOf(hash), position, replaced);
    this.discard(slot);
    Atomics.store(words, slot, this.tagOf(hash));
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
    const length = entryWords(key.length, recordLength);
    if (8 * length >= logWords) return 0;
    let position = words[END]!;
    if (this.shouldWrap((position & logMask) + length)) position = ((position | logMask) + 1) | 0;
    // Position 0 is reserved to mean "no entry", so it is skipped when the counter wraps.
    if (position === 0) position = logMask + 1;
    // The new end is published first, so that readers see it before any entry is overwritten.
    Atomics.store(words, END, (position + length) | 0);
    const offset = position & logMask;
    if (offset === 0) words[GARBAGE] = 0;
    if (offset + length > words[HIGH_WATER]! >>> 0) words[HIGH_WATER] = offset + length;
    const start = logStart + offset;
    const { high, low } = entry.digest;
    words[start + OWNER] = (this.node << 16) | partition;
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

  /** True if an entry that would end at this offset should start the next lap instead. */
  private shouldWrap(end: number): boolean {
    const { words, logWords } = this;
    if (end > logWords) return true;
    const freeEnd = Math.max(words[HIGH_WATER]! >>> 0, LAP_WORDS_MIN, LAP_FRACTION_MIN * logWords);
    return end > freeEnd && words[GARBAGE]! > GARBAGE_FRACTION_MAX * end;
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
    for (let slot = set; slot < set + SLOTS_END; slot += SLOT_WORDS) {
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
    words[SWEPT] = (words[SWEPT]! + 1) % this.setCount;
    const set = HEAD_WORDS + words[SWEPT] * SET_WORDS;
    for (let slot = set; slot < set + SLOTS_END; slot += SLOT_WORDS) {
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
    const tag = this.tagOf(hash);
    for (let slot = set; slot < set + SLOTS_END; slot += SLOT_WORDS) {
      if (words[slot] !== tag) continue;
      const position = Atomics.load(words, slot + 1);
      if (position !== 0 && this.isOf(position, partition, key)) return position;
    }
    return 0;
  }

  private isOf(position: number, partition: PartitionId, key: RecordKey): boolean {
    const { words, bytes } = this;
    const start = this.startOf(position);
    const owner = words[start + OWNER]!;
    if ((owner & ~SUPERSEDED) !== ((this.node << 16) | partition)) return false;
    const recordLength = words[start + RECORD_LENGTH]!;
    // If the entry was overwritten concurrently, its size fields are garbage and must not be used.
    if (words[start + KEY_LENGTH] !== key.length || !this.isIntact(position)) return false;
    const keyStart = 4 * (start + ENTRY_WORDS);
    // Keys are compared from the end, because they often share a prefix.
    for (let index = key.length - 1; index >= 0; index--) {
      if (bytes[keyStart + index] !== key.charCodeAt(index)) return false;
    }
    this.isSuperseded = owner < 0;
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
    if (recordLength > LOOP_BYTES_MAX) record.set(new Uint8Array(this.buffer, start, recordLength));
    else for (let index = 0; index < recordLength; index++) record[index] = bytes[start + index]!;
    return record;
  }

  private startOf(position: number): number {
    return this.logStart + (position & this.logMask);
  }

  private setOf(hash: number): number {
    return HEAD_WORDS + (((hash + this.node) & 0x7fffffff) % this.setCount) * SET_WORDS;
  }

  private tagOf(hash: number): number {
    return (hash & ~NODE_MASK) | this.node;
  }
}

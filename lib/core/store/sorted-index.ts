/**
 * The sorted index of a buffer: a B+ tree with two levels, which is updated with every new key, so
 * that neither a scan nor a flush has to sort. It holds only entry numbers. The buffer holds the keys.
 *
 * Reading a key from a large buffer usually misses the CPU cache. A leaf therefore stores an
 * abbreviation with each entry: the four bytes that follow the common prefix of the leaf's range. A
 * search reads a key only if the abbreviations are equal.
 *
 * Invariant: a leaf holds the entries from its lower bound up to that of the next leaf, in the order
 * of {@link isStoredBefore}. No leaf is empty.
 */
import type { RecordKey } from '../base/address.ts';
import { type KeyspaceId, PARTITION_COUNT_MAX } from './keyspace-id.ts';

const LEAF_BITS = 7;
/** A leaf is split when it reaches this number of entries. */
const LEAF_COUNT = 1 << LEAF_BITS;
const SLOT_MASK = LEAF_COUNT - 1;
/** A search tries the last slot and one of its neighbors before it bisects a leaf. */
const GUESS_COUNT = 2;

/** The prefix length of a leaf that may span several sections, and has no abbreviations. */
const NO_PREFIX = -1;

export interface StoredKey {
  readonly keyspaceId: KeyspaceId;
  readonly key: RecordKey;
}

/** Provides the keys of an index's entries. */
export interface KeySource {
  keyspaceAt(entry: number): KeyspaceId;
  keyAt(entry: number): RecordKey;
  /** Returns a negative number if the entry's key is less than `key`, and 0 if they are equal. */
  compareKeyAt(entry: number, key: RecordKey): number;
}

/** A leaf and its lower bound. The bound of the first leaf is ignored. */
interface Leaf extends StoredKey {
  /** Two words for each entry: its abbreviation and its number. */
  readonly words: Int32Array;
  count: number;
  prefixLength: number;
  /** True if a split has narrowed the range, so that the prefix may have become longer. */
  isNarrowed: boolean;
  /** The result of the last search. The next one starts there, because keys often repeat or arrive in order. */
  lastSlot: number;
}

/**
 * Returns the first keyspace of a section, which is a part of a store that is sorted by key. All
 * partitions of `records` form one section, and every other keyspace is a section of its own.
 */
export function sectionOf(keyspaceId: KeyspaceId): KeyspaceId {
  return keyspaceId < PARTITION_COUNT_MAX ? (0 as KeyspaceId) : keyspaceId;
}

/** Compares two keys in the order of a store: by section, then by key, and then by partition. */
export function isStoredBefore(keyspaceId: KeyspaceId, key: RecordKey, other: StoredKey): boolean {
  if (sectionOf(keyspaceId) !== sectionOf(other.keyspaceId)) return keyspaceId < other.keyspaceId;
  return keyspaceId < other.keyspaceId ? key <= other.key : key < other.key;
}

/**
 * Entries are addressed by positions, which start at 0 and increase with the order of the keys, but
 * are not consecutive. Any change of the index invalidates them.
 */
export class SortedIndex {
  readonly source: KeySource;
  private readonly leaves: Leaf[] = [];

  constructor(source: KeySource) {
    this.source = source;
  }

  /** Adds a key that is not in the index yet. The source must already provide it. */
  add(keyspaceId: KeyspaceId, key: RecordKey, entry: number): void {
    if (this.leaves.length === 0) this.leaves.push(createLeaf(keyspaceId, key, NO_PREFIX));
    const number = this.findLeaf(keyspaceId, key);
    const leaf = this.leaves[number]!;
    if (leaf.isNarrowed && this.prefixLengthOf(number) !== leaf.prefixLength)
      this.abbreviateAll(number);
    leaf.isNarrowed = false;
    const slot = this.findSlot(leaf, keyspaceId, key);
    const word = 2 * slot;
    leaf.words.copyWithin(word + 2, word, 2 * leaf.count);
    leaf.words[word] = abbreviate(key, leaf.prefixLength);
    leaf.words[word + 1] = entry;
    if (++leaf.count === LEAF_COUNT) this.split(number);
  }

  /** Removes a key that is in the index, and returns its entry. */
  delete(keyspaceId: KeyspaceId, key: RecordKey): number {
    const { leaves } = this;
    const number = this.findLeaf(keyspaceId, key);
    const leaf = leaves[number]!;
    const word = 2 * this.findSlot(leaf, keyspaceId, key);
    const entry = leaf.words[word + 1]!;
    leaf.words.copyWithin(word, word + 2, 2 * leaf.count--);
    if (leaves.length > 1) this.mergeIfSparse(Math.max(0, number - 1));
    else if (leaf.count === 0) this.clear();
    return entry;
  }

  clear(): void {
    this.leaves.length = 0;
  }

  /** The position after the last entry. */
  get end(): number {
    return this.leaves.length << LEAF_BITS;
  }

  /** Returns the position of the first entry that is not less than the given key. */
  seek(keyspaceId: KeyspaceId, key: RecordKey): number {
    if (this.leaves.length === 0) return 0;
    const number = this.findLeaf(keyspaceId, key);
    const leaf = this.leaves[number]!;
    const slot = this.findSlot(leaf, keyspaceId, key);
    return (number << LEAF_BITS) + (slot < leaf.count ? slot : LEAF_COUNT);
  }

  entryAt(position: number): number {
    return this.leaves[position >> LEAF_BITS]!.words[2 * (position & SLOT_MASK) + 1]!;
  }

  /** Gives the key at a position another entry number. All positions stay valid. */
  replace(position: number, entry: number): void {
    this.leaves[position >> LEAF_BITS]!.words[2 * (position & SLOT_MASK) + 1] = entry;
  }

  next(position: number): number {
    const isLast = (position & SLOT_MASK) + 1 === this.leaves[position >> LEAF_BITS]!.count;
    return (isLast ? position | SLOT_MASK : position) + 1;
  }

  /** Returns the position before one that is not 0. */
  previous(position: number): number {
    if ((position & SLOT_MASK) > 0) return position - 1;
    return position - LEAF_COUNT + this.leaves[(position >> LEAF_BITS) - 1]!.count - 1;
  }

  /** Implements `BatchReader.keyAhead`. It skips entire leaves, so it may pass more than `count` keys. */
  keyAhead(from: RecordKey, count: number): RecordKey | null {
    const { leaves } = this;
    let number = this.findLeaf(0 as KeyspaceId, from) + 1;
    for (let left = count; left > 0 && number < leaves.length; ) left -= leaves[number++]!.count;
    const leaf = leaves[number];
    return leaf !== undefined && sectionOf(leaf.keyspaceId) === 0 ? leaf.key : null;
  }

  /** Iterates over all keys in order. */
  *keys(): Generator<StoredKey, void> {
    for (let position = 0; position < this.end; position = this.next(position)) {
      const entry = this.entryAt(position);
      yield { keyspaceId: this.source.keyspaceAt(entry), key: this.source.keyAt(entry) };
    }
  }

  private findLeaf(keyspaceId: KeyspaceId, key: RecordKey): number {
    const { leaves } = this;
    let low = 1;
    for (let high = leaves.length; low < high; ) {
      const middle = (low + high) >>> 1;
      const leaf = leaves[middle]!;
      if (isStoredBefore(keyspaceId, key, leaf)) high = middle;
      else low = middle + 1;
    }
    return low - 1;
  }

  private findSlot(leaf: Leaf, keyspaceId: KeyspaceId, key: RecordKey): number {
    const { words } = leaf;
    const abbreviation = abbreviate(key, leaf.prefixLength);
    let low = 0;
    for (let high = leaf.count, guess = leaf.lastSlot, step = 0; low < high; step++) {
      const isGuess = step < GUESS_COUNT && guess >= low && guess < high;
      const middle = isGuess ? guess : (low + high) >>> 1;
      const other = words[2 * middle]!;
      const isLess =
        other === abbreviation
          ? this.isLess(words[2 * middle + 1]!, keyspaceId, key)
          : other < abbreviation;
      if (isLess) low = middle + 1;
      else high = middle;
      guess += isLess ? 1 : -1;
    }
    leaf.lastSlot = low;
    return low;
  }

  private isLess(entry: number, keyspaceId: KeyspaceId, key: RecordKey): boolean {
    const ownId = this.source.keyspaceAt(entry);
    if (sectionOf(ownId) !== sectionOf(keyspaceId)) return ownId < keyspaceId;
    return (this.source.compareKeyAt(entry, key) || ownId - keyspaceId) < 0;
  }

  private split(number: number): void {
    const { leaves, source } = this;
    const left = leaves[number]!;
    left.count = LEAF_COUNT / 2;
    const first = left.words[2 * left.count + 1]!;
    const right = createLeaf(source.keyspaceAt(first), source.keyAt(first), left.prefixLength);
    right.words.set(left.words.subarray(2 * left.count));
    right.count = left.count;
    leaves.splice(number + 1, 0, right);
    left.isNarrowed = true;
  }

  /** Merges a leaf with the next one if either is empty, or if together they are at most half full. */
  private mergeIfSparse(number: number): void {
    const left = this.leaves[number]!;
    const right = this.leaves[number + 1]!;
    if (left.count > 0 && right.count > 0 && left.count + right.count > LEAF_COUNT / 2) return;
    left.words.set(right.words.subarray(0, 2 * right.count), 2 * left.count);
    left.count += right.count;
    this.leaves.splice(number + 1, 1);
    this.abbreviateAll(number);
  }

  /** Returns the length of the prefix that all keys in a leaf's range share. */
  private prefixLengthOf(number: number): number {
    if (number === 0 || number === this.leaves.length - 1) return NO_PREFIX;
    const low = this.leaves[number]!;
    const high = this.leaves[number + 1]!;
    if (sectionOf(low.keyspaceId) !== sectionOf(high.keyspaceId)) return NO_PREFIX;
    let length = 0;
    while (length < low.key.length && low.key[length] === high.key[length]) length++;
    return length;
  }

  private abbreviateAll(number: number): void {
    const leaf = this.leaves[number]!;
    leaf.prefixLength = this.prefixLengthOf(number);
    for (let word = 0; word < 2 * leaf.count; word += 2) {
      leaf.words[word] = abbreviate(this.source.keyAt(leaf.words[word + 1]!), leaf.prefixLength);
    }
  }
}

function createLeaf(keyspaceId: KeyspaceId, key: RecordKey, prefixLength: number): Leaf {
  return {
    keyspaceId,
    key,
    words: new Int32Array(2 * LEAF_COUNT),
    count: 0,
    prefixLength,
    isNarrowed: true,
    lastSlot: 0,
  };
}

/** Returns the four bytes after a key's prefix as a signed integer that preserves their order. */
function abbreviate(key: RecordKey, prefixLength: number): number {
  if (prefixLength === NO_PREFIX) return 0;
  let bits = 0;
  let code = 0;
  for (let index = prefixLength; index < prefixLength + 4; index++) {
    // The bound of a scan may contain a character above 0xff, which follows all sequences of bytes.
    if (code <= 0xff) code = index < key.length ? key.charCodeAt(index) : 0;
    bits = (bits << 8) | Math.min(code, 0xff);
  }
  return bits ^ (1 << 31);
}

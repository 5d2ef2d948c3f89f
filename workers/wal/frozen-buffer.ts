/**
 * A frozen write buffer (an immutable memtable) that is being flushed to the tables.
 * It accepts no more puts, and tracks how far the flush has come.
 *
 * Invariant: slices are sorted by keyspace ID and key, so a flush touches each page of a table only
 * once.
 */
import { assert } from '../../lib/core/base/assert.ts';
import { LARGE_VALUE_BYTES } from '../../lib/core/base/padded-bytes.ts';
import type { KeyspaceId } from '../../lib/core/store/keyspace-id.ts';
import type { LogRecord } from './log-file.ts';
import { freeBlock } from './memory-blocks.ts';
import type { BufferedKey, WriteBuffer } from './write-buffer.ts';

/**
 * The maximum size of a batch of records that is flushed in one step, so that large records do not
 * make that step block the thread for longer.
 */
export const SLICE_BYTES_MAX = 1024 * 1024;

/**
 * The keys of a keyspace are sorted in separate parts, which are merged later. This is the minimum
 * number of keys in a part, and sorting that many takes about 0.3 ms.
 */
const PART_COUNT_MIN = 1024;

/**
 * The maximum number of sorted parts per keyspace, because merging compares each key with the head
 * of every part.
 */
const PARTS_MAX = 64;

/** The memory for the records of a slice, which all stores of a thread reuse. */
let sliceMemory: ArrayBuffer | null = null;

function allocateInSlice(offset: number, size: number): Uint8Array {
  if (offset + size > SLICE_BYTES_MAX) return new Uint8Array(size);
  sliceMemory ??= new ArrayBuffer(SLICE_BYTES_MAX);
  return new Uint8Array(sliceMemory, offset, size);
}

export class FrozenBuffer {
  readonly buffer: WriteBuffer;
  /** The number of the last commit whose records are in the buffer. */
  readonly lastNumber: number;
  /** The number of records that have been flushed. */
  writtenCount = 0;
  private readonly keyspaceIds: readonly KeyspaceId[];
  private keyspaceIndex = 0;
  private keyIndex = 0;
  /** The keys of the keyspaces that have not been flushed yet, by their index in `keyspaceIds`. */
  private readonly keys = new Map<number, KeyspaceKeys>();

  constructor(buffer: WriteBuffer, lastNumber: number) {
    this.buffer = buffer;
    this.lastNumber = lastNumber;
    this.keyspaceIds = buffer.keyspaceIds();
  }

  /**
   * Sorts one part of the keys that will be flushed next, which {@link slice} would otherwise sort
   * all at once.
   *
   * @returns `false` if those keys were already sorted
   */
  sortNext(): boolean {
    // The next batch of records to flush may extend into the following keyspace, so the keys of
    // that keyspace are sorted too.
    for (const index of [this.keyspaceIndex, this.keyspaceIndex + 1]) {
      if (index < this.keyspaceIds.length && this.keysAt(index).sortNext()) return true;
    }
    return false;
  }

  private keysAt(keyspaceIndex: number): KeyspaceKeys {
    let keys = this.keys.get(keyspaceIndex);
    if (keys === undefined) {
      keys = new KeyspaceKeys(this.buffer, this.keyspaceIds[keyspaceIndex]!);
      this.keys.set(keyspaceIndex, keys);
    }
    return keys;
  }

  /**
   * Returns the next records to flush, at least one and at most `countMax`. It does not advance the
   * position, because their transaction may still fail. The records are valid until the thread takes
   * another slice, or until they are passed to {@link advance}.
   */
  slice(countMax: number): LogRecord[] {
    const slice: LogRecord[] = [];
    let bytes = 0;
    const allocate = (size: number) => allocateInSlice(bytes, size);
    let keyIndex = this.keyIndex;
    for (let index = this.keyspaceIndex; index < this.keyspaceIds.length; index++) {
      const keyspaceId = this.keyspaceIds[index]!;
      const keys = this.keysAt(index);
      for (let next = keys.at(keyIndex); next !== undefined; next = keys.at(++keyIndex)) {
        if (slice.length >= countMax || bytes >= SLICE_BYTES_MAX) return slice;
        const record = this.buffer.recordAt(next.entry, allocate);
        slice.push({ keyspaceId, key: next.key, record });
        bytes += record.length;
      }
      keyIndex = 0;
    }
    return slice;
  }

  /** Advances the flush position past a batch of records that has been written. */
  advance(slice: readonly LogRecord[]): void {
    assert(this.writtenCount + slice.length <= this.buffer.count, 'more written than held');
    this.writtenCount += slice.length;
    for (const { keyspaceId, record } of slice) {
      if (record.length >= LARGE_VALUE_BYTES && record.buffer !== sliceMemory) freeBlock(record);
      if (keyspaceId !== this.keyspaceIds[this.keyspaceIndex]) this.nextKeyspace();
      this.keyIndex++;
    }
  }

  private nextKeyspace(): void {
    this.keys.delete(this.keyspaceIndex);
    this.keyspaceIndex++;
    this.keyIndex = 0;
  }
}

interface SortedPart {
  readonly keys: readonly BufferedKey[];
  /** The index of the first key of this part that has not been merged yet. */
  next: number;
}

/**
 * The sorted keys of one keyspace of a frozen buffer. They are sorted in parts, which are merged
 * lazily, because sorting a large keyspace at once would block the thread for many milliseconds.
 */
class KeyspaceKeys {
  private readonly buffer: WriteBuffer;
  private readonly partCount: number;
  private readonly parts: SortedPart[] = [];
  private readonly merged: BufferedKey[] = [];
  /** The buffer's next index entry that is not in a sorted part yet, or -1 if there is none. */
  private nextEntry: number;

  constructor(buffer: WriteBuffer, keyspaceId: KeyspaceId) {
    this.buffer = buffer;
    this.partCount = Math.max(PART_COUNT_MIN, Math.ceil(buffer.count / PARTS_MAX));
    this.nextEntry = buffer.lastEntryOf(keyspaceId);
  }

  /**
   * Sorts the next group of keys into a new sorted part, or returns `false` if no unsorted keys
   * remain.
   */
  sortNext(): boolean {
    if (this.nextEntry < 0) return false;
    const { keys, nextEntry } = this.buffer.keysFrom(this.nextEntry, this.partCount);
    this.parts.push({ keys: keys.sort((a, b) => (a.key < b.key ? -1 : 1)), next: 0 });
    this.nextEntry = nextEntry;
    return true;
  }

  /** Returns the key at this index in sorted order, or `undefined` after the last key. */
  at(index: number): BufferedKey | undefined {
    while (this.merged.length <= index) {
      while (this.sortNext());
      const first = this.firstPart();
      if (first === null) return undefined;
      this.merged.push(first.keys[first.next++]!);
    }
    return this.merged[index];
  }

  /** Returns the part with the smallest key that has not been merged yet. */
  private firstPart(): SortedPart | null {
    let first: SortedPart | null = null;
    for (const part of this.parts) {
      if (part.next === part.keys.length) continue;
      if (first === null || part.keys[part.next]!.key < first.keys[first.next]!.key) first = part;
    }
    return first;
  }
}

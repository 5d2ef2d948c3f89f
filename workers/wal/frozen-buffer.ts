/**
 * An object buffer on its way into the ordered tables: no more puts, and a position up to which it is written.
 *
 * Invariant: slices come in (place, key) order, so each page of a table is touched once.
 */
import type { RecordKey } from '../../lib/core/base/address.ts';
import { assert } from '../../lib/core/base/assert.ts';
import type { KeyspaceId } from '../../lib/core/store/keyspace-id.ts';
import type { LogRecord } from './log-file.ts';
import type { WriteBuffer } from './write-buffer.ts';

/** A slice ends after this many bytes: the turn that writes it takes no longer where records are long. */
export const SLICE_BYTES_MAX = 1024 * 1024;

/** Keys of a part. Sorting one takes about a third of a millisecond. */
const PART_COUNT_MIN = 1024;

/** No place has more parts, since each key is compared with the next ones of all parts. */
const PARTS_MAX = 64;

export class FrozenBuffer {
  readonly buffer: WriteBuffer;
  /** The last row of the journal whose records are in the buffer. */
  readonly lastNumber: number;
  /** Records written. */
  writtenCount = 0;
  private readonly keyspaceIds: readonly KeyspaceId[];
  private keyspaceIndex = 0;
  private keyIndex = 0;
  /** Keys of places that are not written yet, by the numbers of the places. */
  private readonly keys = new Map<number, KeyspaceKeys>();

  constructor(buffer: WriteBuffer, lastNumber: number) {
    this.buffer = buffer;
    this.lastNumber = lastNumber;
    this.keyspaceIds = buffer.keyspaceIds();
  }

  /**
   * Sorts some of the keys that the next slices need. Otherwise {@link slice} does that.
   *
   * @returns `false` if they were sorted
   */
  sortNext(): boolean {
    // A slice may end in the place after the present one.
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

  /** The next records, at least one, at most `countMax`. Does not move the position: a transaction may yet fail. */
  slice(countMax: number, bytesMax = SLICE_BYTES_MAX): LogRecord[] {
    const slice: LogRecord[] = [];
    let bytes = 0;
    let keyIndex = this.keyIndex;
    for (let index = this.keyspaceIndex; index < this.keyspaceIds.length; index++) {
      const keyspaceId = this.keyspaceIds[index]!;
      const keys = this.keysAt(index);
      for (let key = keys.at(keyIndex); key !== undefined; key = keys.at(++keyIndex)) {
        if (slice.length >= countMax || bytes >= bytesMax) return slice;
        const record = this.buffer.get(keyspaceId, key)!;
        slice.push({ keyspaceId, key, record });
        bytes += record.length;
      }
      keyIndex = 0;
    }
    return slice;
  }

  /** All records that are not written yet. */
  all(): LogRecord[] {
    return this.slice(Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY);
  }

  /** Moves the position past a slice that was written. */
  advance(slice: readonly LogRecord[]): void {
    assert(this.writtenCount + slice.length <= this.buffer.count, 'more written than held');
    this.writtenCount += slice.length;
    for (const { keyspaceId } of slice) {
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
  readonly keys: readonly RecordKey[];
  /** The keys before this one are merged. */
  next: number;
}

/**
 * The keys of one place of a full buffer, in order. They are sorted in parts, and the parts are merged
 * as far as somebody reads: sorting the keys of a large place at once stops the thread for many milliseconds.
 */
class KeyspaceKeys {
  private readonly buffer: WriteBuffer;
  private readonly partCount: number;
  private readonly parts: SortedPart[] = [];
  private readonly merged: RecordKey[] = [];
  /** The next entry of the buffer that is in no part; -1 if there is none. */
  private nextEntry: number;

  constructor(buffer: WriteBuffer, keyspaceId: KeyspaceId) {
    this.buffer = buffer;
    this.partCount = Math.max(PART_COUNT_MIN, Math.ceil(buffer.count / PARTS_MAX));
    this.nextEntry = buffer.lastEntryOf(keyspaceId);
  }

  /** Sorts another part. @returns `false` if all were sorted */
  sortNext(): boolean {
    if (this.nextEntry < 0) return false;
    const { keys, nextEntry } = this.buffer.keysFrom(this.nextEntry, this.partCount);
    this.parts.push({ keys: keys.sort(), next: 0 });
    this.nextEntry = nextEntry;
    return true;
  }

  /** The key with this number, from 0; `undefined` after the last one. */
  at(index: number): RecordKey | undefined {
    while (this.merged.length <= index) {
      while (this.sortNext());
      const first = this.firstPart();
      if (first === null) return undefined;
      this.merged.push(first.keys[first.next++]!);
    }
    return this.merged[index];
  }

  /** The part with the least key that is not merged. */
  private firstPart(): SortedPart | null {
    let first: SortedPart | null = null;
    for (const part of this.parts) {
      if (part.next === part.keys.length) continue;
      if (first === null || part.keys[part.next]! < first.keys[first.next]!) first = part;
    }
    return first;
  }
}

/**
 * An in-memory index of key ranges in which this node has no values, so that scans can skip
 * long sequences of tombstones. For example, a queue is scanned from its start for each job, and
 * every key before the first job has been deleted.
 *
 * A scan records the range before the first value that it finds (`page-reader.ts`). Later deletes
 * extend the range, so that later scans do not have to.
 *
 * Invariants:
 * 1. No key in a range has a value in this node's store. Writing a value splits the range at that
 *    key. Deletes and garbage collection do not invalidate a range. An expired value counts as a
 *    value, because the reader's clock may differ from the node's, and either may be set back.
 * 2. The ranges of a partition are sorted and do not overlap.
 * 3. Another node may have a value for a key in one of these ranges, so a page that skips a range
 *    reports that.
 */
import {
  END_KEY,
  isBefore,
  type KeyOrder,
  keyAfter,
  type PartitionId,
  type RecordKey,
} from '../../lib/core/base/address.ts';
import { firstIndexOf } from '../../lib/core/base/search.ts';
import { hasNoValue } from '../../lib/core/clock/item-tag.ts';
import { type BatchReader, CORRUPT, type StoreScan } from '../../lib/core/store/partition-store.ts';

type ScanRange = Omit<StoreScan, 'countMax'>;

/** A range of keys without values, from `from` (inclusive) to `to` (exclusive). */
interface DeletedRange {
  readonly from: RecordKey;
  readonly to: RecordKey;
  /** The number of tombstones that were read when the range was found. */
  readonly readCount: number;
  /** The number of keys after the range that were deleted since it was recorded. */
  deletedCount: number;
}

/**
 * The maximum number of ranges. Beyond it, all are discarded, and later scans rebuild those that
 * they need.
 */
const RANGE_COUNT_MAX = 4096;

/**
 * When a scan skips a run of tombstones, it still returns this many from the end of the run. In
 * scan order, these are the last keys before the first live value. Replicas are most likely to
 * differ on these keys, because a delete reaches the slowest replica a few milliseconds late.
 */
export const KEPT_COUNT = 16;

/**
 * A deleted range is extended once this many keys beyond its end have been deleted. Extending more
 * often is costly: with a limit of 16, it took 20% of the nodes' time in a queue workload.
 */
const DELETED_COUNT_MAX = 96;

/**
 * A write into a deleted range splits the range in two. The part with the higher keys is kept only
 * if the range had at least this many tombstones. Otherwise, each item that is appended to an empty
 * list would leave a range behind.
 */
const REST_COUNT_MIN = 64;

/** The maximum number of tombstones that one call skips. They are read in growing slices. */
const SKIP_COUNT_MAX = 4096;
const SLICE_COUNT_MIN = 32;
const SLICE_COUNT_MAX = 256;
/** The maximum number of rows, of any partition, that a write passes to extend a range. */
const PASSED_COUNT_MAX = 16_384;

export class DeletedRanges {
  private readonly store: Pick<BatchReader, 'scanOutlines' | 'keyAhead'>;
  private readonly partitions = new Map<PartitionId, DeletedRange[]>();
  private rangeCount = 0;

  constructor(store: Pick<BatchReader, 'scanOutlines' | 'keyAhead'>) {
    this.store = store;
  }

  /**
   * Returns the position at which a scan can continue: the far end of the deleted range that
   * contains `position`, or else `position` itself.
   */
  skip(partition: PartitionId, position: RecordKey, order: KeyOrder): RecordKey {
    const ranges = this.partitions.get(partition);
    if (ranges === undefined) return position;
    const index =
      order === 'ascending' ? indexAfter(ranges, position) - 1 : indexOfEnd(ranges, position);
    const range = ranges[index];
    if (range === undefined) return position;
    if (order === 'ascending') return position < range.to ? range.to : position;
    return range.from < position ? range.from : position;
  }

  /** Works like {@link skip}, but returns the nearest position among several partitions. */
  skipAll(partitions: readonly PartitionId[], position: RecordKey, order: KeyOrder): RecordKey {
    let nearest: RecordKey | null = null;
    for (const partition of partitions) {
      const end = this.skip(partition, position, order);
      if (end === position) return position;
      if (nearest === null || isBefore(end, nearest, order)) nearest = end;
    }
    return nearest ?? position;
  }

  /**
   * Skips the tombstones at the start of `wanted`. Stops at the first value or at a known deleted
   * range.
   * @param keptCount How many tombstones at the end of the run are left for the scan to return.
   * @returns the position at which a scan can continue, and the number of skipped tombstones
   */
  readPastDeleted(wanted: ScanRange, keptCount: number): { position: RecordKey; count: number } {
    const { partitions, order } = wanted;
    const start = startOf(wanted);
    const keys: RecordKey[] = [];
    for (let next = start; keys.length < SKIP_COUNT_MAX; ) {
      const countMax = Math.max(SLICE_COUNT_MIN, Math.min(SLICE_COUNT_MAX, keys.length));
      const fullCount = keys.length + countMax;
      const slice = { ...beginningAt(wanted, next), countMax };
      for (const { key, record } of this.store.scanOutlines(slice)) {
        if (record === CORRUPT || !hasNoValue(key, record, 0)) break;
        keys.push(key);
      }
      if (keys.length < fullCount) break;
      next = positionAfter(keys.at(-1)!, order);
      const position = this.skipAll(partitions, next, order);
      if (position !== next) return { position, count: keys.length };
    }
    const count = Math.max(0, keys.length - keptCount);
    return { position: count === 0 ? start : positionAfter(keys[count - 1]!, order), count };
  }

  /**
   * Records that the node has no value from `from` to `to`, and merges this range with those that
   * it touches.
   */
  add(partition: PartitionId, from: RecordKey, to: RecordKey, readCount: number): void {
    if (from >= to) return;
    if (this.rangeCount >= RANGE_COUNT_MAX) this.clear();
    const ranges = this.partitions.get(partition) ?? [];
    const index = indexOfEnd(ranges, from);
    const joined = ranges.slice(index, indexAfter(ranges, to));
    const first = joined[0];
    const last = joined.at(-1);
    const range = {
      from: first !== undefined && first.from < from ? first.from : from,
      to: last !== undefined && last.to > to ? last.to : to,
      readCount: joined.reduce((sum, other) => sum + other.readCount, readCount),
      deletedCount: 0,
    };
    this.replace(partition, ranges, index, joined.length, [range]);
  }

  /** Splits or extends a deleted range after a local record has changed. */
  onChange(partition: PartitionId, key: RecordKey, after: Uint8Array): void {
    const ranges = this.partitions.get(partition);
    if (ranges === undefined) return;
    const index = indexAfter(ranges, key) - 1;
    const range = ranges[index];
    if (range === undefined) return;
    const hasValue = !hasNoValue(key, after, 0);
    if (key >= range.to) {
      if (!hasValue && ++range.deletedCount >= DELETED_COUNT_MAX) this.extend(partition, range);
    } else if (hasValue) this.replace(partition, ranges, index, 1, splitAt(range, key));
  }

  private extend(partition: PartitionId, range: DeletedRange): void {
    const { from, to } = range;
    range.deletedCount = 0;
    const end = this.store.keyAhead?.(to, PASSED_COUNT_MAX) ?? END_KEY;
    const rest = { partitions: [partition], from: to, to: end, order: 'ascending' } as const;
    const { position, count } = this.readPastDeleted(rest, KEPT_COUNT);
    this.add(partition, from, position, count);
  }

  private replace(
    partition: PartitionId,
    ranges: DeletedRange[],
    index: number,
    count: number,
    by: readonly DeletedRange[],
  ): void {
    ranges.splice(index, count, ...by);
    this.rangeCount += by.length - count;
    if (ranges.length === 0) this.partitions.delete(partition);
    else this.partitions.set(partition, ranges);
  }

  private clear(): void {
    this.partitions.clear();
    this.rangeCount = 0;
  }
}

/**
 * Returns the position at which a scan continues after `key`. In descending order this is `key`
 * itself, because a page excludes its upper bound.
 */
export function positionAfter(key: RecordKey, order: KeyOrder): RecordKey {
  return order === 'ascending' ? keyAfter(key) : key;
}

/** Returns the bound at which a page starts, which is the exclusive `to` in descending order. */
export function startOf({ from, to, order }: ScanRange): RecordKey {
  return order === 'ascending' ? from : to;
}

export function beginningAt<Range extends ScanRange>(range: Range, position: RecordKey): Range {
  if (position === startOf(range)) return range;
  return range.order === 'ascending' ? { ...range, from: position } : { ...range, to: position };
}

/** Splits a deleted range at a key that now has a value. */
function splitAt(range: DeletedRange, key: RecordKey): DeletedRange[] {
  const readCount = Math.floor(range.readCount / 2);
  const before = { from: range.from, to: key, readCount, deletedCount: 0 };
  const behind = { from: keyAfter(key), to: range.to, readCount, deletedCount: 0 };
  const parts = before.from < before.to ? [before] : [];
  if (readCount >= REST_COUNT_MIN && behind.from < behind.to) parts.push(behind);
  return parts;
}

/** Returns the index of the first range that starts after `key`. */
function indexAfter(ranges: readonly DeletedRange[], key: RecordKey): number {
  return firstIndexOf(ranges, ({ from }) => from > key);
}

/** Returns the index of the first range that ends at or after `key`. */
function indexOfEnd(ranges: readonly DeletedRange[], key: RecordKey): number {
  return firstIndexOf(ranges, ({ to }) => to >= key);
}

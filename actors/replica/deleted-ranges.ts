/**
 * Remembers intervals of keys in which this node has no value of its own, so that a scan does not
 * read through all that was deleted there. A queue is read from its beginning for each job, and
 * everything before the first job has been deleted.
 *
 * A scan notes the run before the first value that it finds (`page-reader.ts`). From then on deletes make
 * the run longer, so that no later scan has to.
 *
 * Invariants:
 * 1. No key of a run has a value in this node's store. A run that gets one is cut there. Deletes and
 *    collections change nothing.
 * 2. The runs of a partition do not overlap, and are in order.
 * 3. Another node may have a value of a key that lies in a run here. So a page that leaves out a run
 *    says so.
 */
import {
  type KeyOrder,
  keyAfter,
  type PartitionId,
  type RecordKey,
} from '../../lib/core/base/address.ts';
import { firstIndexOf } from '../../lib/core/base/search.ts';
import { hasNoValue } from '../../lib/core/clock/item-tag.ts';
import type { PageRequest } from '../../lib/core/protocol/messages.ts';
import type { PartitionStore, StoredRecord } from '../../lib/core/store/contract.ts';

/** The keys from `from` to the last one before `to`. */
interface DeletedRange {
  readonly from: RecordKey;
  readonly to: RecordKey;
  /** Deleted records that were read when the run was found. */
  readonly readCount: number;
  /** Keys behind the run that were deleted since. */
  deletedCount: number;
}

/** With more runs all are forgotten. The next scans find again what they need. */
const RANGE_COUNT_MAX = 4096;

/**
 * So many of the deleted keys before a value are in no run. The last copy of a write comes some
 * milliseconds later than the others, so these are the keys of which owners differ.
 */
export const KEPT_COUNT = 16;

/** After so many deletes behind a run it is made longer. With 16 that took a fifth of the time of a queue's nodes. */
const DELETED_COUNT_MAX = 96;

/**
 * The keys behind a new value stay a run if that many deleted ones were read. If all did, each item
 * that is added to an empty list would leave a run.
 */
const REST_COUNT_MIN = 64;

/** Deleted records that are passed at once, and those that are read together. */
const SKIP_COUNT_MAX = 4096;
const SLICE_COUNT = 32;

export class DeletedRanges {
  private readonly store: Pick<PartitionStore, 'get' | 'entries'>;
  private readonly partitions = new Map<PartitionId, DeletedRange[]>();
  private rangeCount = 0;

  constructor(store: Pick<PartitionStore, 'get' | 'entries'>) {
    this.store = store;
  }

  /** Where a scan can go on that has come to `place`: there, or at the end of the run that has it. */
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

  /**
   * Reads on from the beginning of `wanted` to the first value, or to a run.
   *
   * @param keptCount So many keys before a value are not passed.
   * @returns where a scan can go on, and the number of deleted keys before that
   */
  readPastDeleted(
    wanted: Pick<PageRequest, 'partition' | 'from' | 'to' | 'order'>,
    keptCount: number,
    expiredMs: number,
  ): { position: RecordKey; count: number } {
    const { partition, from, to, order } = wanted;
    const isAscending = order === 'ascending';
    const start = isAscending ? from : to;
    const keys: RecordKey[] = [];
    const isSkipped = (key: RecordKey, record: StoredRecord) => {
      const isBeyond = isAscending ? key >= to : key < from;
      if (isBeyond || !(record instanceof Uint8Array) || !hasNoValue(key, record, expiredMs))
        return false;
      keys.push(key);
      return true;
    };
    // The store excludes the key after which it begins.
    let last = start;
    if (isAscending) {
      const first = this.store.get(partition, start);
      if (first !== null && !isSkipped(start, first)) return { position: start, count: 0 };
    }
    while (keys.length < SKIP_COUNT_MAX) {
      const entries = this.store.entries(partition, last, SLICE_COUNT, order);
      if (!entries.every(({ key, record }) => isSkipped(key, record))) break;
      if (entries.length < SLICE_COUNT) break;
      last = keys.at(-1)!;
      const next = positionAfter(last, order);
      const position = this.skip(partition, next, order);
      if (position !== next) return { position, count: keys.length };
    }
    const count = Math.max(0, keys.length - keptCount);
    return { position: count === 0 ? start : positionAfter(keys[count - 1]!, order), count };
  }

  /** Notes that the node has no value from `from` to `to`, and joins this with the runs that it touches. */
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

  /** A record of this node has changed. */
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
    const rest = { partition, from: to, to: LAST_KEY, order: 'ascending' } as const;
    const { position, count } = this.readPastDeleted(rest, KEPT_COUNT, 0);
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

/** Behind all keys. */
const LAST_KEY = '\uffff' as RecordKey;

/** Where a scan goes on that has come to `key`: a page excludes `to`. */
export function positionAfter(key: RecordKey, order: KeyOrder): RecordKey {
  return order === 'ascending' ? keyAfter(key) : key;
}

/** Cuts a run at a key that has got a value. */
function splitAt(range: DeletedRange, key: RecordKey): DeletedRange[] {
  const readCount = Math.floor(range.readCount / 2);
  const before = { from: range.from, to: key, readCount, deletedCount: 0 };
  const behind = { from: keyAfter(key), to: range.to, readCount, deletedCount: 0 };
  const parts = before.from < before.to ? [before] : [];
  if (readCount >= REST_COUNT_MIN && behind.from < behind.to) parts.push(behind);
  return parts;
}

/** The index of the first run that begins after `key`. */
function indexAfter(ranges: readonly DeletedRange[], key: RecordKey): number {
  return firstIndexOf(ranges, ({ from }) => from > key);
}

/** The index of the first run that ends at `key` or later. */
function indexOfEnd(ranges: readonly DeletedRange[], key: RecordKey): number {
  return firstIndexOf(ranges, ({ to }) => to >= key);
}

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
import { isGone } from '../../lib/core/clock/item-mark.ts';
import type { PageRequest } from '../../lib/core/protocol/messages.ts';
import type { PartitionStore, StoredRecord } from '../../lib/core/store/contract.ts';

/** The keys from `from` to the last one before `to`. */
interface Run {
  readonly from: RecordKey;
  readonly to: RecordKey;
  /** Deleted records that were read when the run was found. */
  readonly readCount: number;
  /** Keys behind the run that were deleted since. */
  deletedCount: number;
}

/** With more runs all are forgotten. The next scans find again what they need. */
const RUN_COUNT_MAX = 4096;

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
const PASSED_COUNT_MAX = 4096;
const SLICE_COUNT = 32;

export class DeletedRuns {
  private readonly store: Pick<PartitionStore, 'get' | 'entries'>;
  private readonly partitions = new Map<PartitionId, Run[]>();
  private runCount = 0;

  constructor(store: Pick<PartitionStore, 'get' | 'entries'>) {
    this.store = store;
  }

  /** Where a scan can go on that has come to `place`: there, or at the end of the run that has it. */
  pass(partition: PartitionId, place: RecordKey, order: KeyOrder): RecordKey {
    const runs = this.partitions.get(partition);
    if (runs === undefined) return place;
    const index = order === 'ascending' ? indexAfter(runs, place) - 1 : indexOfEnd(runs, place);
    const run = runs[index];
    if (run === undefined) return place;
    if (order === 'ascending') return place < run.to ? run.to : place;
    return run.from < place ? run.from : place;
  }

  /**
   * Reads on from the beginning of `wanted` to the first value, or to a run.
   *
   * @param keptCount So many keys before a value are not passed.
   * @returns where a scan can go on, and the number of deleted keys before that
   */
  readOn(
    wanted: Pick<PageRequest, 'partition' | 'from' | 'to' | 'order'>,
    keptCount: number,
    expiredMs: number,
  ): { place: RecordKey; count: number } {
    const { partition, from, to, order } = wanted;
    const isAscending = order === 'ascending';
    const start = isAscending ? from : to;
    const keys: RecordKey[] = [];
    const isPassed = (key: RecordKey, record: StoredRecord) => {
      const isBeyond = isAscending ? key >= to : key < from;
      if (isBeyond || !(record instanceof Uint8Array) || !isGone(key, record, expiredMs))
        return false;
      keys.push(key);
      return true;
    };
    // The store excludes the key after which it begins.
    let last = start;
    if (isAscending) {
      const first = this.store.get(partition, start);
      if (first !== null && !isPassed(start, first)) return { place: start, count: 0 };
    }
    while (keys.length < PASSED_COUNT_MAX) {
      const entries = this.store.entries(partition, last, SLICE_COUNT, order);
      if (!entries.every(({ key, record }) => isPassed(key, record))) break;
      if (entries.length < SLICE_COUNT) break;
      last = keys.at(-1)!;
      const next = placeAfter(last, order);
      const place = this.pass(partition, next, order);
      if (place !== next) return { place, count: keys.length };
    }
    const count = Math.max(0, keys.length - keptCount);
    return { place: count === 0 ? start : placeAfter(keys[count - 1]!, order), count };
  }

  /** Notes that the node has no value from `from` to `to`, and joins this with the runs that it touches. */
  add(partition: PartitionId, from: RecordKey, to: RecordKey, readCount: number): void {
    if (from >= to) return;
    if (this.runCount >= RUN_COUNT_MAX) this.clear();
    const runs = this.partitions.get(partition) ?? [];
    const index = indexOfEnd(runs, from);
    const joined = runs.slice(index, indexAfter(runs, to));
    const first = joined[0];
    const last = joined.at(-1);
    const run = {
      from: first !== undefined && first.from < from ? first.from : from,
      to: last !== undefined && last.to > to ? last.to : to,
      readCount: joined.reduce((sum, other) => sum + other.readCount, readCount),
      deletedCount: 0,
    };
    this.replace(partition, runs, index, joined.length, [run]);
  }

  /** A record of this node has changed. */
  onChange(partition: PartitionId, key: RecordKey, after: Uint8Array): void {
    const runs = this.partitions.get(partition);
    if (runs === undefined) return;
    const index = indexAfter(runs, key) - 1;
    const run = runs[index];
    if (run === undefined) return;
    const hasValue = !isGone(key, after, 0);
    if (key >= run.to) {
      if (!hasValue && ++run.deletedCount >= DELETED_COUNT_MAX) this.extend(partition, run);
    } else if (hasValue) this.replace(partition, runs, index, 1, partsOf(run, key));
  }

  private extend(partition: PartitionId, run: Run): void {
    const { from, to } = run;
    run.deletedCount = 0;
    const rest = { partition, from: to, to: LAST_KEY, order: 'ascending' } as const;
    const { place, count } = this.readOn(rest, KEPT_COUNT, 0);
    this.add(partition, from, place, count);
  }

  private replace(
    partition: PartitionId,
    runs: Run[],
    index: number,
    count: number,
    by: readonly Run[],
  ): void {
    runs.splice(index, count, ...by);
    this.runCount += by.length - count;
    if (runs.length === 0) this.partitions.delete(partition);
    else this.partitions.set(partition, runs);
  }

  private clear(): void {
    this.partitions.clear();
    this.runCount = 0;
  }
}

/** Behind all keys. */
const LAST_KEY = '\uffff' as RecordKey;

/** Where a scan goes on that has come to `key`: a page excludes `to`. */
export function placeAfter(key: RecordKey, order: KeyOrder): RecordKey {
  return order === 'ascending' ? keyAfter(key) : key;
}

/** Cuts a run at a key that has got a value. */
function partsOf(run: Run, key: RecordKey): Run[] {
  const readCount = Math.floor(run.readCount / 2);
  const before = { from: run.from, to: key, readCount, deletedCount: 0 };
  const behind = { from: keyAfter(key), to: run.to, readCount, deletedCount: 0 };
  const parts = before.from < before.to ? [before] : [];
  if (readCount >= REST_COUNT_MIN && behind.from < behind.to) parts.push(behind);
  return parts;
}

/** The index of the first run that begins after `key`. */
function indexAfter(runs: readonly Run[], key: RecordKey): number {
  return firstIndexOf(runs, ({ from }) => from > key);
}

/** The index of the first run that ends at `key` or later. */
function indexOfEnd(runs: readonly Run[], key: RecordKey): number {
  return firstIndexOf(runs, ({ to }) => to >= key);
}

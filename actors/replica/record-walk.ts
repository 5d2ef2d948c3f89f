/**
 * Iterates over the records of a set of partitions in key order, in bounded steps. A store orders
 * its records by key, so reading one partition passes the rows of all others. Background work
 * therefore walks all the partitions that it needs together.
 *
 * Invariants:
 * 1. A step visits every record of its partitions up to the key that it returns, and none after it.
 *    That key is the entire position, so a walk can resume after any write or a restart.
 * 2. A step passes a bounded number of rows, even if few of them are in its partitions.
 * 3. A step holds about {@link PAGE_BYTES} of values at a time, or one larger record.
 */
import {
  END_KEY,
  keyAfter,
  type PartitionId,
  type RecordKey,
} from '../../lib/core/base/address.ts';
import type { KeyInterval } from '../../lib/core/base/key-interval.ts';
import { sizeOfEntry } from '../../lib/core/store/outline.ts';
import {
  type BatchReader,
  CORRUPT,
  type PartitionEntry,
  type StoreScan,
} from '../../lib/core/store/partition-store.ts';

export type WalkSource = Pick<BatchReader, 'scanOutlines' | 'readRecords' | 'keyAhead'>;

const PAGE_BYTES = 128 * 1024;
const PAGE_COUNT_MAX = 256;
/** A step may pass this many rows for each record that it may visit, because skipping is cheaper. */
const SKIPS_PER_VISIT = 16;

export class RecordWalk {
  private readonly source: WalkSource;
  private readonly readsValues: boolean;
  /** The number of outlines in the next page. It shrinks if their values do not fit in a page. */
  private pageCount = PAGE_COUNT_MAX;

  constructor(source: WalkSource, content: 'outlines' | 'records') {
    this.source = source;
    this.readsValues = content === 'records';
  }

  /**
   * Visits the next records of an interval. The step ends after `countMax` records, when `visit`
   * returns `false`, or when it has passed many rows of other partitions. If several partitions have
   * the same key, it visits all of them before it ends. `visit` may change the record that it gets.
   *
   * @returns the key after which the next step continues, which may have no record, or `null` at the
   * end of the interval
   */
  walk(
    partitions: readonly PartitionId[],
    { after, through }: KeyInterval,
    countMax: number,
    visit: (entry: PartitionEntry) => boolean,
  ): RecordKey | null {
    if (partitions.length === 0) return null;
    let from = after === null ? ('' as RecordKey) : keyAfter(after);
    const ahead = this.source.keyAhead?.(from, SKIPS_PER_VISIT * countMax) ?? null;
    const stop = through === null || (ahead !== null && ahead < through) ? ahead : null;
    const end = stop ?? through;
    const to = end === null ? END_KEY : keyAfter(end);
    for (let leftCount = countMax; ; ) {
      const count = Math.min(leftCount, this.pageCount);
      const scan = { partitions, from, to, order: 'ascending', countMax: count + 1 } as const;
      const { entries, hasMore } = this.readPage(scan);
      let isStopped = false;
      for (let index = 0; index < entries.length; index++) {
        const entry = entries[index]!;
        if (!visit(entry)) isStopped = true;
        if (isStopped && entries[index + 1]?.key !== entry.key) return entry.key;
      }
      if (!hasMore) return stop;
      const { key } = entries.at(-1)!;
      leftCount -= entries.length;
      if (leftCount <= 0) return key;
      from = keyAfter(key);
    }
  }

  /** Reads a page that ends between two keys. The scan's last entry only shows which key follows. */
  private readPage(scan: StoreScan): { entries: PartitionEntry[]; hasMore: boolean } {
    const listed = this.source.scanOutlines(scan);
    let count = Math.min(listed.length, scan.countMax - 1);
    if (this.readsValues) count = this.fittingCount(listed, count);
    while (count < listed.length && listed[count]!.key === listed[count - 1]!.key) count++;
    const entries = listed.slice(0, count);
    if (count === scan.countMax) {
      const { key, partition } = listed.at(-1)!;
      const partitions = scan.partitions.filter((other) => other > partition);
      const rest = { partitions, from: key, to: keyAfter(key), countMax: partitions.length };
      entries.push(...this.source.scanOutlines({ ...scan, ...rest }));
    }
    const hasMore = count < listed.length || count === scan.countMax;
    return { entries: this.readsValues ? this.withValues(entries) : entries, hasMore };
  }

  /** Returns the number of records that fit in this page, and sizes the next page accordingly. */
  private fittingCount(listed: readonly PartitionEntry[], countMax: number): number {
    let [count, bytes] = [0, 0];
    for (; count < countMax && bytes < PAGE_BYTES; count++) {
      if (listed[count]!.record !== CORRUPT) bytes += sizeOfEntry(listed[count]!);
    }
    this.pageCount = bytes < PAGE_BYTES ? Math.min(PAGE_COUNT_MAX, this.pageCount + count) : count;
    return count;
  }

  private withValues(entries: readonly PartitionEntry[]): PartitionEntry[] {
    return this.source.readRecords(entries).map((record, index) => {
      const { partition, key } = entries[index]!;
      return { partition, key, record, complete: undefined };
    });
  }
}

/** Yields the outlines of some partitions. The caller may change the record that it has received. */
export function* walkOutlines(
  source: WalkSource,
  partitions: readonly PartitionId[],
  after: RecordKey | null = null,
): Generator<PartitionEntry> {
  const walk = new RecordWalk(source, 'outlines');
  do {
    const page: PartitionEntry[] = [];
    const add = (entry: PartitionEntry): boolean => page.push(entry) > 0;
    after = walk.walk(partitions, { after, through: null }, PAGE_COUNT_MAX, add);
    yield* page;
  } while (after !== null);
}

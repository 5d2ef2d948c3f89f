/**
 * Reads a partition's records in the order of their keys, one page at a time. Pages have fewer
 * records where these are large. So a walk never holds much more than a {@link PageSize} in memory,
 * if neighbouring records are of similar size.
 */
import {
  isBefore,
  type KeyOrder,
  type PartitionId,
  type RecordKey,
} from '../../lib/core/base/address.ts';
import type { KeyInterval } from '../../lib/core/base/key-interval.ts';
import type { StoreEntry } from '../../lib/core/store/contract.ts';

/** Where the records come from: the whole store, or a part of it. */
export interface RecordSource {
  /**
   * At most `countMax` records of a partition, in the given order of keys. Begins after the key
   * `after`, or with the first one if that is `null`.
   */
  entries(
    partition: PartitionId,
    after: RecordKey | null,
    countMax: number,
    order?: KeyOrder,
  ): StoreEntry[];
}

/** The intended size of a page. */
interface PageSize {
  readonly bytes: number;
  readonly countMax: number;
}

const smallPage: PageSize = { bytes: 64 * 1024, countMax: 64 };

export class RecordWalk {
  readonly source: RecordSource;
  private readonly pageSize: PageSize;
  /**
   * The number of records in the next page. It at most doubles from page to page, and shrinks at
   * once.
   */
  private pageCount = 4;

  constructor(source: RecordSource, pageSize = smallPage) {
    this.source = source;
    this.pageSize = pageSize;
  }

  /**
   * Visits the records of an interval in order, at most `countMax`, until a visit returns `false`.
   *
   * @returns the last key that was visited; `null` once there is nothing more in the interval
   */
  walk(
    partition: PartitionId,
    { after, through }: KeyInterval,
    countMax: number,
    visit: (entry: StoreEntry) => boolean,
    order: KeyOrder = 'ascending',
  ): RecordKey | null {
    let last = after;
    for (let leftCount = countMax; leftCount > 0; ) {
      const wantedCount = Math.min(leftCount, this.pageCount);
      const page = this.source.entries(partition, last, wantedCount, order);
      for (const entry of page) {
        if (through !== null && isBefore(through, entry.key, order)) return null;
        last = entry.key;
        if (!visit(entry)) return last;
      }
      if (page.length < wantedCount) return null;
      leftCount -= page.length;
      this.adapt(page);
    }
    return last;
  }

  private adapt(page: readonly StoreEntry[]): void {
    const bytes = page.reduce((sum, { record }) => sum + sizeOf(record), 0);
    const fittingCount = Math.floor((this.pageSize.bytes * page.length) / Math.max(1, bytes));
    const countMax = Math.min(this.pageSize.countMax, 2 * this.pageCount);
    this.pageCount = Math.max(1, Math.min(countMax, fittingCount));
  }
}

function sizeOf(record: StoreEntry['record']): number {
  return record instanceof Uint8Array ? record.length : 0;
}

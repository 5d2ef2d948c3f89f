/**
 * Iterates over a partition's records in key order, one page at a time. The page size adapts to the
 * size of the records, so a walk holds about one {@link PageSize} in memory as long as adjacent
 * records have similar sizes.
 */
import {
  isBefore,
  type KeyOrder,
  type PartitionId,
  type RecordKey,
} from '../../lib/core/base/address.ts';
import type { KeyInterval } from '../../lib/core/base/key-interval.ts';
import type { OutlineEntry } from '../../lib/core/store/partition-store.ts';

/** A source of records in key order, such as the store or its hint table. */
export interface RecordSource {
  /**
   * Returns at most `countMax` records of a partition in the given key order, starting after the
   * key `after`, or at the beginning if that is `null`. A source may omit the keys that follow
   * `through`.
   */
  entries(
    partition: PartitionId,
    after: RecordKey | null,
    countMax: number,
    order?: KeyOrder,
    through?: RecordKey | null,
  ): OutlineEntry[];
}

/** The target size of a page, in bytes and records. */
export interface PageSize {
  readonly bytes: number;
  readonly countMax: number;
}

const smallPage: PageSize = { bytes: 64 * 1024, countMax: 64 };
/** The page size for a source of outlines. */
export const OUTLINE_PAGE: PageSize = { bytes: 128 * 1024, countMax: 256 };

export class PartitionWalk {
  readonly source: RecordSource;
  private readonly pageSize: PageSize;
  /**
   * The number of records in the next page. It can at most double from page to page, but shrinks
   * immediately.
   */
  private pageCount = 4;

  constructor(source: RecordSource, pageSize = smallPage) {
    this.source = source;
    this.pageSize = pageSize;
  }

  /**
   * Visits at most `countMax` records of an interval in order, and stops early if `visit` returns
   * `false`.
   * @returns the last key that was visited, or `null` if the end of the interval was reached
   */
  walk(
    partition: PartitionId,
    { after, through }: KeyInterval,
    countMax: number,
    visit: (entry: OutlineEntry) => boolean,
    order: KeyOrder = 'ascending',
  ): RecordKey | null {
    let last = after;
    for (let leftCount = countMax; leftCount > 0; ) {
      const wantedCount = Math.min(leftCount, this.pageCount);
      const page = this.source.entries(partition, last, wantedCount, order, through);
      if (page.length > 0) this.adapt(page);
      for (const entry of page) {
        if (through !== null && isBefore(through, entry.key, order)) return null;
        last = entry.key;
        if (!visit(entry)) return last;
      }
      if (page.length < wantedCount) return null;
      leftCount -= page.length;
    }
    return last;
  }

  private adapt(page: readonly OutlineEntry[]): void {
    const bytes = page.reduce((sum, { record }) => sum + sizeOf(record), 0);
    const fittingCount = Math.floor((this.pageSize.bytes * page.length) / Math.max(1, bytes));
    const countMax = Math.min(this.pageSize.countMax, Math.max(this.pageCount, 2 * page.length));
    this.pageCount = Math.max(1, Math.min(countMax, fittingCount));
  }
}

function sizeOf(record: OutlineEntry['record']): number {
  return record instanceof Uint8Array ? record.length : 0;
}

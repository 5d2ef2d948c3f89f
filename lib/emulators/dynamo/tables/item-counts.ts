/**
 * The item counts and sizes of a table and its indexes, for `DescribeTable`. They are computed on
 * demand by a scan and cached until the next write, so they add no cost to writes.
 */
import { hostTime } from '../../../../workers/system/host-time.ts';
import { tryOnce } from '../../background.ts';
import { itemSize } from '../values/item-size.ts';
import { entryKeyOf, projected } from './secondary-index.ts';
import type { TableItems } from './table-items.ts';
import type { TableRecord } from './table-record.ts';

export interface Count {
  items: number;
  bytes: number;
}

/** Counts by index ID. '' stands for the table. */
export type Counts = ReadonlyMap<string, Count>;

/**
 * The maximum time that a request waits for a scan. It then gets the previous counts, or a partial
 * count.
 */
const WAIT_MS = 500;
/**
 * Counting scans the whole table, so the next scan waits for this multiple of the last one's
 * duration.
 */
const PAUSE_FACTOR = 5;

interface CountedTable {
  readonly record: TableRecord;
  readonly items: TableItems;
}

export class ItemCounts {
  private readonly table: CountedTable;
  /** The most recent counts, which `UpdateTable` also reports. */
  last: Counts = new Map();
  /** The table's write count when the last scan started, or -1 before the first scan. */
  private writeCount = -1;
  private nextMs = 0;
  private counting: Promise<void> | null = null;

  constructor(table: CountedTable) {
    this.table = table;
  }

  async read(): Promise<Counts> {
    const { items, record } = this.table;
    const isCurrent =
      items.writeCount === this.writeCount && record.indexes.every(({ id }) => this.last.has(id));
    if (!items.mayHaveItems || isCurrent) return this.last;
    this.counting ??= this.count().finally(() => {
      this.counting = null;
    });
    await Promise.race([this.counting, hostTime.sleep(WAIT_MS, true)]);
    return this.last;
  }

  private async count(): Promise<void> {
    if (this.nextMs > hostTime.wallMs) await hostTime.sleep(this.nextMs - hostTime.wallMs, true);
    const { items, record } = this.table;
    const { writeCount } = items;
    const startMs = hostTime.wallMs;
    const counts = new Map(['', ...record.indexes.map(({ id }) => id)].map((id) => [id, none()]));
    const isFirst = this.writeCount < 0;
    if (isFirst) this.last = counts;
    // The scan fails if nodes are down. The next request then starts a new one.
    await tryOnce(async () => {
      for await (const item of items.all()) {
        add(counts.get('')!, itemSize(item));
        for (const index of record.indexes) {
          if (entryKeyOf(index, record.keys, item) === null) continue;
          add(counts.get(index.id)!, itemSize(projected(index, record.keys, item)));
        }
      }
      this.last = counts;
      this.writeCount = writeCount;
    });
    this.nextMs = hostTime.wallMs + PAUSE_FACTOR * (hostTime.wallMs - startMs);
  }
}

function none(): Count {
  return { items: 0, bytes: 0 };
}

function add(count: Count, size: number): void {
  count.items++;
  count.bytes += size;
}

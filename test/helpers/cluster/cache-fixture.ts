/** The sequencer's caches and write tracker without a cluster. The test controls losses and timers. */
import { sleepOf } from '../../../lib/core/base/time.ts';
import type { Ring } from '../../../lib/core/ring/ring.ts';
import { CountCache } from '../../../lib/maps/sequencer/cache/count-cache.ts';
import type { CacheSize } from '../../../lib/maps/sequencer/cache/row-budget.ts';
import { RowCache } from '../../../lib/maps/sequencer/cache/row-cache.ts';
import type { PartitionFilter } from '../../../lib/maps/sequencer/tracking/outage-tracker.ts';
import { WriteHistory } from '../../../lib/maps/sequencer/tracking/write-history.ts';
import { WriteTracker } from '../../../lib/maps/sequencer/tracking/write-tracker.ts';

export const PARTITION_COUNT = 4;

export class CacheFixture {
  readonly client = {
    ring: { epoch: 0, partitionCount: PARTITION_COUNT } as Ring,
    collectedExpiryMs: 0,
    repairCount: 0,
    readCacheUsedBytes: 0,
  };
  /** The callbacks of the timers that are running. */
  readonly timers: (() => void)[] = [];
  readonly time = { nowMs: 0, wallMs: 1000, sleep: sleepOf((_, task) => this.timers.push(task)) };
  readonly tracker: WriteTracker;
  readonly rows: RowCache;
  readonly counts: CountCache;
  private readonly outages: PartitionFilter[] = [];

  constructor(size: CacheSize) {
    const { client, time } = this;
    const takePartitionsAtRisk = (): PartitionFilter | null => {
      const filters = this.outages.splice(0);
      return filters.length === 0 ? null : (id) => filters.some((isAtRisk) => isAtRisk(id));
    };
    const tracker = new WriteTracker({ client, outages: { takePartitionsAtRisk } });
    this.tracker = tracker;
    this.rows = new RowCache({
      ...size,
      tracker,
      history: new WriteHistory(tracker, 2 ** 24),
      time,
      client,
      isSettled: () => true,
      probe: { buggify: () => true, sometimes: () => {} },
    });
    this.counts = new CountCache({
      tracker,
      time,
      bytesMax: size.bytesMax,
      expiryOf: (key) => this.rows.expiryOf(key),
    });
    tracker.add(this.counts);
    tracker.add(this.rows);
  }

  reportOutage(isAtRisk: PartitionFilter): void {
    this.outages.push(isAtRisk);
  }
}

/**
 * Deletes the items of a table that have expired. As with the service they stay visible until then, and
 * the table's stream tells such a deletion from others.
 */
import { hostTime } from '../../../../workers/system/host-time.ts';
import { Pause } from '../../pause.ts';
import { keyOfItem } from '../tables/key-schema.ts';
import { changeItems, type TableItems } from '../tables/table-items.ts';
import type { TableRecord } from '../tables/table-record.ts';
import { attributeOf, type Item } from '../values/attribute-value.ts';

const PAUSE_MS = 1000;
/** A sweep reads the whole table, so after a long one the pause is this many times as long. */
const PAUSE_FACTOR = 20;

/** The service takes what expired before that for a mistake, and leaves it. */
const AGE_SECONDS_MAX = 5 * 365 * 24 * 3600;

interface SweptTable {
  readonly record: TableRecord;
  readonly items: TableItems;
}

export class ExpirySweep {
  private readonly table: SweptTable;
  private readonly lagMs: () => number;
  private readonly pause = new Pause();

  /**
   * Begins. {@link stop} ends it.
   *
   * @param lagMs Items stay for this long after they have expired. It may change at any time.
   */
  constructor(table: SweptTable, lagMs: () => number) {
    this.table = table;
    this.lagMs = lagMs;
    void this.work();
  }

  stop(): void {
    this.pause.stop();
  }

  private async work(): Promise<void> {
    await this.pause.wait(PAUSE_MS);
    await this.pause.repeat(() => this.sweep(), PAUSE_MS, PAUSE_FACTOR);
  }

  private async sweep(): Promise<void> {
    const { items, record } = this.table;
    for await (const item of items.all()) {
      if (this.pause.isStopped) return;
      if (!this.hasExpired(item)) continue;
      const key = keyOfItem(record.keys, item);
      // Somebody may have given it more time since it was read.
      const decide = (old: Item | undefined) =>
        old !== undefined && this.hasExpired(old) ? undefined : old;
      await changeItems([{ items, key, decide, isExpiry: true }]);
    }
  }

  private hasExpired(item: Item): boolean {
    const { expiryAttribute } = this.table.record;
    const value = expiryAttribute === null ? undefined : attributeOf(item, expiryAttribute);
    if (value === undefined || !('N' in value)) return false;
    const ageSeconds = hostTime.wallMs / 1000 - Number(value.N);
    return ageSeconds > this.lagMs() / 1000 && ageSeconds < AGE_SECONDS_MAX;
  }
}

/**
 * An open table. It owns the maps for its items and its change log, and runs its background work:
 * the TTL sweep, and waiting for index backfills.
 */

import { hostTime } from '../../../../workers/system/host-time.ts';
import { FailureStreak } from '../../../core/base/failure-streak.ts';
import { resuming } from '../../../maps/api/internal.ts';
import { sleepUnlessAborted, tryOnce } from '../../background.ts';
import { CHANGE_TTL_MS, type Change, ChangeLog } from './change-log.ts';
import { sweepExpired } from './expiry-sweep.ts';
import { mapIndexesOf } from './item-codec.ts';
import { ItemCounts } from './item-counts.ts';
import type { SecondaryIndex } from './secondary-index.ts';
import type { Sequence } from './sequence.ts';
import { type TableEnvironment, TableItems } from './table-items.ts';
import { streamsOf, type TableRecord } from './table-record.ts';

export interface TablesEnvironment extends TableEnvironment {
  /** Returns how long items remain after they expire, in milliseconds. */
  readonly expiryLagMs: () => number;
  readonly sequence: Sequence;
  /** Called when the backfill of an index is complete. */
  readonly onBackfilled: (table: TableRecord, index: Pick<SecondaryIndex, 'id'>) => Promise<void>;
}

const RETRY_MS = 200;

export class Table {
  readonly items: TableItems;
  readonly counts: ItemCounts;
  private readonly environment: TablesEnvironment;
  record: TableRecord;
  /**
   * The change log. It is kept after the stream is disabled, because it tracks the changes that are
   * still in flight.
   */
  private ownLog: ChangeLog | null = null;
  /** Stops the TTL sweep. It is `null` while TTL is disabled. */
  private sweep: AbortController | null = null;
  /** The comma-separated IDs of the global indexes that the map currently maintains. */
  private indexIds = '';
  private backfill: Promise<void> | null = null;
  private readonly closing = new AbortController();

  constructor(environment: TablesEnvironment, record: TableRecord, mayHaveItems: boolean) {
    this.environment = environment;
    this.record = record;
    this.items = new TableItems(environment, mapName(record.id, ''), mayHaveItems);
    this.counts = new ItemCounts(this);
    void this.update(record);
  }

  get log(): ChangeLog {
    const { cluster, sequence } = this.environment;
    const name = mapName(this.record.id, LOG);
    this.ownLog ??= new ChangeLog(
      resuming(cluster.map<Change>(name, { ttlMs: CHANGE_TTL_MS })),
      sequence,
    );
    return this.ownLog;
  }

  /** Applies a changed table record to the indexes, the change log and the TTL sweep. */
  async update(record: TableRecord): Promise<void> {
    if (this.closing.signal.aborted) return;
    this.record = record;
    this.sweepIf(record.expiryAttribute !== null);
    const indexes = record.indexes.filter(({ kind }) => kind === 'global');
    const ids = indexes.map(({ id }) => id).join();
    if (ids !== this.indexIds) {
      this.indexIds = ids;
      this.items.setIndexes(mapIndexesOf(indexes, record.keys));
    }
    if (indexes.some(({ isFilling }) => isFilling)) this.backfill ??= this.awaitBackfill();
    if (record.stream === null) this.items.stopLog();
    else await this.items.startLog(this.log);
  }

  /** Stops the table's background work. */
  async close(): Promise<void> {
    this.closing.abort();
    this.sweepIf(false);
    await this.backfill;
  }

  /** Waits for the backfill of each new index, and reports its completion. */
  private async awaitBackfill(): Promise<void> {
    const { signal } = this.closing;
    const next = () => this.record.indexes.find(({ isFilling }) => isFilling);
    const failures = new FailureStreak(
      hostTime,
      `Backfilling an index of the table ${this.record.name}`,
    );
    for (let index = next(); index !== undefined && !signal.aborted; index = next()) {
      const { id } = index;
      const isOpen = await tryOnce(async () => {
        // An index query with limit 0 returns nothing, but waits until the index is built.
        for await (const _ of this.items.byIndex({ index: id, limit: 0 }));
        await this.environment.onBackfilled(this.record, { id });
      }, failures);
      if (!isOpen) break;
      // If the index is still backfilling, nodes may be down, so the next attempt is delayed.
      if (next()?.id === id) await sleepUnlessAborted(RETRY_MS, signal);
    }
    // There must be no `await` between the last check of the indexes and this line, or a new index
    // could be missed.
    this.backfill = null;
  }

  private sweepIf(hasExpiry: boolean): void {
    if (hasExpiry === (this.sweep !== null)) return;
    this.sweep?.abort();
    this.sweep = hasExpiry ? new AbortController() : null;
    if (this.sweep) void sweepExpired(this, this.environment.expiryLagMs, this.sweep.signal);
  }
}

export const LOG = 'log';

/** Returns the name of the map that holds a table's items (part '') or its change log. */
export function mapName(id: string, part: string): string {
  return `dynamodb ${id} ${part}`.trimEnd();
}

/**
 * Returns the stored parts of a table: its items (''), its change log if a stream is readable, and
 * its global indexes.
 */
export function partsOf(record: TableRecord): string[] {
  const indexes = record.indexes.filter(({ kind }) => kind === 'global').map(({ id }) => id);
  return ['', ...(streamsOf(record).length > 0 ? [LOG] : []), ...indexes];
}

/** A table that is in use: its items and its changes, each in a map of the cluster. */

import { attempt, pause } from '../../background.ts';
import { CHANGE_TTL_MS, type Change, ChangeLog, type Sequence } from '../changes/change-log.ts';
import { sweepExpired } from '../changes/expiry-sweep.ts';
import { mapIndexesOf } from './item-codec.ts';
import { ItemCounts } from './item-counts.ts';
import type { SecondaryIndex } from './secondary-index.ts';
import { type TableEnvironment, TableItems } from './table-items.ts';
import { streamsOf, type TableRecord } from './table-record.ts';

export interface TablesEnvironment extends TableEnvironment {
  /** Milliseconds that items stay after they have expired. */
  readonly expiryLagMs: () => number;
  readonly sequence: Sequence;
  /** Called when an index has entries for all items. */
  readonly onBackfilled: (table: TableRecord, index: Pick<SecondaryIndex, 'id'>) => Promise<void>;
}

const RETRY_MS = 200;

export class Table {
  readonly items: TableItems;
  readonly counts: ItemCounts;
  private readonly environment: TablesEnvironment;
  record: TableRecord;
  /** The log stays when nothing is written to it any more, because it knows which changes are under way. */
  private ownLog: ChangeLog | null = null;
  /** Ends the deletion of expired items. */
  private sweep: AbortController | null = null;
  /** The ids of the indexes that the items have. */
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
    this.ownLog ??= new ChangeLog(cluster.map<Change>(name, { ttlMs: CHANGE_TTL_MS }), sequence);
    return this.ownLog;
  }

  /** Follows a change of the settings. */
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

  /** Ends what goes on in the background. */
  async close(): Promise<void> {
    this.closing.abort();
    this.sweepIf(false);
    await this.backfill;
  }

  /** Tells when indexes that were added have entries for all items. */
  private async awaitBackfill(): Promise<void> {
    const { signal } = this.closing;
    const next = () => this.record.indexes.find(({ isFilling }) => isFilling);
    for (let index = next(); index !== undefined && !signal.aborted; index = next()) {
      const { id } = index;
      const isOpen = await attempt(async () => {
        // It lists nothing, but waits for the entries.
        for await (const _ of this.items.byIndex({ index: id, limit: 0 }));
        await this.environment.onBackfilled(this.record, { id });
      });
      if (!isOpen) break;
      // Nodes may be down.
      if (next()?.id === id) await pause(RETRY_MS, signal);
    }
    // This follows the last look at the indexes at once. Otherwise a further one could be missed.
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

/** The name of the map that has the items of a table, or its log. */
export function mapName(id: string, part: string): string {
  return `dynamodb ${id} ${part}`.trimEnd();
}

/** The items, the log if a stream can still be read, and the global indexes. */
export function partsOf(record: TableRecord): string[] {
  const indexes = record.indexes.filter(({ kind }) => kind === 'global').map(({ id }) => id);
  return ['', ...(streamsOf(record).length > 0 ? [LOG] : []), ...indexes];
}

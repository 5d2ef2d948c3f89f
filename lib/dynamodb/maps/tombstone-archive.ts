/**
 * Moves the tombstones of a job queue's maps out of the partitions that scans read.
 *
 * A tombstone has two purposes: it fails the condition of a write that arrives late or twice, and
 * it tells a writer whose response was lost whether its write was applied. An archived tombstone
 * serves both from a separate partition key. In exchange, every write that depends on the absence
 * of an item needs a transaction with a *guard*: a condition on the item's archived tombstone.
 * Other maps do not pay that price, and keep their tombstones in place.
 *
 * Invariants:
 * 1. A tombstone is removed from its partition only after it is in the archive.
 * 2. An archived tombstone is replaced only by a later one. A guard that has failed therefore never
 *    holds again while a request can still be in flight.
 * 3. A tombstone is archived only if its item was created with a guard, and only after all writers
 *    have learned that the map needs guards.
 * 4. A new item inherits the list of writers from its archived tombstone.
 */
import { hostTime } from '../../../workers/system/host-time.ts';
import { splitRecordKey } from '../../core/base/address.ts';
import { inParallel } from '../../core/base/parallel.ts';
import { asDefinite } from '../../core/errors.ts';
import type { ItemLocation } from '../../maps/contract/format/item.ts';
import { type MapCatalog, type MapRecord, NO_MAP } from './map-catalog.ts';
import { archivedAt, NO_RECORD, type TableRecord } from './table-format.ts';
import {
  type FoundRecord,
  RECORD_COUNT_MAX,
  type RecordWrite,
  type TableRecords,
} from './table-records.ts';
import type { Call } from './table-requests.ts';

const DELETED = { value: null, expiresMs: 0 } as const;

/** The number of tombstones that are restored concurrently. */
const RESTORE_COUNT_MAX = 16;

/**
 * Returns true if a map's tombstones may be archived now, because all writers have learned that
 * they must check the archive.
 */
export function mayArchive({ archivesFromMs }: MapRecord): boolean {
  return archivesFromMs !== undefined && archivesFromMs <= hostTime.wallMs;
}

export class TombstoneArchive {
  private readonly records: TableRecords;
  private readonly catalog: MapCatalog;

  constructor(records: TableRecords, catalog: MapCatalog) {
    this.records = records;
    this.catalog = catalog;
  }

  /**
   * Adds a guard, which is a condition on an item's archived tombstone, for each absent item that
   * needs one.
   *
   * @param maps The map of each write, or `undefined` if the write is not to an item of a map.
   * @returns the writes and checks to send, or `null` if the caller must read the items again
   */
  async guard<Write extends RecordWrite>(
    writes: readonly Write[],
    checks: readonly FoundRecord[],
    maps: readonly (MapRecord | undefined)[],
    call: Call,
  ): Promise<{ writes: readonly Write[]; checks: readonly FoundRecord[] } | null> {
    const { records } = this;
    if (!records.hasTransactions) return { writes, checks };
    const absent: FoundRecord[] = writes.filter(
      ({ before }, at) => before.etag === 0 && maps[at]?.archivesFromMs !== undefined,
    );
    for (const check of checks) {
      if (check.before.etag !== 0) continue;
      const map = await this.mapOf(check.location, call);
      // The archive must also be checked if the map has no catalog record yet. Such a map could
      // become a job queue at any moment, and start archiving tombstones immediately.
      if (map === NO_MAP || map.archivesFromMs !== undefined) absent.push(check);
    }
    if (absent.length === 0) return { writes, checks };
    const locations = absent.map(({ location }) => archivedAt(location));
    const found = await records.getMany(locations, () => call);
    const guards = new Map(
      absent.map((item, at) => [item, { location: locations[at]!, before: found[at]! }]),
    );
    const excess = writes.length + checks.length + guards.size - RECORD_COUNT_MAX;
    if (excess > 0) {
      await inParallel([...guards].slice(0, excess), RESTORE_COUNT_MAX, ([item, guard]) =>
        this.restore(item.location, guard, call),
      );
      return null;
    }
    const guarded = writes.map((write) => {
      const { record } = write;
      const archived = guards.get(write)?.before;
      if (archived === undefined) return write;
      return {
        ...write,
        record: { ...records.next(archived, record, record.etag), isGuarded: true },
      };
    });
    return { writes: guarded, checks: [...checks, ...guards.values()] };
  }

  /**
   * Writes a tombstone back to the location of an absent item. It is used if a transaction is too
   * large to also check the item's archived tombstone.
   */
  private async restore(location: ItemLocation, guard: FoundRecord, call: Call): Promise<void> {
    const { records } = this;
    const record = { ...records.next(guard.before, DELETED), isGuarded: true };
    const writes = [{ location, before: NO_RECORD, record }];
    await records
      .transact({ writes, checks: [guard], added: [], removed: [] }, call)
      .catch((error: unknown) => {
        // The error is reported as definite, because the item is absent whether or not the
        // tombstone was written.
        throw asDefinite(error);
      });
  }

  /** Returns the record of an item's map, from the cache if it is recent. */
  async mapOf({ recordKey }: ItemLocation, call: Call): Promise<MapRecord> {
    const { name } = splitRecordKey(recordKey);
    return (this.catalog.recent(name) ?? (await this.catalog.read(name, call))).map;
  }

  /** Archives a tombstone or an expired item, unless the item has been written since. */
  async move(location: ItemLocation, ended: TableRecord, call: Call): Promise<void> {
    const { records } = this;
    const record = { ...DELETED, etag: ended.etag, writers: ended.writers };
    const write = { location: archivedAt(location), record };
    let archived = await records.put({ ...write, before: NO_RECORD }, call);
    while (archived !== null) {
      // The archive already has a tombstone for this item, which may be replaced only if it is
      // older than `ended`. That is certain only while `ended` is still stored in the item's
      // partition.
      if ((await records.get(location, call)).etag !== ended.etag) return;
      archived = await records.put({ ...write, before: archived }, call);
    }
    await records.delete({ location, before: ended }, call);
  }
}

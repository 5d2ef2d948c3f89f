/**
 * Maintains secondary index entries in a table. Entries are normally written in the same
 * transaction as their item. If the server has no transactions, or the entries do not fit into one,
 * they are written *separately*: new entries before the item, and deletes of old entries after it.
 *
 * Any process may change an item concurrently. These rules ensure that no entry goes missing:
 *
 * 1. A writer reads the item, gives each entry that it adds a new etag, and then writes the item on
 *    the condition that the item is unchanged.
 * 2. A writer deletes an entry only on the condition that it still has the etag from before the
 *    item was written. Any other writer that set that etag has read an earlier version of the item,
 *    so its item write fails.
 * 3. A query deletes a stale entry only if it is older than any write that can be in flight. This
 *    also applies to entries that were written in a transaction, because a plain read can see the
 *    entry before its item.
 */
import { hostTime } from '../../../workers/system/host-time.ts';
import { type RecordKey, splitRecordKey } from '../../core/base/address.ts';
import { NO_BYTES } from '../../core/base/bytes.ts';
import { asDefinite } from '../../core/errors.ts';
import type { Ring } from '../../core/ring/ring.ts';
import { entryLocations } from '../../maps/contract/format/entry-keys.ts';
import {
  failuresOfWrite,
  findFailures,
  type IndexProbe,
  missingCodecError,
} from '../../maps/contract/format/index-failure.ts';
import type { ItemLocation } from '../../maps/contract/format/item.ts';
import {
  type FailedIndex,
  indexesExcept,
  type MapIndex,
  withFailures,
} from '../../maps/contract/format/map-index.ts';
import type { Indexer } from '../../maps/contract/format/value-indexer.ts';
import { type ClaimRecords, uniqueValuesOf } from './claim-records.ts';
import type { MapCatalog } from './map-catalog.ts';
import { checkFits, fits, REQUEST_MS_MAX, type TableRecord } from './table-format.ts';
import type { FoundRecord, RecordWrite, TableRecords, Transaction } from './table-records.ts';
import type { Call } from './table-requests.ts';

type EntryLocations = Map<RecordKey, ItemLocation>;

/** The index entries that a set of item writes adds and removes. */
export type EntryChanges = Pick<Transaction, 'added' | 'removed'>;

export const NO_ENTRIES: EntryChanges = Object.freeze({ added: [], removed: [] });

export class IndexEntries {
  private readonly records: TableRecords;
  private readonly catalog: MapCatalog;
  private readonly claims: ClaimRecords;
  private readonly ring: Ring;

  constructor(records: TableRecords, catalog: MapCatalog, claims: ClaimRecords, ring: Ring) {
    this.claims = claims;
    this.catalog = catalog;
    this.records = records;
    this.ring = ring;
  }

  /**
   * Computes the index entries that a write adds and removes. An index that cannot store the value
   * either rejects the write or fails (see `index-failure.ts`).
   *
   * @param orphanedEntries Entries that failed attempts of this write have added outside of a
   * transaction.
   * @throws {RingletError} RINGLET_VALUE_TYPE, RINGLET_VALUE_UNREADABLE, RINGLET_KEY_TOO_LARGE
   */
  async changesOf(
    write: RecordWrite,
    indexes: readonly MapIndex[],
    indexer: Indexer,
    orphanedEntries: readonly ItemLocation[],
    call: Call,
  ): Promise<EntryChanges> {
    const { location, before, record } = write;
    let next: EntryLocations;
    try {
      next = await this.entryLocationsOf(location, record.value, indexes, indexer);
      for (const entryLocation of next.values()) checkFits(entryLocation);
    } catch (error) {
      const failed = await this.failuresOf(write, indexes, indexer, call);
      if (failed.length === 0) throw error;
      await this.fail(location, failed, call);
      return this.changesOf(write, indexesExcept(indexes, failed), indexer, orphanedEntries, call);
    }
    const old = await this.oldEntryLocationsOf(location, before, indexes, indexer);
    const isLonger = record.expiresMs > before.expiresMs;
    const writtenMs = Math.ceil(hostTime.wallMs);
    const entry = {
      ...record,
      value: NO_BYTES,
      writers: NO_BYTES,
      replacesExpired: false,
      isGuarded: false,
      writtenMs,
    };
    const added = [...next.values()].filter(({ recordKey }) => isLonger || !old.has(recordKey));
    for (const entryLocation of orphanedEntries) old.set(entryLocation.recordKey, entryLocation);
    return {
      added: added.map((entryLocation) => ({ location: entryLocation, record: entry })),
      removed: [...old.values()].filter(
        (entryLocation) => !next.has(entryLocation.recordKey) && fits(entryLocation),
      ),
    };
  }

  private failuresOf(
    { location, before, record }: RecordWrite,
    indexes: readonly MapIndex[],
    indexer: Indexer,
    call: Call,
  ): Promise<FailedIndex[]> {
    const old = before.expiresMs > hostTime.wallMs ? before.value : null;
    return failuresOfWrite({
      item: location.recordKey,
      indexes,
      probe: this.probeOf(location, record.value!, indexer),
      probeOld: old && this.probeOf(location, old, indexer),
      isEnforced: async ({ id }) => {
        // Another process may have completed, failed or removed the index since it was cached.
        const { map } = await this.catalog.read(splitRecordKey(location.recordKey).name, call);
        return map.indexes.some((index) => index.id === id && index.isWhole);
      },
    });
  }

  private probeOf({ recordKey }: ItemLocation, value: Uint8Array, indexer: Indexer): IndexProbe {
    return async (index) => {
      // A writer that lacks the codec cannot judge the value, so it must not fail the index.
      const entries = (await indexer(value, [index])) ?? [[]];
      for (const entry of entryLocations(this.ring, recordKey, [index], entries).values())
        checkFits(entry);
    };
  }

  private async fail(
    { recordKey }: ItemLocation,
    failed: readonly FailedIndex[],
    call: Call,
  ): Promise<void> {
    const { name } = splitRecordKey(recordKey);
    try {
      await this.catalog.change(name, call, (map) => withFailures(map, failed));
    } catch (error) {
      throw asDefinite(error);
    }
  }

  private async entryLocationsOf(
    { recordKey }: ItemLocation,
    value: Uint8Array | null,
    indexes: readonly MapIndex[],
    indexer: Indexer,
  ): Promise<EntryLocations> {
    if (value === null || indexes.length === 0) return new Map();
    const entries = await indexer(value, indexes);
    if (entries === null) {
      // The writer's codec cannot compute the index entries. A cluster would accept the value and
      // backfill the indexes again. In a table, other processes would keep treating the indexes as
      // complete, so the write is rejected.
      throw missingCodecError(splitRecordKey(recordKey).name, indexes[0]!);
    }
    return entryLocations(this.ring, recordKey, indexes, entries);
  }

  /**
   * Returns the entry locations of a stored item. An item that predates an index may have a value
   * that cannot be indexed, and then has no entries.
   */
  private oldEntryLocationsOf(
    location: ItemLocation,
    { value }: TableRecord,
    indexes: readonly MapIndex[],
    indexer: Indexer,
  ): Promise<EntryLocations> {
    return this.entryLocationsOf(location, value, indexes, indexer).catch(() => new Map());
  }

  /**
   * Writes new index entries outside of a transaction. The caller must write their items next.
   *
   * @returns A function that deletes the obsolete entries once the items are written. It never
   * fails.
   * @throws {RingletError} Always definite.
   */
  async addSeparately(
    { added, removed }: EntryChanges,
    call: Call,
  ): Promise<() => Promise<unknown>> {
    const { records } = this;
    const locations = [...added.map(({ location }) => location), ...removed];
    try {
      const found = await records.getMany(locations, () => call);
      const all = locations.map((location, at) => ({ location, before: found[at]! }));
      await Promise.all(added.map(({ record }, at) => this.put(all[at]!, record.expiresMs, call)));
      const left = all.slice(added.length).filter(({ before }) => before.etag !== 0);
      return () => Promise.allSettled(left.map((entry) => records.delete(entry, call)));
    } catch (error) {
      throw asDefinite(error);
    }
  }

  /**
   * Writes an index entry with a new etag. It never shortens the entry's expiry, because this
   * writer may have read an outdated item.
   */
  private async put(
    { location, before }: FoundRecord,
    expiresMs: number,
    call: Call,
  ): Promise<void> {
    const { records } = this;
    for (let found: TableRecord | null = before; found !== null; ) {
      const record = {
        etag: records.newEtag(),
        value: NO_BYTES,
        expiresMs: Math.max(expiresMs, found.expiresMs),
        writers: NO_BYTES,
        writtenMs: Math.ceil(hostTime.wallMs),
      };
      found = await records.put({ location, before: found, record }, call);
    }
  }

  /**
   * Backfills the entries and claims of one item in the given indexes, and fails those that cannot store it.
   *
   * @returns The IDs of the unique indexes in which another item may have one of its values.
   */
  async fill(
    location: ItemLocation,
    indexes: readonly MapIndex[],
    indexer: Indexer,
    call: Call,
  ): Promise<number[]> {
    const record = await this.records.get(location, call);
    if (record.value === null) return [];
    const added: EntryChanges['added'][number][] = [];
    const collect = async (some: readonly MapIndex[]): Promise<void> => {
      const locations = await this.entryLocationsOf(location, record.value, some, indexer);
      for (const entry of locations.values()) checkFits(entry);
      for (const entry of locations.values()) added.push({ location: entry, record });
    };
    // The value is decoded for each index separately only to find those that cannot store it.
    const failed = await collect(indexes).then(
      () => [],
      () => findFailures(location.recordKey, indexes, (index) => collect([index])),
    );
    // An expired item gets its entries too, because this process's clock may be ahead. It must not
    // fail an index, however, since the application can neither see nor delete it.
    if (failed.length > 0 && record.expiresMs > hostTime.wallMs)
      await this.fail(location, failed, call);
    await this.addSeparately({ added, removed: [] }, call);
    const stored = indexesExcept(indexes, failed);
    const values = await uniqueValuesOf(location.recordKey, record.value, stored, indexer);
    const areSole = await Promise.all(
      values.map((claim) => this.claims.register(claim, record.expiresMs, call)),
    );
    return values.filter((_, at) => !areSole[at]).map(({ index }) => index.id);
  }

  /** Deletes an index entry if it is stale, unless a write in flight could still make it valid. */
  async check(
    location: ItemLocation,
    entry: ItemLocation,
    indexes: readonly MapIndex[],
    indexer: Indexer,
    call: Call,
  ): Promise<void> {
    const before = await this.records.get(entry, call);
    const { etag, writtenMs = 0 } = before;
    if (etag === 0 || hostTime.wallMs < writtenMs + REQUEST_MS_MAX) return;
    // The item is read in isolation from transactions, because the entry may belong to one that is
    // still in flight. Earlier releases stored no write time in such entries, so the age check
    // above does not rule that out.
    const [item] = await this.records.getIsolated([location], call);
    const locations = await this.entryLocationsOf(location, item!.value, indexes, indexer);
    if (!locations.has(entry.recordKey))
      await this.records.delete({ location: entry, before }, call);
  }
}

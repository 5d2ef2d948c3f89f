/**
 * Declares, backfills and removes the secondary indexes of maps in a table.
 *
 * Processes cache the catalog, so they learn of a new index with a delay. A backfill therefore
 * waits for two cache leases: after the first, all writers know the index, and the second lets
 * writes in flight finish. A writer whose response arrives even later checks for new indexes itself
 * (see `TableItems.catchUp`).
 */

import type { RequestSettings } from '../../client/client.ts';
import { splitRecordKey } from '../../core/base/address.ts';
import { isTransient } from '../../core/base/transient.ts';
import type { ItemLocation } from '../../maps/contract/format/item.ts';
import { signatureOf } from '../../maps/contract/format/key-type.ts';
import {
  indexesNamed,
  listIndexes,
  pendingIds,
  pendingUniqueIndexes,
  replacedIds,
  withCompleteIndexes,
  withFailures,
  withIndexes,
  withoutDropped,
  withoutIndex,
  withRebuiltIndex,
} from '../../maps/contract/format/map-index.ts';
import type { IndexAccess } from '../../maps/contract/store/index-access.ts';
import type { KeyTypeGuard } from '../../maps/contract/store/key-type-guard.ts';
import type { ClaimRecords } from './claim-records.ts';
import type { IndexEntries } from './index-entries.ts';
import { type MapCatalog, type MapRecord, NO_MAP, withKeyType } from './map-catalog.ts';
import { type Call, callOf, type TableRequests } from './table-requests.ts';
import type { UniqueWrites } from './unique-writes.ts';

/**
 * The maximum number of attempts to backfill one item. A failed backfill restarts from the
 * beginning, so without retries it might never finish on a busy table.
 */
const FILL_ATTEMPT_COUNT_MAX = 12;

interface TableIndexesOptions {
  readonly requests: TableRequests;
  readonly catalog: MapCatalog;
  readonly entries: IndexEntries;
  readonly claims: ClaimRecords;
  readonly uniqueWrites: UniqueWrites;
  readonly keyTypes: KeyTypeGuard<Call>;
}

export function openTableIndexes(options: TableIndexesOptions): IndexAccess {
  const { requests, catalog, entries, claims, uniqueWrites, keyTypes } = options;
  const change = async (
    name: string,
    settings: RequestSettings,
    next: (map: MapRecord) => MapRecord,
  ) => (await catalog.change(name, callOf('map', settings), next)).map;
  const indexesOf = async ({ recordKey }: ItemLocation, settings: RequestSettings) => {
    const { name } = splitRecordKey(recordKey);
    const { map } = catalog.recent(name) ?? (await catalog.read(name, callOf('map', settings)));
    return map.indexes;
  };
  const awaitWriters = (settings: RequestSettings) =>
    requests.sleep(2 * catalog.leaseMs, callOf('map', settings));
  return {
    async define(name, wanted, settings, asked) {
      const { indexes = [] } = catalog.recent(name)?.map ?? {};
      const isKnown = indexes.some((index) => index.name === asked && index.isWhole);
      if (isKnown && wanted.length === 0) return indexes;
      if (wanted.length === 0 && settings.constraints)
        await catalog.restoreConstraints(settings.constraints, callOf('map', settings));
      const defined = await change(name, settings, (map) => {
        const next = withIndexes(map, wanted);
        const ids = next.indexes.map(({ id }) => id);
        return map === NO_MAP && next !== map ? withCompleteIndexes(next, ids) : next;
      });
      return listIndexes(defined);
    },
    async drop(name, index, settings) {
      if (index === null) keyTypes.onDrop(name);
      const map = await change(name, settings, (found) =>
        withoutIndex(index === null ? withKeyType(found, null) : found, index),
      );
      const dropped = indexesNamed(map.dropped, index);
      catalog.removals.add(name, index, dropped);
      if (dropped.length > 0) await awaitWriters(settings);
      return dropped;
    },
    async keyTypeOf(name, settings) {
      return signatureOf((await catalog.read(name, callOf('map', settings))).map.keyType) ?? null;
    },
    async setKeyType(name, keyType, settings) {
      await change(name, settings, (map) => withKeyType(map, keyType));
    },
    async rebuild(name, id, settings) {
      await change(name, settings, (map) => withRebuiltIndex(map, id));
    },
    async forget(name, id, settings) {
      const { map: known } =
        catalog.recent(name) ?? (await catalog.read(name, callOf('map', settings)));
      if (known.dropped.some((index) => index.id === id && index.unique))
        await claims.purge(name, id, settings);
      await change(name, settings, (map) => withoutDropped(map, id));
    },
    async beginFill(name, settings) {
      const read = async () => (await catalog.read(name, callOf('map', settings))).map;
      // An index may have been replaced only in memory, when a record of an earlier format was decoded. Storing
      // the record stops the writers of earlier releases, whose items the backfill could otherwise miss.
      const map = await change(name, settings, (found) =>
        pendingIds(found.indexes).length > 0 && found.indexes.some(({ replacesId }) => replacesId)
          ? { ...found }
          : found,
      );
      const ids = pendingIds(map.indexes);
      if (ids.length === 0) return null;
      await awaitWriters(settings);
      // Another process may have completed the backfill during the wait.
      if (pendingIds((await read()).indexes).length === 0) return null;
      const uniqueIndexes = pendingUniqueIndexes(map.indexes);
      return {
        ids,
        uniqueIndexes,
        replacedIds: replacedIds(map),
        unknownCount: map.recheckCount ?? 0,
      };
    },
    async fill(item, indexer, settings) {
      for (let count = 1; ; count++) {
        try {
          const lacking = (await indexesOf(item, settings)).filter(({ isWhole }) => !isWhole);
          if (lacking.length > 0)
            await entries.fill(item, lacking, indexer, callOf('map', settings));
          return pendingIds(lacking);
        } catch (error) {
          if (!isTransient(error) || count === FILL_ATTEMPT_COUNT_MAX) throw error;
        }
      }
    },
    async endFill(name, { ids, unknownCount }, duplicates, settings) {
      await change(name, settings, (map) =>
        (map.recheckCount ?? 0) === unknownCount
          ? withCompleteIndexes(withFailures(map, duplicates), ids)
          : map,
      );
    },
    async holds(item, id, values, indexer, settings) {
      const index = (await indexesOf(item, settings)).find((one) => one.id === id);
      if (index === undefined) return false;
      return uniqueWrites.holds(item, { index, values, indexer }, callOf('map', settings));
    },
    // A table has no sequencer that sees all writes, so its entries are never known to be exact.
    count: async () => null,
    exactVersion: async () => null,
    async check(item, entry, indexer, settings) {
      const indexes = await indexesOf(item, settings);
      await entries.check(item, entry, indexes, indexer, callOf('map', settings));
    },
  };
}

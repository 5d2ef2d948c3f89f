/** The bulk operations of secondary indexes: the backfill, and the deletion of an index's entries. */
import { indexPrefix, mapPrefix, type RecordKey } from '../../../core/base/address.ts';
import { bindContext } from '../../../core/base/async-context.ts';
import { runInWindow } from '../../../core/base/sliding-window.ts';
import { keyAfterPrefix } from '../../bucket/scan.ts';
import type { RequestSettings } from '../../client/client.ts';
import { REMOVAL } from '../item-change.ts';
import type { ItemReader } from '../item-reads.ts';
import type { ItemLocation } from '../item-requests.ts';
import { bulkWindowOf } from '../many-writes.ts';
import type { MapServices } from '../map-environment.ts';
import { readWindowOf } from '../read-window.ts';
import type { LocalIndexer } from './value-indexer.ts';

/** The map on which a bulk operation runs. */
export interface BulkTarget {
  readonly environment: MapServices;
  /** The map's name as it is encoded in record keys. */
  readonly map: string;
  readonly reader: ItemReader;
  readonly settings: RequestSettings;
}

/**
 * Backfills the entries of all items, repeating until every index is complete or has failed. It stops
 * if the indexes are replaced by those of another codec, which a query with that codec then builds.
 */
export async function backfillIndexes(target: BulkTarget, indexer: LocalIndexer): Promise<void> {
  const { environment, map, reader, settings } = target;
  const { indexes } = environment.items;
  let hasCodec = true;
  const reads = readWindowOf(environment, map);
  const bound: LocalIndexer = bindContext((value, pending) => {
    reads.onValue(value);
    const entries = indexer(value, pending);
    hasCodec &&= entries !== null;
    return entries;
  });
  const window = {
    get countMax(): number {
      return Math.min(reads.countMax, bulkWindowOf(environment).countMax);
    },
  };
  while (hasCodec) {
    const fill = await indexes.beginFill(map, settings);
    if (fill === null) return;
    for (const id of fill.replacedIds) await purgeIndex(target, id);
    let isNeeded = true;
    const items = locationsOf(reader, mapPrefix(map), () => isNeeded);
    await runInWindow(items, window, async (location) => {
      const pendingIds = await indexes.fill(location, bound, settings);
      isNeeded &&= hasCodec && fill.ids.some((id) => pendingIds.includes(id));
    });
    if (isNeeded) await indexes.endFill(map, fill, settings);
  }
}

/** Deletes the entries of a dropped index, and then its definition. */
export async function purgeIndex(target: BulkTarget, id: number): Promise<void> {
  const { environment, map, reader, settings } = target;
  const { items } = environment;
  const entries = locationsOf(reader, indexPrefix(map, id));
  await runInWindow(entries, bulkWindowOf(environment), async (location) => {
    await items.set('removeIndex', location, REMOVAL, settings);
  });
  await items.indexes.forget(map, id, settings);
}

async function* locationsOf(
  reader: ItemReader,
  prefix: string,
  isNeeded: () => boolean = () => true,
): AsyncGenerator<ItemLocation, void, void> {
  const range = { from: prefix as RecordKey, to: keyAfterPrefix(prefix) as RecordKey };
  const limit = Number.POSITIVE_INFINITY;
  // An expired item becomes visible again if the clock is set back, and then needs its index entries.
  const batches = reader.keys({ ...range, order: 'ascending', limit, includesExpired: true });
  for await (const batch of batches) {
    for (const { key, partition } of batch) {
      if (!isNeeded()) return;
      yield { partition, recordKey: key };
    }
  }
}

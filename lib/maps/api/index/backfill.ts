/** The bulk operations of secondary indexes: the backfill, and the deletion of an index's entries. */

import type { RequestSettings } from '../../../client/client.ts';
import { keyAfterPrefix } from '../../../client/scans/scan.ts';
import {
  indexPrefix,
  mapPrefix,
  type PartitionId,
  type RecordKey,
} from '../../../core/base/address.ts';
import { bindContext } from '../../../core/base/async-context.ts';
import { flatten, mapBatches } from '../../../core/base/batches.ts';
import { show } from '../../../core/base/check.ts';
import { publicKey } from '../../../core/base/key.ts';
import { runInWindow } from '../../../core/base/sliding-window.ts';
import type { ItemLocation } from '../../contract/format/item.ts';
import type { Duplicate, MapIndex } from '../../contract/format/map-index.ts';
import type { LocalIndexer } from '../../contract/format/value-indexer.ts';
import { readWindowOf } from '../../contract/reads/read-window.ts';
import type { ScannedItem, ScanTracker } from '../../contract/store/item-change.ts';
import { REMOVAL } from '../../contract/store/item-change.ts';
import type { ItemReader, ItemScan } from '../../contract/store/item-reads.ts';
import { bulkWindowOf } from '../../contract/store/many-writes.ts';
import type { MapServices } from '../../contract/store/map-environment.ts';
import type { BackfillReporter } from './backfill-reporter.ts';
import { findDuplicate, type HoldsValues } from './duplicate-scan.ts';

/** The map on which a bulk operation runs. */
export interface BulkTarget {
  readonly environment: MapServices;
  /** The map's name as it is encoded in record keys. */
  readonly map: string;
  readonly partitionOf: (key: RecordKey) => PartitionId;
  readonly reader: ItemReader;
  readonly settings: RequestSettings;
}

interface FillTask {
  readonly location: ItemLocation;
  readonly scanned?: ScannedItem;
}

/** The number of entries that a backfill has in flight, and the number that it expects of its first items. */
const ENTRY_COUNT_MAX = 512;
const FIRST_ENTRY_COUNT = 64;
/** The factor by which each item with fewer entries lowers the expected number. */
const DECAY = 0.9;

/**
 * Backfills the entries of all items, repeating until every index is complete or has failed. It stops
 * if the indexes are replaced by those of another codec, which a query with that codec then builds.
 */
export async function backfillIndexes(
  target: BulkTarget,
  indexer: LocalIndexer,
  reporter: BackfillReporter,
): Promise<void> {
  const { environment, map, settings } = target;
  const { indexes } = environment.items;
  let hasCodec = true;
  let written: ScanTracker | null = null;
  let expectedCount = FIRST_ENTRY_COUNT;
  const reads = readWindowOf(environment, map);
  const bound: LocalIndexer = bindContext((value, pending) => {
    reads.onValue(value);
    const entries = indexer(value, pending);
    hasCodec &&= entries !== null;
    const count = entries?.reduce((sum, { length }) => sum + length, 0) ?? 0;
    expectedCount = Math.max(1, count, DECAY * expectedCount);
    return entries;
  });
  const limits = bulkWindowOf(environment);
  const window = {
    get countMax(): number {
      const countMax = Math.min(limits.countMax, Math.ceil(ENTRY_COUNT_MAX / expectedCount));
      return written === null ? Math.min(countMax, reads.countMax) : countMax;
    },
    // A scanned item that has to be read again is in memory twice.
    bytesMax: limits.bytesMax / 2,
    bytesOf: ({ scanned }: FillTask) =>
      scanned === undefined
        ? 0
        : (scanned.item.value?.length ?? limits.bytesMax / 2 / reads.countMax),
  };
  while (hasCodec) {
    const fill = await indexes.beginFill(map, settings);
    if (fill === null) return reporter.report(true);
    reporter.start();
    for (const id of fill.replacedIds) await purgeIndex(target, id, reporter);
    let isNeeded = true;
    written = (await environment.items.host?.trackScan(mapPrefix(map), settings)) ?? null;
    try {
      const tasks = tasksOf(target, written, () => isNeeded);
      await runInWindow(tasks, window, async ({ location, scanned }) => {
        reporter.firstItem.resolve();
        const pendingIds = await indexes.fill(location, bound, settings, scanned);
        isNeeded &&= hasCodec && fill.ids.some((id) => pendingIds.includes(id));
        reporter.onItem();
        environment.time.onProgress?.();
      });
    } finally {
      written?.close();
    }
    if (!isNeeded) continue;
    const duplicates = await findDuplicates(target, fill.uniqueIndexes, bound, reporter);
    if (hasCodec) await indexes.endFill(map, fill, duplicates, settings);
  }
}

async function findDuplicates(
  { environment, map, partitionOf, reader, settings }: BulkTarget,
  uniqueIndexes: readonly MapIndex[],
  indexer: LocalIndexer,
  reporter: BackfillReporter,
): Promise<Duplicate[]> {
  const { indexes } = environment.items;
  const duplicates: Duplicate[] = [];
  for (const index of uniqueIndexes) {
    const { id } = index;
    const holds: HoldsValues = (key, values) =>
      indexes.holds({ partition: partitionOf(key), recordKey: key }, id, values, indexer, settings);
    const entries = mapBatches(reader.keys(scanOf(indexPrefix(map, id))), (entry) => {
      reporter.stepCount++;
      return entry;
    });
    const failure = await findDuplicate(map, index, entries, holds);
    if (failure === null) continue;
    duplicates.push({ id, failure });
    // An application that only writes would never learn of the duplicates from a query.
    environment.time.warn?.(
      'RINGLET_INDEX_DUPLICATES',
      `The unique index ${show(index.name)} of the map ${show(publicKey(map))} has failed. ${failure.problem}. Change or delete one of them, and query the index to check it again.`,
    );
  }
  return duplicates;
}

/** Scans the items of a map. Without the written keys, the store reads each item, so the keys are enough. */
async function* tasksOf(
  { map, reader, partitionOf }: BulkTarget,
  written: ScanTracker | null,
  isNeeded: () => boolean,
): AsyncGenerator<FillTask, void, void> {
  const scan = scanOf(mapPrefix(map));
  const batches =
    written === null
      ? mapBatches(reader.keys(scan), ({ key, partition }) => ({
          location: { partition, recordKey: key },
        }))
      : mapBatches(reader.list(scan), ({ key, item }) => ({
          location: { partition: partitionOf(key), recordKey: key },
          scanned: { written, item },
        }));
  for await (const batch of batches) {
    for (const task of batch) {
      if (!isNeeded()) return;
      yield task;
    }
  }
}

/** Deletes the entries of a dropped index, and then its definition. */
export async function purgeIndex(
  target: BulkTarget,
  id: number,
  reporter?: BackfillReporter,
): Promise<void> {
  const { environment, map, reader, settings } = target;
  const { items } = environment;
  const entries = flatten(reader.keys(scanOf(indexPrefix(map, id))));
  await runInWindow(entries, bulkWindowOf(environment), async ({ key, partition }) => {
    const location = { partition, recordKey: key };
    await items.set('removeIndex', location, REMOVAL, { ...settings, priority: 'underway' });
    if (reporter !== undefined) reporter.stepCount++;
  });
  await items.indexes.forget(map, id, settings);
}

function scanOf(prefix: string): ItemScan {
  const range = { from: prefix as RecordKey, to: keyAfterPrefix(prefix) as RecordKey };
  const limit = Number.POSITIVE_INFINITY;
  // An expired item becomes visible again if the clock is set back, and then needs its index entries.
  return { ...range, order: 'ascending', limit, includesExpired: true };
}

/**
 * Implements `map.clear()` and `map.drop()`, which scan the keys of a range or an index query and delete
 * their items. An index entry may be stale, so its item is compared with the query under its lock.
 *
 * The result counts only the items that still existed. In the sequencer's thread, the scan of a range proves that for
 * each key that has not been written since (`written-keys.ts`), so those keys are deleted without a read.
 * Without this, a clear of an uncached map needs about twice the CPU time. Any other key is checked on the nodes.
 */

import type { RequestSettings } from '../../../client/client.ts';
import type { RecordKey } from '../../../core/base/address.ts';
import { bindContext } from '../../../core/base/async-context.ts';
import { flatten, mapBatches } from '../../../core/base/batches.ts';
import { noOptions } from '../../../core/base/check.ts';
import { runInWindow, type TaskSource } from '../../../core/base/sliding-window.ts';
import { countCall } from '../../../core/base/work-counts.ts';
import { checkAborted, indefinite } from '../../../core/errors.ts';
import { QUEUE_INDEX } from '../../contract/format/internal-indexes.ts';
import type { Item, ItemLocation } from '../../contract/format/item.ts';
import { scanKeys } from '../../contract/reads/existing-rows.ts';
import { readCountMax } from '../../contract/reads/read-window.ts';
import type { Decide, NewValue, ScanTracker } from '../../contract/store/item-change.ts';
import type { ListedKey } from '../../contract/store/listing.ts';
import { bulkWindowOf } from '../../contract/store/many-writes.ts';
import { removeItem } from '../calls/item-writes.ts';
import { isQuery } from '../calls/listings.ts';
import type { MapParts } from '../calls/map-parts.ts';
import { hasBounds } from '../format/key-bounds.ts';
import {
  type ClearOptions,
  clearOptionNames,
  filterOptionNames,
  type IndexFilter,
} from '../options/options.ts';
import { readSelection } from '../options/selection-options.ts';
import { countedListing } from '../reads/counted-reads.ts';
import { checkBoundsDefined } from './defined-bounds.ts';
import { type DeleteFilter, deleteFilterOf } from './queue-guard.ts';

/** Returns true for an existing item that the call may delete. */
type ItemFilter = (key: RecordKey, item: Item) => boolean;

export async function clear<T>(
  target: MapParts<T>,
  options: ClearOptions | IndexFilter,
): Promise<number> {
  countCall();
  if (isQuery(options)) return clearQueried(target, options);
  const given = readSelection('clear option', options, clearOptionNames);
  checkBoundsDefined('clear', options);
  const { timeoutMs, signal } = given;
  const settings = target.reads.settingsOf({ timeoutMs, signal });
  await target.environment.items.admission?.awaitEarlier('clear', settings, target.format.name);
  return deleteRange(target, given, await deleteFilterOf('clear', target, given));
}

async function clearQueried<T>(target: MapParts<T>, options: IndexFilter): Promise<number> {
  const { queries, reads } = target;
  const given = readSelection('clear option', options, filterOptionNames);
  checkBoundsDefined('clear', options);
  const checked = queries.check(given, reads);
  await checked.admission?.awaitEarlier('clear', checked.settings, target.format.name);
  const query = await queries.prepare(checked);
  const { timeoutMs, signal } = given;
  const list = () => query.items(Number.POSITIVE_INFINITY);
  const isOwn = await deleteFilterOf('clear', target, { timeoutMs, signal }, list);
  const filter: ItemFilter = (key, item) =>
    query.matches(key, item) && (isOwn?.(item.value!) ?? true);
  const { settings } = checked;
  const deletedCount = await deleteKeys(
    target,
    flatten(query.candidates(null)),
    bindContext(filter),
    deleteSettingsOf(settings),
  );
  // Stale candidates are not counted, because their removal depends on timing.
  settings.meter?.addRows(2 * deletedCount);
  return deletedCount;
}

export async function drop<T>(
  target: MapParts<T>,
  given: Pick<ClearOptions, 'timeoutMs' | 'signal'>,
): Promise<number> {
  const { indexes, reads } = target;
  const settings = reads.settingsOf(given);
  checkAborted('drop()', settings.signal);
  await target.environment.items.admission?.awaitEarlier('drop', settings, target.format.name);
  const filter = await deleteFilterOf('drop', target, given);
  let hadIndexes = false;
  try {
    // The indexes are removed first, so that `maps()` still lists a map whose drop was interrupted.
    if (filter === null) hadIndexes = await indexes.removeAll(settings);
    else {
      for (const name of await indexes.names(settings)) {
        const isOwn = (name === QUEUE_INDEX.name) === target.isOpenedByQueue;
        if (isOwn && (await indexes.remove(name, settings))) hadIndexes = true;
      }
    }
    return await deleteRange(target, given, filter);
  } catch (error) {
    throw hadIndexes ? indefinite(error) : error;
  }
}

async function deleteRange<T>(
  target: MapParts<T>,
  given: ClearOptions,
  isOwn: DeleteFilter | null,
): Promise<number> {
  const { environment, format, reads } = target;
  const { timeoutMs, signal } = given;
  const filter: ItemFilter | null = isOwn && ((_, { value }) => isOwn(value!));
  const settings = reads.settingsOf({ timeoutMs, signal });
  const written =
    filter === null ? await environment.items.host?.trackScan(format.prefix, settings) : null;
  try {
    const keys = countedListing(environment, noOptions, 'matches', reads.scan(given, scanKeys));
    // Bounds select a key of another type only by chance, so it must not be deleted.
    const check = (row: ListedKey) => {
      target.format.checkComparable(row.key);
      return row;
    };
    const listed = hasBounds(given) ? mapBatches(keys, check) : keys;
    return await deleteKeys(target, flatten(listed), filter, deleteSettingsOf(settings), written);
  } finally {
    written?.close();
  }
}

/** The deletes of a call are a bulk operation, so their reads share messages and do not fill the cache. */
function deleteSettingsOf(settings: RequestSettings): RequestSettings {
  return { ...settings, priority: 'underway', isBatched: true };
}

/** @param written The writes that overlap the scan of the keys, if they are tracked. */
async function deleteKeys<T>(
  target: MapParts<T>,
  keys: TaskSource<Pick<ListedKey, 'key'> & Partial<ListedKey>>,
  filter: ItemFilter | null,
  settings: RequestSettings,
  written?: ScanTracker | null,
): Promise<number> {
  const { environment, format } = target;
  const { items } = environment;
  const removal = target.values.removal();
  const confirmedRemoval = { ...removal, ifConfirmed: true };
  // Deleting an indexed or watched item reads its value, whose size is unknown.
  const countMax = Math.min(readCountMax(environment.limits), bulkWindowOf(environment).countMax);
  let deletedCount = 0;
  let startedCount = 0;
  let deleteError: unknown;
  try {
    await runInWindow(keys, { countMax }, async (listed) => {
      startedCount++;
      const { key: recordKey, partition = format.partitionOf(recordKey), expiresMs } = listed;
      const location = { recordKey, partition };
      try {
        if (filter !== null) {
          if (await deleteIf(target, location, removal, filter, settings)) deletedCount++;
          return;
        }
        const isListed = written && listed.isKnownToExist && expiresMs !== undefined;
        const scanned = isListed ? { written, expiresMs } : undefined;
        const version = await items.set('delete', location, confirmedRemoval, settings, scanned);
        if (version !== 0 || (await removeItem(target, location, settings))) deletedCount++;
      } catch (error) {
        deleteError = error;
        throw error;
      }
    });
  } catch (error) {
    // The error of a delete describes the whole call only if no other delete has started.
    throw startedCount > (error === deleteError ? 1 : 0) ? indefinite(error) : error;
  }
  return deletedCount;
}

async function deleteIf<T>(
  { environment }: MapParts<T>,
  location: ItemLocation,
  removal: NewValue,
  filter: ItemFilter,
  settings: RequestSettings,
): Promise<boolean> {
  let isDeleted = false;
  const decide: Decide = ([item]) => {
    isDeleted = item!.value !== null && filter(location.recordKey, item!);
    return [isDeleted ? removal : null];
  };
  await environment.items.change('delete', [location], decide, settings);
  return isDeleted;
}

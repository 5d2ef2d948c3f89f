/**
 * Scans the items of a cluster's maps.
 *
 * After a crash, an in-doubt write may exist on a single node (`in-doubt-writes.ts`). While that is
 * possible, a scan fetches the keys from all replica nodes and then reads each item through the
 * sequencer. If a replica node is down, a majority is enough, because it has every acknowledged
 * write.
 *
 * On a full disk, the sequencer cannot resolve an in-doubt write, so a scan returns what a majority has.
 */

import { LiveRecords, type ScannedRecord } from '../../../client/bucket/live-records.ts';
import {
  type Scan,
  type ScanEnvironment,
  scanRecordBatches,
  skipLost,
} from '../../../client/bucket/scan.ts';
import type { Client, RequestSettings } from '../../../client/client.ts';
import { type Batches, flatten, regroup } from '../../../core/base/batches.ts';
import { ALL_REPLICAS } from '../../../core/base/quorum-size.ts';
import { isTransient } from '../../../core/base/transient.ts';
import type { Limits } from '../../../core/config/limits.ts';
import { isRingletError } from '../../../core/errors.ts';
import type { FoundRecord } from '../../../core/scan/compare-rows.ts';
import type { ItemLocation } from '../format/item.ts';
import { findItem, type Item, itemAt } from '../format/item.ts';
import type { ItemAccess } from '../store/item-access.ts';
import { ReadWindow } from './read-window.ts';
import { UnappliedWrites } from './unapplied-writes.ts';

export interface ItemScanEnvironment extends ScanEnvironment {
  readonly items: Pick<ItemAccess, 'ready' | 'read' | 'unappliedWrites'>;
  readonly limits?: Partial<Limits>;
}

/**
 * Yields the records of all existing items in key order.
 *
 * @throws The same errors as {@link scanRecordBatches}.
 */
export async function* scanItemBatches(
  environment: ItemScanEnvironment,
  scan: Scan,
  settings: RequestSettings,
): Batches<ScannedRecord> {
  if (await environment.items.ready(settings)) {
    yield* scanRecordBatches(environment, scan, settings);
  } else yield* scanItemByItem(environment, scan, settings);
}

/** Works like {@link scanItemBatches}, but does not rely on the records of the listed pages. */
export async function* scanItemByItem(
  environment: ItemScanEnvironment,
  scan: Scan,
  settings: RequestSettings,
): Batches<ScannedRecord> {
  if (scan.limit === 0) return;
  const unapplied = new UnappliedWrites(await environment.items.unappliedWrites(settings));
  const client = {
    ring: environment.client.ring,
    get: environment.client.get.bind(environment.client),
    scan: scanAllReplicas(environment.client),
    startRange: listAllReplicas(environment.client),
  };
  const all = { ...scan, limit: Number.POSITIVE_INFINITY, keysOnly: true, listener: undefined };
  const readOne = (found: FoundRecord) =>
    readItem(environment, unapplied, found, scan, settings).catch((error: unknown) =>
      skipLost(error, found.key, scan.onLost),
    );
  const keys = scanRecordBatches({ ...environment, client }, all, settings);
  const live = new LiveRecords(scan, environment.time, settings.signal, readOne);
  const window = new ReadWindow(environment.limits);
  for await (const part of regroup(unapplied.addKeys(keys, scan), window)) {
    const fetchedMs = environment.time.wallMs;
    const records = await Promise.all(part.map(readOne));
    for (const record of records) window.onValue(record);
    const page = records.flatMap((record, at) => (record ? { ...part[at]!, record } : []));
    yield* live.of(page, fetchedMs);
    if (live.isAtLimit) return;
  }
}

/** Works like {@link scanItemBatches}, but yields one record at a time. */
export function scanItems(
  environment: ItemScanEnvironment,
  scan: Scan,
  settings: RequestSettings,
): AsyncGenerator<ScannedRecord, void, void> {
  return flatten(scanItemBatches(environment, scan, settings));
}

/**
 * Reads an item through the sequencer to resolve in-doubt writes, and then returns its record from
 * a majority. Returns `null` if the item does not exist.
 */
async function readItem(
  { client, items }: ItemScanEnvironment,
  unapplied: UnappliedWrites,
  found: FoundRecord,
  { includesExpired = false, asOfMs }: Scan,
  settings: RequestSettings,
): Promise<Uint8Array | null> {
  const { key, partition } = found;
  const item = await items.read({ partition, recordKey: key }, settings).catch(ignoreFullDisk);
  if (item?.value === null && !includesExpired && asOfMs === undefined) return null;
  return unapplied.read(client, found, settings);
}

/** Reads an item for a listing, which also includes the items that a full disk leaves in doubt. */
export function readListedItem(
  { client, items, time }: ItemScanEnvironment,
  location: ItemLocation,
  settings: RequestSettings,
): Promise<Item> {
  return items.read(location, settings).catch(async (error: unknown) => {
    ignoreFullDisk(error);
    const unapplied = new UnappliedWrites(await items.unappliedWrites(settings));
    const { partition, recordKey: key } = location;
    const record = await unapplied.read(client, { partition, key }, settings);
    return itemAt(findItem(record, false), time.wallMs);
  });
}

function ignoreFullDisk(error: unknown): null {
  if (!isRingletError(error, 'RINGLET_DISK_FULL')) throw error;
  return null;
}

/** Reads a direct page that leaves out the partitions in which not all replica nodes respond. */
function listAllReplicas(client: ItemScanEnvironment['client']): Client['startRange'] {
  return (wanted, settings, onDone, onFailed) => {
    if (client.startRange === undefined) return onDone(null);
    const replication = { ...settings.replication, r: ALL_REPLICAS };
    client.startRange(wanted, { ...settings, replication }, onDone, onFailed);
  };
}

/** Asks all replica nodes for a page, or only a quorum if some of them do not respond. */
function scanAllReplicas(client: ItemScanEnvironment['client']): Client['scan'] {
  return async (wanted, settings) => {
    const { replication, timeoutMs } = settings;
    const all = { ...replication, r: ALL_REPLICAS };
    const half = { ...settings, replication: all, timeoutMs: timeoutMs / 2 };
    try {
      return await client.scan(wanted, half);
    } catch (error) {
      if (!isTransient(error)) throw error;
      return client.scan(wanted, settings);
    }
  };
}

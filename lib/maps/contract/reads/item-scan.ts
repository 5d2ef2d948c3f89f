/**
 * Scans the items of a cluster's maps.
 *
 * After a crash, an in-doubt write may exist on a single node (`in-doubt-writes.ts`). While that is
 * possible, a scan reads all replica nodes. A record on which they agree is not in doubt, and the scan reads
 * each other item through the sequencer. If a replica node is down, a majority is enough to list the
 * keys, because it has every acknowledged write.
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
import { type Batches, flatten } from '../../../core/base/batches.ts';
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
  } else yield* scanUnsettled(environment, scan, settings);
}

/** Works like {@link scanItemBatches}, but also resolves in-doubt writes and adds unapplied ones. */
export async function* scanUnsettled(
  environment: ItemScanEnvironment,
  scan: Scan,
  settings: RequestSettings,
): Batches<ScannedRecord> {
  if (scan.limit === 0) return;
  const unapplied = new UnappliedWrites(await environment.items.unappliedWrites(settings));
  const agreed = new WeakSet<FoundRecord>();
  const client = {
    ring: environment.client.ring,
    get: environment.client.get.bind(environment.client),
    scan: scanAllReplicas(environment.client),
    startRange: listAllReplicas(environment.client, agreed),
  };
  const all = {
    ...scan,
    limit: Number.POSITIVE_INFINITY,
    expectedCount: scan.limit,
    listener: undefined,
  };
  const readOne = (found: FoundRecord) =>
    readItem(environment, unapplied, found, scan, settings).catch((error: unknown) =>
      skipLost(error, found.key, scan.onLost),
    );
  const keys = scanRecordBatches({ ...environment, client }, all, settings);
  const live = new LiveRecords(scan, environment.time, settings.signal, readOne);
  const window = new ReadWindow(environment.limits);
  // A page can be fetched long before its batch, and a record that has expired since must be read again.
  const fetchedMs = environment.time.wallMs;
  for await (const batch of unapplied.addKeys(keys, scan)) {
    for (const rest = [...batch]; rest.length > 0; ) {
      let readCount = 0;
      const end = rest.findIndex((found) => !agreed.has(found) && ++readCount > window.countMax);
      const part = rest.splice(0, end < 0 ? rest.length : end);
      const records = await Promise.all(
        part.map((found) => (agreed.has(found) ? found.record : readOne(found))),
      );
      for (const record of records) window.onValue(record);
      const page = records.flatMap((record, at) => (record ? { ...part[at]!, record } : []));
      yield* live.of(page, fetchedMs);
      if (live.isAtLimit) return;
    }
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

/**
 * Reads a direct page that leaves out the partitions in which not all replica nodes respond.
 * @param agreed Receives the page's complete records, which are the same on all replicas.
 */
function listAllReplicas(
  client: ItemScanEnvironment['client'],
  agreed: WeakSet<FoundRecord>,
): Client['startRange'] {
  return (wanted, settings, onDone, onFailed) => {
    if (client.startRange === undefined) return onDone(null);
    const replication = { ...settings.replication, r: ALL_REPLICAS };
    const onPage: typeof onDone = (page) => {
      for (const found of page?.found ?? []) if (found.record !== null) agreed.add(found);
      onDone(page);
    };
    client.startRange(wanted, { ...settings, replication }, onPage, onFailed);
  };
}

/** Asks all replica nodes for a page of keys, or only a quorum if some of them do not respond. */
function scanAllReplicas(client: ItemScanEnvironment['client']): Client['scan'] {
  return async (given, settings) => {
    const wanted = { ...given, content: 'keys' } as const;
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

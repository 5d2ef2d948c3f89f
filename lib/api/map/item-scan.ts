/**
 * Lists the items of maps.
 *
 * What an earlier process has left may be at a single node (`in-doubt-writes.ts`). As long as there may be
 * any, all owners are asked which keys there are, and each item is read by itself. If an owner is
 * down, a majority is enough: it has every acknowledged write.
 */

import { partsOf } from '../../core/base/parallel.ts';
import { isTransient } from '../../core/base/transient.ts';
import { decodeVersionSet, expiryOf } from '../../core/clock/version-set.ts';
import {
  type Scan,
  type ScanEnvironment,
  type ScannedRecord,
  scanRecords,
} from '../bucket/scan.ts';
import type { Client, RequestSettings } from '../client/client.ts';
import type { ItemAccess } from './item-access.ts';

interface ItemScanEnvironment extends ScanEnvironment {
  readonly client: Pick<Client, 'get' | 'scan' | 'ring'>;
  readonly items: Pick<ItemAccess, 'ready' | 'read'>;
}

/** Items that are read at the same time. */
const PARALLEL_COUNT = 64;

/**
 * The records of all items that exist, in the order of their keys.
 *
 * @throws as {@link scanRecords}
 */
export async function* scanItems(
  environment: ItemScanEnvironment,
  scan: Scan,
  settings: RequestSettings,
): AsyncGenerator<ScannedRecord, void, void> {
  if (await environment.items.ready(settings)) {
    yield* scanRecords(environment, scan, settings);
    return;
  }
  const { limit } = scan;
  if (limit === 0) return;
  const client = {
    get: environment.client.get.bind(environment.client),
    scan: scanAllReplicas(environment.client),
  };
  const all = { ...scan, limit: Number.POSITIVE_INFINITY, keysOnly: true };
  const readOne = (found: ScannedRecord) => readItem(environment, found, settings);
  const keys = scanRecords({ ...environment, client }, all, settings);
  let count = 0;
  for await (const part of partsOf(keys, PARALLEL_COUNT)) {
    for (const found of await Promise.all(part.map(readOne))) {
      if (found === null) continue;
      yield found;
      if (++count === limit) return;
    }
  }
}

/** Reads an item, and then its record as most owners have it; `null` if it does not exist. */
async function readItem(
  { client, items, time }: ItemScanEnvironment,
  found: ScannedRecord,
  settings: RequestSettings,
): Promise<ScannedRecord | null> {
  const { key, partition } = found;
  const { value } = await items.read({ partition, recordKey: key }, settings);
  if (value === null) return null;
  const { record } = await client.get(partition, key, 'quorum', settings);
  // It may have been deleted since.
  if (record === null || expiryOf(decodeVersionSet(record)) <= time.wallMs) return null;
  return { ...found, record };
}

/** Asks all replica nodes for a page, or only a quorum if some of them do not respond. */
function scanAllReplicas(client: ItemScanEnvironment['client']): Client['scan'] {
  return async (wanted, settings) => {
    const { replication, timeoutMs } = settings;
    const r = Math.min(replication.n, client.ring.members.length);
    const half = { ...settings, replication: { ...replication, r }, timeoutMs: timeoutMs / 2 };
    try {
      return await client.scan(wanted, half);
    } catch (error) {
      if (!isTransient(error)) throw error;
      return client.scan(wanted, settings);
    }
  };
}

/**
 * Reads a key through a scan instead of a get. The workloads pass the result to the checkers of
 * gets, so a scan must either fail or return what a get may return (I3, I8).
 */

import type { Client, RequestSettings, ScanResult } from '../../../lib/client/client.ts';
import { keyAfterPrefix } from '../../../lib/client/scans/scan.ts';
import {
  keyAfter,
  keyOrders,
  type RecordKey,
  splitRecordKey,
} from '../../../lib/core/base/address.ts';
import type { Prng } from '../../../lib/core/base/prng.ts';
import { type Steps, wait } from '../../../lib/core/base/steps.ts';
import type { PageRequest, RecordPage } from '../../../lib/core/protocol/messages.ts';
import type { DirectPage } from '../../../lib/core/scan/compare-rows.ts';
import { partitionGroups } from '../../../lib/core/scan/partition-groups.ts';
import type { ItemLocation } from '../../../lib/maps/contract/format/item.ts';

export type ListingClient = Pick<Client, 'startScan' | 'startRange' | 'ring'>;

const PAGE_BYTES_MAX = 64 * 1024;

/**
 * Scans the key's bucket or map, directly or through coordinators, with a random order and page size.
 *
 * @returns the key's record, `null` if the scan does not list the key, or `'omitted'` if it lists
 * the key without its record, which a listing then reads with a get
 */
export function* listedRecord(
  client: ListingClient,
  location: ItemLocation,
  settings: RequestSettings,
  random: Prng,
): Steps<Uint8Array | null | 'omitted'> {
  const { partition, recordKey } = location;
  const prefix = recordKey.slice(0, 1 + splitRecordKey(recordKey).name.length);
  const all = partitionGroups(client.ring, settings.replication);
  const own = random.chance(0.25) ? [partition] : all.find((group) => group.includes(partition))!;
  const isDirect = random.chance(0.5);
  let wanted: PageRequest = {
    partitions: own,
    from: prefix as RecordKey,
    to: keyAfterPrefix(prefix) as RecordKey,
    order: random.pick(keyOrders),
    countMax: random.pick([own.length, 2 * own.length, 64]),
    bytesMax: PAGE_BYTES_MAX,
    content: 'values',
    wallMs: 0,
  };
  while (wanted.from <= recordKey && recordKey < wanted.to) {
    const direct = isDirect ? yield* readDirectly(client, location, wanted, settings) : null;
    const page = direct ?? (yield* readCoordinated(client, location, wanted, settings));
    const index = page.keys.indexOf(recordKey);
    if (index >= 0) return page.records[index] ?? 'omitted';
    if (page.through === null) break;
    wanted =
      wanted.order === 'ascending'
        ? { ...wanted, from: keyAfter(page.through) }
        : { ...wanted, to: page.through };
  }
  return null;
}

/** Returns `null` if the key needs a coordinator. */
function* readDirectly(
  client: ListingClient,
  { partition, recordKey }: ItemLocation,
  wanted: PageRequest,
  settings: RequestSettings,
): Steps<Omit<RecordPage, 'partitions'> | null> {
  const home = wanted.partitions.length === 1 ? partition : null;
  const countMax = wanted.countMax * (home === null ? 4 : 1);
  const page = yield* wait<DirectPage | null>((onDone, onFailed) =>
    client.startRange({ ...wanted, home, countMax }, settings, onDone, onFailed),
  );
  if (page === null || page.declined.has(partition)) return null;
  const range = page.differing.get(partition);
  if (range !== undefined && range.from <= recordKey && recordKey < range.to) return null;
  const { found, through } = page;
  return { through, keys: found.map(({ key }) => key), records: found.map(({ record }) => record) };
}

function* readCoordinated(
  client: ListingClient,
  { partition }: ItemLocation,
  wanted: PageRequest,
  settings: RequestSettings,
): Steps<RecordPage> {
  const scan = (request: PageRequest, given: RequestSettings) =>
    wait<ScanResult>((onDone, onFailed) => client.startScan(request, given, onDone, onFailed));
  const { page, mustSplit } = yield* scan(wanted, settings);
  return mustSplit ? (yield* scan({ ...wanted, partitions: [partition] }, settings)).page : page;
}

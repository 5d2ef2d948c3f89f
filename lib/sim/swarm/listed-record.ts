/**
 * Reads a key through a scan instead of a get. The workloads pass the result to the checkers of
 * gets, so a scan must either fail or return what a get may return (I3, I8, I19).
 */

import { countRequest, keyAfterPrefix } from '../../api/bucket/scan.ts';
import type { Client, RequestSettings, ScanResult } from '../../api/client/client.ts';
import type { ItemLocation } from '../../api/map/item-requests.ts';
import { type Steps, wait } from '../../api/map/steps.ts';
import {
  keyAfter,
  keyOrders,
  type PartitionId,
  type RecordKey,
  splitRecordKey,
} from '../../core/base/address.ts';
import type { Prng } from '../../core/base/prng.ts';
import type { PageRequest, RecordPage } from '../../core/protocol/messages.ts';
import { DirectScan } from '../../core/scan/direct-scan.ts';
import {
  type PartitionGroup,
  partitionGroups,
  SCAN_PARTITION_COUNT_MAX,
} from '../../core/scan/partition-groups.ts';
import { isDeferred, isDeferredWithDigest } from '../../core/store/deferred-records.ts';

export type ListingClient = Pick<Client, 'startScan' | 'startGetBatch' | 'directReaders' | 'ring'>;

const PAGE_BYTES_MAX = 64 * 1024;

/**
 * Scans the key's bucket or map in the key's group of partitions, with a random order and page size.
 *
 * @returns the key's record, `null` if the scan does not list the key, or `'omitted'` if it lists
 * the key without its record, which a listing then reads with a get
 */
export function* listedRecord(
  client: ListingClient,
  { partition, recordKey }: ItemLocation,
  settings: RequestSettings,
  random: Prng,
): Steps<Uint8Array | null | 'omitted'> {
  const prefix = recordKey.slice(0, 1 + splitRecordKey(recordKey).name.length);
  const all = partitionGroups(client.ring, settings.replication);
  const own = random.chance(0.25) ? [partition] : all.find((group) => group.includes(partition))!;
  // The nodes of a direct scan mix the keys of another group into their pages.
  const other = random.pick(all);
  const isMixed =
    !other.includes(partition) && client.ring.partitionCount <= SCAN_PARTITION_COUNT_MAX;
  const groups = isMixed ? [other, own] : [own];
  let wanted: PageRequest = {
    partitions: own,
    from: prefix as RecordKey,
    to: keyAfterPrefix(prefix) as RecordKey,
    order: random.pick(keyOrders),
    countMax: random.pick([own.length, 2 * own.length, 64]),
    bytesMax: PAGE_BYTES_MAX,
    content: random.pick(['values', 'values', 'inline-values'] as const),
    wallMs: 0,
  };
  while (wanted.from <= recordKey && recordKey < wanted.to) {
    const page = yield* readPage(client, groups, partition, wanted, settings);
    const index = page.keys.indexOf(recordKey);
    if (index >= 0) {
      const record = page.records[index]!;
      if (record === null || !isDeferred(record)) return record ?? 'omitted';
      if (!isDeferredWithDigest(record)) return 'omitted';
      // Any node may respond, including a stale one that was not part of the page's quorum.
      const holder = random.pick(client.ring.members).address;
      const [fetched] = yield* wait<readonly (Uint8Array | null | undefined)[]>((onDone) =>
        client.startGetBatch(
          [{ partition, key: recordKey, expected: record, holder }],
          settings,
          onDone,
        ),
      );
      return fetched ?? 'omitted';
    }
    if (page.through === null) break;
    wanted =
      wanted.order === 'ascending'
        ? { ...wanted, from: keyAfter(page.through) }
        : { ...wanted, to: page.through };
  }
  return null;
}

/** Reads a page as a range does: directly from the replica nodes if possible. */
function* readPage(
  client: ListingClient,
  groups: readonly PartitionGroup[],
  partition: PartitionId,
  wanted: PageRequest,
  settings: RequestSettings,
): Steps<RecordPage> {
  const scan = (request: PageRequest, given: RequestSettings) =>
    wait<ScanResult>((onDone, onFailed) => client.startScan(request, given, onDone, onFailed));
  const direct = new DirectScan(wanted.content === 'values' ? [] : groups, (id) =>
    client.directReaders(id, settings),
  );
  for (const [reader, partitions] of direct.requests) {
    if (!partitions.includes(partition)) continue;
    const own = { ...settings, reader, readsOwnPage: true };
    direct.onReply(reader, yield* scan({ ...wanted, partitions }, own));
  }
  const merged = direct.resultOf(wanted.partitions, wanted.order);
  if (merged !== null) return merged.page;
  const { page, mustSplit } = yield* scan(wanted, settings);
  return mustSplit ? (yield* scan({ ...wanted, partitions: [partition] }, settings)).page : page;
}

/**
 * Counts one item of a map, ignoring its expiry.
 *
 * @returns `null` if the item is not counted, and otherwise `'omitted'`, because a count has no record
 */
export function* countedRecord(
  client: Pick<Client, 'startScan'>,
  { partition, recordKey }: ItemLocation,
  settings: RequestSettings,
): Steps<null | 'omitted'> {
  // With a limit above 1, the nodes keep a summary of the range, so later counts check that too.
  const wanted = countRequest(
    { partition, from: recordKey, to: keyAfter(recordKey), countMax: 2 },
    0,
  );
  const { page, count } = yield* wait<ScanResult>((onDone, onFailed) =>
    client.startScan(wanted, settings, onDone, onFailed),
  );
  return count + page.keys.length === 0 ? null : 'omitted';
}

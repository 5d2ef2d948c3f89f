/**
 * Reads a key through a scan instead of a get. The workloads pass the result to the checkers of
 * gets, so a scan must either fail or return what a get may return (I3, I8, I19).
 */

import { agreedPage } from '../../api/bucket/direct-pages.ts';
import { listedRequest } from '../../api/bucket/fetch-deferred.ts';
import { countRequest, keyAfterPrefix } from '../../api/bucket/scan.ts';
import type { Client, RequestSettings, ScanResult } from '../../api/client/client.ts';
import type { ItemLocation } from '../../api/map/item-requests.ts';
import { type Steps, wait } from '../../api/map/steps.ts';
import { keyAfter, keyOrders, type RecordKey, splitRecordKey } from '../../core/base/address.ts';
import type { Prng } from '../../core/base/prng.ts';
import type { PageRequest, RecordPage } from '../../core/protocol/messages.ts';
import { isDeferred, matchesDeferred } from '../../core/store/deferred-records.ts';

const PAGE_BYTES_MAX = 64 * 1024;

/**
 * Scans the key's bucket or map in the key's partition, with a random order and page size.
 *
 * @returns the key's record, `null` if the scan does not list the key, or `'omitted'` if it lists
 * the key without its record, which a listing then reads with a get
 */
export function* listedRecord(
  client: Pick<Client, 'startScan' | 'directReaders'>,
  { partition, recordKey }: ItemLocation,
  settings: RequestSettings,
  random: Prng,
): Steps<Uint8Array | null | 'omitted'> {
  const prefix = recordKey.slice(0, 1 + splitRecordKey(recordKey).name.length);
  let wanted: PageRequest = {
    partition,
    from: prefix as RecordKey,
    to: keyAfterPrefix(prefix) as RecordKey,
    order: random.pick(keyOrders),
    countMax: random.pick([1, 2, 64]),
    bytesMax: PAGE_BYTES_MAX,
    content: random.pick(['values', 'values', 'inline-values'] as const),
    wallMs: 0,
    listed: [],
  };
  while (wanted.from <= recordKey && recordKey < wanted.to) {
    const page = yield* readPage(client, wanted, settings);
    const index = page.keys.indexOf(recordKey);
    if (index >= 0) {
      const record = page.records[index]!;
      if (record === null || !isDeferred(record)) return record ?? 'omitted';
      // Any node may respond, including a stale one that was not part of the page's quorum.
      const fetched = yield* wait<ScanResult>((onDone, onFailed) =>
        client.startScan(
          listedRequest([{ partition, key: recordKey }]),
          settings,
          onDone,
          onFailed,
        ),
      );
      const own = fetched.page.records[0]!;
      return own !== null && matchesDeferred(recordKey, record, own) ? own : 'omitted';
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
  client: Pick<Client, 'startScan' | 'directReaders'>,
  wanted: PageRequest,
  settings: RequestSettings,
): Steps<RecordPage> {
  const scan = (request: PageRequest, given: RequestSettings) =>
    wait<ScanResult>((onDone, onFailed) => client.startScan(request, given, onDone, onFailed));
  const { partition, from: key, content } = wanted;
  const readers = content === 'values' ? null : client.directReaders(partition, settings);
  const pages: RecordPage[] = [];
  for (const reader of readers ?? []) {
    const result = yield* scan(
      { ...wanted, listed: [{ partition, key }] },
      { ...settings, reader },
    );
    if (result.coordinator === reader && result.pages[0]) pages.push(result.pages[0]);
  }
  return agreedPage(pages, readers?.length ?? 0) ?? (yield* scan(wanted, settings)).page;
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
  const wanted = countRequest(
    { partition, from: recordKey, to: keyAfter(recordKey), countMax: 1 },
    0,
  );
  const { page, count } = yield* wait<ScanResult>((onDone, onFailed) =>
    client.startScan(wanted, settings, onDone, onFailed),
  );
  return count + page.keys.length === 0 ? null : 'omitted';
}

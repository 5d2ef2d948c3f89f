/** Reads the items of an export. With a majority of the replicas they show one state, as in a listing (`pinned-listing.ts`). */

import type { RequestSettings } from '../client/client.ts';
import {
  type AllBucketsEnvironment,
  allKeys,
  type Scan,
  scanRecordBatches,
  scanRecords,
} from '../client/scans/scan.ts';
import { keyAfter, type RecordKey } from '../core/base/address.ts';
import { publicNames } from '../core/base/item-key.ts';
import { newestSequenceNumber } from '../core/clock/sequenced-record.ts';
import { isRingletError } from '../core/errors.ts';
import { PAGE_BYTES_MAX, PAGE_COUNT_MAX } from '../maps/api/reads/collected-pages.ts';
import { ListingPin, type PinEnvironment } from '../maps/api/reads/listing-pin.ts';
import { applyStates } from '../maps/api/reads/row-source.ts';
import { currentItem, type Item, type ItemLocation } from '../maps/contract/format/item.ts';
import type { KeyRange } from '../maps/contract/format/key-ranges.ts';
import { type ItemScanEnvironment, scanItems } from '../maps/contract/reads/item-scan.ts';
import type { OwnItems } from '../maps/contract/store/item-access.ts';
import type { LineRecord } from './record-line.ts';

export interface ItemsEnvironment extends AllBucketsEnvironment {
  readonly items: Pick<OwnItems, 'admission'> &
    ItemScanEnvironment['items'] &
    PinEnvironment['items'];
  readonly time: AllBucketsEnvironment['time'] &
    ItemScanEnvironment['time'] &
    PinEnvironment['time'];
  readonly pageCountMax?: number | undefined;
}

/** The number of replicas that an export reads. */
interface Quorum {
  readonly isMajority: boolean;
  /** True if the caller has passed `r`. */
  readonly isExplicit: boolean;
}

type Scanner = typeof scanItems;

interface ExportedItem {
  readonly key: RecordKey;
  readonly item: Item;
}

/**
 * Waits for the client's earlier writes and for crash recovery, and returns the items of some ranges.
 *
 * @throws {RingletError} The iterator throws RINGLET_SNAPSHOT_EXPIRED if it loses its state.
 */
export async function openItems(
  environment: ItemsEnvironment,
  scans: readonly Scan[],
  settings: RequestSettings,
  quorum: Quorum,
): Promise<AsyncIterable<LineRecord> | readonly LineRecord[]> {
  await environment.items.admission?.awaitEarlier('export', settings);
  if (settings.replication.r === 1) await awaitReplay(environment, settings);
  // An expired item counts, because a pending write may hold its expiry (`expiry-holds.ts`).
  if (!(await hasAny(environment, { ...allKeys.maps, includesExpired: true }, settings))) return [];
  const isPinned = await mayUseSequencer(environment, settings, quorum);
  let scanner: Scanner = scanItems;
  if (!isPinned) scanner = (await hasFences(environment, settings)) ? scanUnvoided : scanRecords;
  return recordsOf(pagesOf(environment, scans, settings, scanner, isPinned));
}

/**
 * Waits until the intents of a crashed process are replayed, for which a read of single copies waits only briefly. If
 * their nodes are down or have lost them, the export returns what the nodes have.
 */
async function awaitReplay(
  environment: ItemsEnvironment,
  settings: RequestSettings,
): Promise<void> {
  const intents = { ...allKeys.transactions, onLost: () => {} };
  if (!(await hasAny(environment, intents, { ...settings, skipsLostKeys: true }))) return;
  try {
    await environment.items.ready(settings);
  } catch (error) {
    const codes = [
      'RINGLET_UNAVAILABLE',
      'RINGLET_QUORUM_UNMET',
      'RINGLET_RECORD_CORRUPT',
    ] as const;
    if (!codes.some((code) => isRingletError(error, code))) throw error;
  }
}

/**
 * The sequencer resolves in-doubt writes and keeps the snapshot, but it needs a majority. With an explicit `r`, an export
 * also reads maps that nothing can write meanwhile, because they have another replication factor or an intent is lost.
 */
async function mayUseSequencer(
  { items }: ItemsEnvironment,
  settings: RequestSettings,
  { isMajority, isExplicit }: Quorum,
): Promise<boolean> {
  if (!isMajority) return false;
  try {
    await items.ready(settings);
    return true;
  } catch (error) {
    const isBlocked =
      isRingletError(error, 'RINGLET_OPTION_N') || isRingletError(error, 'RINGLET_RECORD_CORRUPT');
    if (isExplicit && isBlocked) return false;
    throw error;
  }
}

/** False if fences cannot be read without a majority. The export then keeps the void writes, like any other stale data. */
async function hasFences(
  environment: ItemsEnvironment,
  settings: RequestSettings,
): Promise<boolean> {
  const fences = { ...allKeys.fences, onLost: () => {} };
  if (!(await hasAny(environment, fences, { ...settings, skipsLostKeys: true }))) return false;
  return environment.items.ready(settings).then(
    () => true,
    () => false,
  );
}

/** Works like `scanRecords`, but omits the writes that fences have voided (`range-fences.ts`). */
async function* scanUnvoided(
  ...[environment, scan, settings]: Parameters<Scanner>
): ReturnType<Scanner> {
  for await (const batch of scanRecordBatches(environment, scan, settings)) {
    const page = [...batch];
    const locations = page.map(({ partition, key }) => ({ partition, recordKey: key }));
    const bounds = await environment.items.fenceBounds(locations, settings);
    yield* page.filter(({ record }, at) => newestSequenceNumber(record) >= bounds[at]!);
  }
}

/**
 * Returns true if the range contains a key. The export uses this to skip the crash recovery of maps
 * when there is nothing to recover, because that recovery writes to the cluster.
 */
async function hasAny(
  environment: ItemsEnvironment,
  scan: Scan,
  settings: RequestSettings,
): Promise<boolean> {
  const any = { ...scan, limit: 1, keysOnly: true };
  for await (const _ of scanRecords(environment, any, settings)) return true;
  return false;
}

const source = {
  order: 'ascending',
  rowsOf: ({ recordKey: key }: ItemLocation, item: Item): ExportedItem[] => [{ key, item }],
} as const;

/** @param isPinned True to yield each page as it was before the first one. */
async function* pagesOf(
  environment: ItemsEnvironment,
  scans: readonly Scan[],
  settings: RequestSettings,
  scanner: Scanner,
  isPinned: boolean,
): AsyncGenerator<readonly ExportedItem[], void, void> {
  const { pageCountMax = PAGE_COUNT_MAX } = environment;
  const options = { read: 'export', ranges: scans, needsExpired: false, isDrained: false } as const;
  const pin = isPinned ? new ListingPin(environment, options, settings) : null;
  const correct = async (page: readonly ExportedItem[], scanned: KeyRange) => {
    if (pin === null) return page;
    const { before } = await pin.advance({ scanned, passed: scanned });
    const span = { after: null, last: null };
    return applyStates<ExportedItem, never>(
      source,
      ({ key }) => key,
      page,
      before,
      span,
      pin.wallMs,
    );
  };
  try {
    pin?.releaseWith(correct);
    await pin?.open();
    for (const scan of scans) {
      let { from } = scan;
      let page: ExportedItem[] = [];
      let bytes = 0;
      for await (const { key, record } of scanner(environment, scan, settings)) {
        const item = currentItem(record, environment.time);
        if (item.value === null) continue;
        bytes += item.value.length;
        if (page.push({ key, item }) < pageCountMax && bytes < PAGE_BYTES_MAX) continue;
        const to = keyAfter(key);
        yield await correct(page, { from, to });
        [from, page, bytes] = [to, [], 0];
      }
      yield await correct(page, { from, to: scan.to });
    }
  } finally {
    pin?.release();
  }
}

async function* recordsOf(
  pages: AsyncIterable<readonly ExportedItem[]>,
): AsyncGenerator<LineRecord, void, void> {
  for await (const page of pages) {
    for (const { key, item } of page) {
      const names = publicNames(key);
      const values = [{ bytes: item.value!, expiresMs: item.expiresMs }];
      if (names.kind === 'map') yield { ...names, n: null, lastWriterWins: false, values };
    }
  }
}

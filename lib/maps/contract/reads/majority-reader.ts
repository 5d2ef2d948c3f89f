/**
 * The default reader of a cluster's maps, for one call of the application. It returns what a majority of
 * the replicas holds, from the sequencer's caches where it can (`cached-reads.ts`).
 */

import type { RequestSettings } from '../../../client/client.ts';
import { clockOf, type ScannedRecord } from '../../../client/scans/live-records.ts';
import type { Scan } from '../../../client/scans/scan.ts';
import { isIndexKey } from '../../../core/base/address.ts';
import { type Batches, mapBatches } from '../../../core/base/batches.ts';
import { requestEach } from '../../../core/base/lists.ts';
import { expiryOfRecord, mayExpire, SiblingCursor } from '../../../core/clock/sibling-cursor.ts';
import { NO_EXPIRY } from '../../../core/clock/version-set.ts';
import { acceptedCountOf } from '../../../core/config/limits.ts';
import type { ItemLocation } from '../format/item.ts';
import { currentItem, type Item } from '../format/item.ts';
import { type CacheReads, LOOKUP_COUNT_MAX } from '../store/host-access.ts';
import type { ItemReader, ItemScan, ListedRecord, ListedRow } from '../store/item-reads.ts';
import type { ListedKey } from '../store/listing.ts';
import type { MapEnvironment } from '../store/map-environment.ts';
import { readListedItem, scanItemBatches } from './item-scan.ts';

type Scanned = Omit<ScannedRecord, 'coordinator'>;

/** The approximate size of a cached item without its value. */
const ROW_BYTES = 80;

export class MajorityReader implements ItemReader {
  readonly mayBeStale = false;
  readonly listAtOnce: ItemReader['listAtOnce'];
  private readonly environment: MapEnvironment;
  private readonly settings: RequestSettings;
  private batched: RequestSettings | null = null;
  /** The size of the items that this call has read by key. */
  private readBytes = 0;

  constructor(environment: MapEnvironment, settings: RequestSettings) {
    this.environment = environment;
    this.settings = settings;
    const { host, isolation } = environment.items;
    if (host === null && isolation !== undefined && settings.location === undefined)
      this.listAtOnce = (request) => isolation.list(request, 0, settings);
  }

  list(scan: ItemScan): Batches<ListedRecord> {
    const time = clockOf(scan, this.environment.time);
    return this.scan(scan, false, (found) => listedItem(found, time));
  }

  keys(scan: ItemScan): Batches<ListedKey> {
    return this.scan(scan, true, listedKey);
  }

  private scan<Found>(
    given: ItemScan,
    keysOnly: boolean,
    convert: (found: Scanned) => Found,
  ): Batches<Found | ListedRow> {
    const { environment, settings } = this;
    const { from, to, order, limit, home, isHomeOnly = false, includesExpired = false } = given;
    const cached = environment.items.host?.cached;
    const readNodes = (scan: Scan) => scanItemBatches(environment, scan, settings);
    // Backfills and purges need the records themselves, including those that no reader sees.
    if (
      !includesExpired &&
      home !== undefined &&
      cached?.accepts(isHomeOnly ? home : null, settings)
    )
      return cached.scan(
        { from, to, order, limit, home, isHomeOnly, keysOnly, asOfMs: given.asOfMs },
        settings,
        readNodes,
        convert,
      );
    // Index entries have empty values, so removing those would cost time and save nothing.
    return mapBatches(readNodes({ ...given, keysOnly: keysOnly && !isIndexKey(from) }), convert);
  }

  read(location: ItemLocation): Promise<Item> {
    return this.environment.items.read(location, this.batchedSettings());
  }

  async readMany(locations: readonly ItemLocation[], name: string | null): Promise<Item[]> {
    const cached = this.environment.items.host?.cached;
    if (locations.length > LOOKUP_COUNT_MAX) this.readBytes = Number.POSITIVE_INFINITY;
    else if (locations.length > 0 && cached?.accepts(null, this.settings)) {
      const known = cached.getMany(locations, this.isStreaming(cached) ? 'stream' : 'read');
      const missed = locations.filter((_, at) => known[at] === null);
      const first = locations.find((_, at) => known[at] !== null) ?? locations[0]!;
      const pause = cached.onHit('get', known.length - missed.length, first.recordKey);
      if (pause !== null) await pause;
      if (missed.length === 0) return this.measure(known as Item[]);
      // The items of a listing exist, so the rest of their groups would not be needed.
      const loading = name === null ? null : cached.loadGroups(missed, this.settings);
      if (loading !== null) await loading;
      return this.measure(await this.readEach(locations, name, known));
    }
    return this.readEach(locations, name, []);
  }

  private readEach(
    locations: readonly ItemLocation[],
    name: string | null,
    known: readonly (Item | null)[],
  ): Promise<Item[]> {
    const countMax = acceptedCountOf(this.environment.limits);
    if (name !== null)
      return requestEach(name, locations, (one, at) => known[at] ?? this.read(one), countMax);
    const settings = this.batchedSettings();
    return Promise.all(
      locations.map((one, at) => known[at] ?? readListedItem(this.environment, one, settings)),
    );
  }

  private measure(items: Item[]): Item[] {
    for (const { value } of items) this.readBytes += ROW_BYTES + (value?.length ?? 0);
    return items;
  }

  private isStreaming(cached: CacheReads | undefined): boolean {
    return this.readBytes > (cached?.allowanceBytes ?? 0);
  }

  private batchedSettings(): RequestSettings {
    const isStreaming = this.isStreaming(this.environment.items.host?.cached);
    if (this.batched?.isStreaming !== isStreaming)
      this.batched = { ...this.settings, isBatched: true, isStreaming };
    return this.batched;
  }
}

export function listedItem(
  { key, record }: Scanned,
  time: { readonly wallMs: number },
): ListedRecord {
  return { key, item: currentItem(record, time) };
}

export function listedKey({ key, partition, record }: Scanned): ListedKey {
  // If the record has siblings, a keys-only scan cannot tell whether the newest one is a delete.
  const isKnownToExist = new SiblingCursor(record).count === 1;
  return {
    key,
    partition,
    expiresMs: mayExpire(record) ? expiryOfRecord(record) : NO_EXPIRY,
    isKnownToExist,
  };
}

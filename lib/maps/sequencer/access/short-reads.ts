/**
 * Executes short reads as a whole, for snapshots and for callers in other threads and processes.
 *
 * A read of cached rows is synchronous and fails at any pending key, so it sees one state. Otherwise, the rows come
 * from the nodes and fill the cache, and the result has the commits that overlap them. A read that is large,
 * or that the caches may not serve, is left to its caller, so that it neither blocks this thread nor hides a fault.
 * After a crash, short listings run here too, although they bypass the cache.
 */

import type { RequestSettings } from '../../../client/request.ts';
import { rangeAfter } from '../../../client/scans/page.ts';
import {
  indexPrefix,
  mapPrefix,
  type RecordKey,
  splitRecordKey,
} from '../../../core/base/address.ts';
import { mapList } from '../../../core/base/map-list.ts';
import { run } from '../../../core/base/steps.ts';
import { isRingletError } from '../../../core/errors.ts';
import { partitionOfItem } from '../../../core/ring/item-locations.ts';
import type { Item, ItemLocation } from '../../contract/format/item.ts';
import { type EntryRange, type KeyRange, mapRangeOf } from '../../contract/format/key-ranges.ts';
import type { MapIndex } from '../../contract/format/map-index.ts';
import { EntryMerge, type EntryStore } from '../../contract/reads/entry-merge.ts';
import { listExisting, scanItems } from '../../contract/reads/existing-rows.ts';
import { MajorityReader } from '../../contract/reads/majority-reader.ts';
import { ownCopy, readInOneState } from '../../contract/reads/named-items.ts';
import { readWindowOf } from '../../contract/reads/read-window.ts';
import type { CachedEntries } from '../../contract/store/host-access.ts';
import type { ItemScan } from '../../contract/store/item-reads.ts';
import {
  coveredBy,
  itemOf,
  type ListedEntry,
  type ListRequest,
  type ListResult,
  type LocatedEntry,
  locateItem,
  positionOf,
  type ShortListing,
} from '../../contract/store/listing.ts';
import type { MapEnvironment } from '../../contract/store/map-environment.ts';
import type { EntryCounter } from '../counts/entry-counter.ts';
import type { Sequencer } from '../sequencer.ts';
import type { ExpiryHold } from '../tracking/expiry-holds.ts';

const RESULT_BYTES_MAX = 1024 * 1024;
/** A read from the nodes lists this many further rows, which replace those that overlapping commits remove. */
const SPARE_COUNT = 4;
/** A transaction that runs out of cached rows reads this many for those that wait behind it. */
const AHEAD_COUNT = 64;
/** It waits only this long for them, because one that it does not need may be unavailable. */
const AHEAD_MS_MAX = 100;
const NONE: readonly never[] = [];

interface ShortReadsOptions {
  readonly sequencer: Sequencer;
  readonly counter: EntryCounter;
  readonly environmentOf: () => MapEnvironment;
}

export class ShortReads {
  private readonly options: ShortReadsOptions;

  constructor(options: ShortReadsOptions) {
    this.options = options;
  }

  /** See `HostAccess.indexesOf`. */
  indexesOf(map: string, settings: RequestSettings): readonly MapIndex[] | null {
    const { isClosed, cached, indexes } = this.options.sequencer;
    return !isClosed && cached?.accepts(null, settings) && indexes.isCurrent(map, NONE)
      ? indexes.indexesOf(map)
      : null;
  }

  /** See `IsolationAccess.readMany`. */
  async readMany(
    locations: readonly ItemLocation[],
    settings: RequestSettings,
  ): Promise<readonly Item[] | null> {
    const environment = this.options.environmentOf();
    if (this.options.sequencer.cached?.accepts(null, settings) !== true) return null;
    const window = readWindowOf(environment, splitRecordKey(locations[0]!.recordKey).name);
    if (locations.length * window.expectedBytes > RESULT_BYTES_MAX) {
      // The expected size must be able to fall again.
      window.onValue(null);
      return null;
    }
    const items = await readInOneState(
      environment,
      new MajorityReader(environment, settings),
      locations,
      settings,
    );
    for (const { value } of items) window.onValue(value);
    return bytesOf(items) > RESULT_BYTES_MAX ? null : items;
  }

  /** See `IsolationAccess.list`. */
  list(request: ListRequest, session: number, settings: RequestSettings): Promise<ListResult> {
    return session === 0
      ? this.listCurrent(request, settings)
      : this.listInSession(request, session, settings);
  }

  private async listCurrent(request: ListRequest, settings: RequestSettings): Promise<ListResult> {
    const cached = this.listCached(request, settings, undefined, RESULT_BYTES_MAX);
    if (cached === null) return this.listMissed(request, 0, undefined, settings);
    const pause = this.onListed(request, cached);
    if (pause !== null) await pause;
    return cached;
  }

  /** Transactions that each take the first row of a range, such as a free seat, skip the rows that others have taken. */
  private async listInSession(
    request: ListRequest,
    session: number,
    settings: RequestSettings,
  ): Promise<ListResult> {
    const { snapshots } = this.options.sequencer;
    const asOfMs = snapshots.timeOf(session);
    const contending = snapshots.contending(session);
    let lastRemoved = null as RecordKey | null;
    const recordIfRemoved = (key: RecordKey): boolean => {
      const isRemoved = contending!.isRemoved(key);
      if (isRemoved) lastRemoved = key;
      return isRemoved;
    };
    const readCache = () =>
      this.listCached(request, settings, asOfMs, RESULT_BYTES_MAX, contending && recordIfRemoved);
    const cached = readCache();
    let listing =
      cached ??
      (await this.listMissed(request, session, asOfMs, settings).finally(
        snapshots.beginCall(session),
      ));
    if (listing === null) return null;
    let reads = readsOf(request, listing);
    if (snapshots.mayWait(session))
      await new Promise((resolve, reject) =>
        run(snapshots.reserveHot(session, ...reads, settings), resolve, reject),
      );
    if (contending !== null) {
      contending.catchUp(...reads);
      lastRemoved ??=
        listing.rows.find(({ listed }) => contending.isRemoved(listed.key))?.listed.key ?? null;
    }
    // A removal can be withdrawn, so nothing may be awaited between skipping its row and collecting the states.
    if (lastRemoved !== null) {
      listing = readCache();
      if (listing === null) {
        await this.readAhead(request, lastRemoved, settings).finally(snapshots.beginCall(session));
        listing = readCache();
      }
      if (listing === null) return null;
      reads = readsOf(request, listing);
    }
    const states = snapshots.replacedIn(session, ...reads);
    const pause = cached && this.onListed(request, cached);
    if (pause !== null) await pause;
    return { ...listing, states };
  }

  /** Fills the cache with the rows after a key. If that fails, the caller's own scan reports the error. */
  private async readAhead(
    request: ListRequest,
    key: RecordKey,
    settings: RequestSettings,
  ): Promise<void> {
    const ahead = {
      ...request,
      after: positionOf(request, key),
      count: request.count + AHEAD_COUNT,
    };
    await Promise.race([
      this.listMissed(ahead, 0, undefined, settings).catch(() => null),
      this.options.environmentOf().time.sleep(AHEAD_MS_MAX, true),
    ]);
  }

  listCached(
    request: ListRequest,
    settings: RequestSettings,
    asOfMs?: number,
    bytesMax?: number,
    skips?: CachedEntries['skips'] | null,
  ): ShortListing | null {
    const index = this.indexOf(request, settings);
    if (index === undefined) return null;
    const cached = this.options.sequencer.cached!;
    const cache = cached.openEntries(asOfMs);
    const { wallMs } = cache.time;
    const { holds } = this.options.sequencer;
    const isHeld = (hold: ExpiryHold) =>
      request.selected.some(({ ranges }) => ranges.some((range) => holds.overlaps(hold, range)));
    if (asOfMs === undefined && holds.due(settings.enclosing).some(isHeld)) return null;
    const merge = new EntryMerge(request.selected, request.order, request.after);
    const listed = merge.take(request.count, skips ? { ...cache, skips } : cache);
    const { hasEnded } = merge;
    if (listed.length < request.count && !hasEnded) return null;
    const rows = this.locate(request, index, listed);
    const items = cached.peekAll(
      mapList(rows.slice(this.unreadCountOf(request)), itemOf),
      wallMs,
      bytesMax ?? cached.allowanceBytes,
    );
    return items && { rows, items, hasEnded, states: NONE, wallMs };
  }

  onListed({ map, index }: ListRequest, { rows, items }: ShortListing): Promise<void> | null {
    const cached = this.options.sequencer.cached!;
    const pause = cached.onHit(
      'scan',
      rows.length,
      (index === 0 ? mapPrefix(map) : indexPrefix(map, index)) as RecordKey,
    );
    if (index === 0 || items.length === 0) return pause;
    return (
      cached.onHit('get', items.length, rows[rows.length - items.length]!.location.recordKey) ??
      pause
    );
  }

  /** Returns the index of a request, `null` if it has none, or `undefined` if the request cannot be served. */
  private indexOf(
    { map, index }: ListRequest,
    settings: RequestSettings,
    mayBeInDoubt = false,
  ): MapIndex | null | undefined {
    const indexes =
      this.indexesOf(map, settings) ?? (mayBeInDoubt ? this.indexesInDoubtOf(map, settings) : null);
    return indexes !== null && index === 0
      ? null
      : indexes?.find(({ id, isWhole }) => id === index && isWhole);
  }

  /** Works like {@link indexesOf} if only the comparison of replicas after a crash keeps the caches off. */
  private indexesInDoubtOf(map: string, settings: RequestSettings): readonly MapIndex[] | null {
    const { isClosed, isRecovered, isSettled, isDiskFull, cached, indexes } =
      this.options.sequencer;
    const isComparing = isRecovered && !isSettled && !isClosed && !isDiskFull;
    return isComparing && cached?.acceptsOnceSettled(settings) && indexes.isCurrent(map, NONE)
      ? indexes.indexesOf(map)
      : null;
  }

  /** An entry stands for its item only in a range that has no stale entries. */
  private unreadCountOf({ map, index: id, selected, unreadCount }: ListRequest): number {
    if (unreadCount === 0 || id === 0) return unreadCount;
    const ranges = selected.flatMap((one) => one.ranges);
    return this.options.counter.exactVersion({ map, id, ranges }) === null ? 0 : unreadCount;
  }

  private locate(
    { map: name }: ListRequest,
    index: MapIndex | null,
    entries: readonly ListedEntry[],
  ): LocatedEntry[] {
    const { ring } = this.options.environmentOf();
    const prefix = mapPrefix(name);
    const map = { name, partitionOf: (key: RecordKey) => partitionOfItem(ring, prefix, key) };
    return mapList(entries, (listed) =>
      index === null
        ? { listed, values: '', location: { partition: listed.partition, recordKey: listed.key } }
        : locateItem(map, index, listed),
    );
  }

  private async listMissed(
    request: ListRequest,
    session: number,
    asOfMs: number | undefined,
    settings: RequestSettings,
  ): Promise<ListResult> {
    const indexOf = () => this.indexOf(request, settings, session === 0);
    const index = indexOf();
    if (index === undefined) return null;
    const { items } = this.options.environmentOf();
    const isolation = items.isolation!;
    const range =
      index === null
        ? request.selected[0]!.ranges[0]!
        : mapRangeOf(mapPrefix(request.map) as RecordKey);
    const readerId = session === 0 ? await isolation.follow(range, settings) : 0;
    try {
      const found = await this.readRows(request, index, session, asOfMs, settings);
      if (found === null) return null;
      // A row without its item can be trusted only at a moment when it is cached.
      if (found.items.length < found.rows.length)
        return this.listCached(request, settings, asOfMs, RESULT_BYTES_MAX);
      const ranges = index === null ? coveredBy(request, found) : [range];
      const commits =
        asOfMs === undefined
          ? await isolation.commitsOf(readerId, ranges, index === null, settings)
          : { states: NONE, wallMs: asOfMs };
      if (commits === null || indexOf() === undefined) return null;
      return { ...found, ...commits };
    } catch (error) {
      // The caller's own scan yields the rows before the one that cannot be read.
      if (isRingletError(error, 'RINGLET_RECORD_CORRUPT')) return null;
      throw error;
    } finally {
      if (readerId !== 0) void isolation.close(readerId, settings);
    }
  }

  /** Returns `null` if the values are too large. */
  private async readRows(
    request: ListRequest,
    index: MapIndex | null,
    session: number,
    asOfMs: number | undefined,
    settings: RequestSettings,
  ): Promise<Pick<ShortListing, 'rows' | 'items' | 'hasEnded'> | null> {
    const { map, selected, order, after } = request;
    const environment = this.options.environmentOf();
    const cached = this.options.sequencer.cached!;
    const reader = new MajorityReader(environment, settings);
    const scanOf = ({ from, to, partition }: EntryRange, limit: number): ItemScan => ({
      from,
      to,
      order,
      limit,
      asOfMs,
      home: partition ?? partitionOfItem(environment.ring, '', from),
      isHomeOnly: partition !== null,
    });
    const count = request.count + (session === 0 && request.count > 1 ? SPARE_COUNT : 0);
    const unreadCount = this.unreadCountOf(request);
    const entries: ListedEntry[] = [];
    const items: Item[] = [];
    let bytes = 0;
    if (index === null && unreadCount === 0) {
      const { start, ranges } = selected[0]!;
      for await (const batch of listExisting(
        reader,
        rangeAfter(scanOf(ranges[0]!, count), start, after),
        scanItems,
      )) {
        for (const { key, item } of batch) {
          entries.push({
            key,
            partition: partitionOfItem(environment.ring, mapPrefix(map), key),
            isKnownToExist: true,
          });
          items.push(item);
          bytes += item.value!.length;
          if (bytes > RESULT_BYTES_MAX) return null;
        }
      }
      return {
        rows: this.locate(request, index, entries),
        items,
        hasEnded: entries.length < count,
      };
    }
    const store: EntryStore = {
      cache: () =>
        selected.length > 1 && cached.accepts(null, settings) ? cached.openEntries(asOfMs) : null,
      onHit: (entryCount) =>
        cached.onHit('scan', entryCount, indexPrefix(map, request.index) as RecordKey),
      list: (range, limit) => reader.keys(scanOf(range, limit)),
    };
    for await (const batch of new EntryMerge(selected, order, after).list(count, store))
      entries.push(...batch);
    const rows = this.locate(request, index, entries);
    const window = readWindowOf(environment, map);
    for (let at = unreadCount; at < rows.length; at = unreadCount + items.length) {
      const part = rows.slice(at, at + window.countMax).map(itemOf);
      const found = await (session === 0
        ? reader.readMany(part, null)
        : environment.items.isolation!.readSnapshot(session, part, settings));
      for (const { value } of found) window.onValue(value);
      items.push(...found.map(ownCopy));
      bytes += bytesOf(found);
      if (bytes > RESULT_BYTES_MAX) return null;
    }
    return { rows, items, hasEnded: rows.length < count };
  }
}

/** Returns the ranges that a listing has read, and the items that it has read with them. */
function readsOf(
  request: ListRequest,
  listing: ShortListing,
): [KeyRange[], readonly ItemLocation[]] {
  return [coveredBy(request, listing), request.index === 0 ? NONE : listing.rows.map(itemOf)];
}

function bytesOf(items: readonly Item[]): number {
  return items.reduce((sum, { value }) => sum + (value?.length ?? 0), 0);
}

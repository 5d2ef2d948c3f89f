/**
 * Serves the scans, batched reads and counts of the sequencer's thread from its caches, and fills those
 * caches with what it has to read from the nodes.
 *
 * Invariant: a cache hides no fault. It is used only while a majority of each partition would respond
 * (`read-shortcuts.ts`), and while no observer must see the messages of the read.
 */

import type { Client, RequestSettings } from '../../../client/client.ts';
import { clockOf, type ScannedRecord } from '../../../client/scans/live-records.ts';
import type { Scan } from '../../../client/scans/scan.ts';
import { isIndexKey, type PartitionId, type RecordKey } from '../../../core/base/address.ts';
import { type Batches, mapBatches } from '../../../core/base/batches.ts';
import type { Clocks } from '../../../core/base/time.ts';
import { NO_EXPIRY } from '../../../core/clock/version-set.ts';
import { checkAborted } from '../../../core/errors.ts';
import type { ItemLocation } from '../../contract/format/item.ts';
import { type Item, itemAt } from '../../contract/format/item.ts';
import type { KeyRange } from '../../contract/format/key-ranges.ts';
import { groupOf } from '../../contract/format/key-ranges.ts';
import { type CachedEntries, LOOKUP_COUNT_MAX } from '../../contract/store/host-access.ts';
import type { ListedRow } from '../../contract/store/item-reads.ts';
import type { ExpiryHolds } from '../tracking/expiry-holds.ts';
import type { WriteTracker } from '../tracking/write-tracker.ts';
import type { CountCache } from './count-cache.ts';
import { GroupLoader } from './group-loader.ts';
import { MapLoader } from './map-loader.ts';
import { RangeFiller } from './range-filler.ts';
import { ReadAhead } from './read-ahead.ts';
import { type Lookup, newestWriteOf, type RowCache } from './row-cache.ts';
import type { RowCursor } from './row-cursor.ts';

/** The methods that a client needs for reads from the sequencer's caches. */
export type CachingClient = Pick<
  Client,
  'get' | 'startRange' | 'mayRecallRange' | 'countRecalled' | 'readCounts'
> &
  Partial<Pick<Client, 'reportCached'>>;

interface CachedReadsOptions {
  readonly rows: RowCache;
  readonly counts: CountCache;
  readonly tracker: WriteTracker;
  readonly client: CachingClient;
  readonly time: Clocks;
  /** True if the nodes' records are what a linearizable read would return. */
  readonly isSettled: () => boolean;
}

/** The number of rows after which a scan checks the nodes' health again. */
const BATCH_COUNT_MAX = 256;
/** After this many reads of single keys in a batch, a scan reads the rest of its range from the nodes. */
const POINT_READ_COUNT_MAX = 4;
/** A batched read loads groups only if it has at least this many misses for each one beyond the first. */
const GROUP_MISS_COUNT_MIN = 8;
const BEFORE_EXPIRY = { wallMs: 0 };

export class CachedReads {
  readonly counts: CountCache;
  readonly groups: GroupLoader;
  readonly maps: MapLoader;
  /** The number of bytes after which a listing counts as a stream, and stops displacing other rows. */
  readonly allowanceBytes: number;
  private readonly options: CachedReadsOptions;
  private readonly readAhead = new ReadAhead();

  constructor(options: CachedReadsOptions) {
    this.options = options;
    this.counts = options.counts;
    this.groups = new GroupLoader(options.rows, options.client);
    this.maps = new MapLoader(options.rows, options.client);
    this.allowanceBytes = options.rows.allowanceBytes;
  }

  /** True if a read of one partition, or of all if it is `null`, may use the caches now. */
  accepts(partition: PartitionId | null, settings: RequestSettings): boolean {
    const { rows, client, isSettled } = this.options;
    if (!rows.isEnabled || !isSettled()) return false;
    return client.mayRecallRange(partition, settings);
  }

  /** True if {@link accepts} would accept a read of all partitions if no write were in doubt. */
  acceptsOnceSettled(settings: RequestSettings): boolean {
    const { rows, client } = this.options;
    return rows.isEnabled && client.mayRecallRange(null, settings);
  }

  /** Counts a request that needed no message. Returns a promise if other work must run first. */
  onHit(kind: 'get' | 'scan', rowCount: number, key: RecordKey): Promise<void> | null {
    return this.options.client.countRecalled(kind, rowCount, key);
  }

  // ------------------------------------------------------------------------------ Batched reads

  /** Returns the cached items, with `null` for those that the caller must read. */
  getMany(locations: readonly ItemLocation[], lookup: Lookup): (Item | null)[] {
    const { rows, client, time } = this.options;
    const { wallMs } = time;
    const items: (Item | null)[] = [];
    for (const { recordKey } of locations) {
      const found = rows.get(recordKey, lookup);
      if (found !== null) client.readCounts.add(true, found.value === null);
      items.push(found && itemAt(found, wallMs));
    }
    return items;
  }

  /** See `ItemAccess.readCached`. */
  getAll(
    locations: readonly ItemLocation[],
    settings: RequestSettings,
    holds: ExpiryHolds,
  ): Promise<Item[]> | null {
    if (locations.length > LOOKUP_COUNT_MAX || !this.accepts(null, settings)) return null;
    const items = this.peekAll(locations, this.options.time.wallMs, Number.POSITIVE_INFINITY);
    if (items === null || (holds.isAnyDue && items.some(({ value }) => value === null)))
      return null;
    return (
      this.onHit('get', items.length, locations[0]!.recordKey)?.then(() => items) ??
      Promise.resolve(items)
    );
  }

  /**
   * Returns items if all of them are cached and their values fit in `bytesMax`, and otherwise `null`. The
   * caller must call {@link accepts} before, and {@link onHit} after.
   */
  peekAll(locations: readonly ItemLocation[], wallMs: number, bytesMax: number): Item[] | null {
    const { rows, client } = this.options;
    const items: Item[] = [];
    let absentCount = 0;
    let bytes = 0;
    for (const { recordKey } of locations) {
      const found = rows.get(recordKey, 'read');
      if (found === null || bytes > bytesMax) return null;
      if (found.value === null) absentCount++;
      else bytes += found.value.length;
      items.push(itemAt(found, wallMs));
    }
    for (let at = 0; at < items.length; at++) client.readCounts.add(true, at < absentCount);
    return items;
  }

  /** Loads the groups of keys that have missed, if they are in few groups. Returns `null` otherwise. */
  loadGroups(missed: readonly ItemLocation[], settings: RequestSettings): Promise<unknown> | null {
    const byGroup = new Map<RecordKey | null, ItemLocation>();
    for (const location of missed) byGroup.set(groupOf(location.recordKey), location);
    if (byGroup.has(null) || (byGroup.size - 1) * GROUP_MISS_COUNT_MIN > missed.length) return null;
    if (!this.options.rows.admitsMiss('read')) return null;
    const load = (location: ItemLocation) =>
      new Promise<void>((resolve) => this.groups.load(location, settings, resolve) || resolve());
    return Promise.all(Array.from(byGroup.values(), load));
  }

  // -------------------------------------------------------------------------------------- Scans

  /** Returns the cursors for one synchronous read. The caller must first call {@link accepts}. */
  openEntries(asOfMs?: number): CachedEntries {
    const { rows, tracker, time } = this.options;
    tracker.checkLosses();
    return { time: { wallMs: asOfMs ?? time.wallMs }, rows };
  }

  /** Caches the count of a range if all of its rows are cached, unless it has more than `countMax`. */
  countRows({ from, to }: KeyRange, basis: object, countMax: number, asOfMs?: number): void {
    const { rows, time } = this.openEntries(asOfMs);
    const cursor = rows.openCursor({ from, to, order: 'descending', keysOnly: true });
    const tally = { count: 0, validFromMs: time.wallMs, validUntilMs: NO_EXPIRY };
    for (let row = cursor.next(time); row !== null; row = cursor.next(time)) {
      if (++tally.count > countMax) return;
      tally.validUntilMs = Math.min(tally.validUntilMs, row.expiresMs!);
    }
    if (!cursor.isComplete || cursor.unknown !== null) return;
    const measuring = this.counts.begin({ from, to }, basis, time.wallMs);
    if (measuring !== null) this.counts.end(measuring, tally);
  }

  /**
   * Lists the entries of one value for a write that claims it, including the expired ones. Returns `null` if
   * the caller must read the nodes.
   */
  entriesOfValue({ from, to, home }: Scan, settings: RequestSettings): ListedRow[] | null {
    const { rows, tracker } = this.options;
    if (!this.accepts(home!, settings)) return null;
    tracker.checkLosses();
    const cursor = rows.openCursor({ from, to, order: 'ascending', keysOnly: true }, true);
    const first = cursor.next(BEFORE_EXPIRY);
    // A value with several entries is rare, and may have any number of them.
    if (first === null || cursor.next(BEFORE_EXPIRY) === null) {
      if (cursor.isComplete && cursor.unknown === null) return first === null ? [] : [first];
      this.maps.onEntryMiss(from, settings);
    }
    return null;
  }

  /**
   * Yields cached rows up to the first gap that is not complete, and then the rest from the nodes. A scan that
   * reads ahead (`read-ahead.ts`) returns to the cache behind the gap.
   *
   * @param readNodes Scans the nodes.
   * @param convert Converts a record from the nodes.
   */
  async *scan<Found>(
    scan: Scan,
    settings: RequestSettings,
    readNodes: (scan: Scan) => Batches<ScannedRecord>,
    convert: (found: Omit<ScannedRecord, 'coordinator'>) => Found,
  ): Batches<Found | ListedRow> {
    const { rows, tracker } = this.options;
    const time = clockOf(scan, this.options.time);
    const home = scan.isHomeOnly === true ? scan.home! : null;
    const cursor = rows.openCursor(scan);
    const progress = { leftCount: scan.limit, batchCount: 0 };
    for (let readCount = 0; ; ) {
      tracker.checkLosses();
      let isAbandoned = true;
      try {
        yield this.batchOf(cursor, progress, time, settings.signal);
        isAbandoned = false;
      } finally {
        // A trace must also show the rows of a consumer that has stopped within the batch.
        if (isAbandoned && progress.batchCount > 0)
          this.options.client.reportCached?.('scan', progress.batchCount, scan.from);
      }
      const isDone = progress.leftCount === 0 || (cursor.isComplete && cursor.unknown === null);
      const pause =
        isDone || progress.batchCount > 0
          ? this.onHit('scan', progress.batchCount, scan.from)
          : null;
      if (pause !== null) await pause;
      if (isDone) return this.readAhead.onHit(scan);
      const { unknown } = cursor;
      if (unknown !== null) {
        const record = await this.readRow(unknown, settings);
        checkAborted('Scan', settings.signal);
        const { value, expiresMs } = newestWriteOf(record);
        if (value !== null && expiresMs > time.wallMs) {
          progress.leftCount--;
          yield [
            convert({ key: unknown.recordKey, partition: unknown.partition, record: record! }),
          ];
        }
        if (progress.leftCount === 0 || cursor.isComplete) return;
        if (++readCount === POINT_READ_COUNT_MAX) break;
      } else if (progress.batchCount < BATCH_COUNT_MAX) break;
      else readCount = 0;
      if (!this.accepts(home, settings)) break;
    }
    const { from, to } = cursor;
    // Index entries have empty values, so removing those would cost time and save nothing.
    const keysOnly = scan.keysOnly && !isIndexKey(from);
    const rest = { ...scan, from, to, limit: progress.leftCount, keysOnly };
    if (isIndexKey(from) && home !== null && scan.limit === 1)
      this.maps.onEntryMiss(from, settings);
    const filler = rows.admitsMiss('read')
      ? new RangeFiller(rows, rest, this.readAhead)
      : undefined;
    // Rows that nobody has asked for must not displace others.
    const expectedCount = rows.admitsMiss('stream') ? this.readAhead.take(rest) : rest.limit;
    const gap = expectedCount > rest.limit ? rows.gapOf(rest, expectedCount) : rest;
    try {
      const records = readNodes({ ...rest, ...gap, expectedCount, listener: filler });
      yield* mapBatches(records, (found) => {
        progress.leftCount--;
        return convert(found);
      });
    } finally {
      filler?.close();
    }
    const beyond = scan.order === 'ascending' ? { from: gap.to, to } : { from, to: gap.from };
    if (progress.leftCount === 0 || beyond.from >= beyond.to) return;
    const next = { ...scan, ...beyond, limit: progress.leftCount };
    if (this.accepts(home, settings)) yield* this.scan(next, settings, readNodes, convert);
    else yield* mapBatches(readNodes({ ...next, keysOnly }), convert);
  }

  private *batchOf(
    cursor: RowCursor,
    progress: { leftCount: number; batchCount: number },
    time: Pick<Clocks, 'wallMs'>,
    signal: AbortSignal | null,
  ): Iterable<ListedRow> {
    for (
      progress.batchCount = 0;
      progress.batchCount < BATCH_COUNT_MAX && progress.leftCount > 0;
    ) {
      checkAborted('Scan', signal);
      const row = cursor.next(time);
      if (row === null) return;
      progress.leftCount--;
      progress.batchCount++;
      yield row;
    }
  }

  /** Reads a key that interrupts a complete range, with the same guarantees as a page. */
  private async readRow(
    location: ItemLocation,
    settings: RequestSettings,
  ): Promise<Uint8Array | null> {
    const { rows, client } = this.options;
    const fill = rows.admitsMiss('read') ? rows.beginFill(location) : null;
    let agreed = null;
    try {
      const { record, isAgreed } = await client.get(
        location.partition,
        location.recordKey,
        'quorum',
        settings,
      );
      if (isAgreed) agreed = newestWriteOf(record);
      return record;
    } finally {
      if (fill !== null) rows.endFill(fill, agreed);
    }
  }
}

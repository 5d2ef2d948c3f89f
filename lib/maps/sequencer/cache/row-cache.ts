/**
 * The sequencer's ordered cache of items and index entries. Every write passes through the sequencer, and
 * the directory's lock excludes other writers. The cache therefore stays current without a lease, and it
 * can know that a range which it has read is still complete. It follows the writes through the write
 * tracker, and quorum reads fill it.
 *
 * Invariants:
 *
 * 1. A row that is not unknown shows the last commit of its key, which a majority holds.
 * 2. A pending key has an unknown row, or is in no complete range. Another thread may already have read
 *    its new value from the nodes, so the old one must not be returned.
 * 3. A read fills no key whose write has overlapped it, and fills nothing if it has overlapped a possible
 *    data loss or if an earlier process may have left writes in doubt.
 * 4. A possible data loss removes all rows that it can affect.
 */

import { END_KEY, isIndexKey, MAP_START, type RecordKey } from '../../../core/base/address.ts';
import { assert } from '../../../core/base/assert.ts';
import type { StepTiming } from '../../../core/base/time.ts';
import { expiryOfRecord, SiblingCursor } from '../../../core/clock/sibling-cursor.ts';
import type { Probe } from '../../../core/runtime/actor.ts';
import type { FoundRecord } from '../../../core/scan/compare-rows.ts';
import type { ItemLocation } from '../../contract/format/item.ts';
import {
  currentItem,
  type FoundItem,
  type ItemWrite,
  NO_ITEM,
} from '../../contract/format/item.ts';
import type { KeyRange } from '../../contract/format/key-ranges.ts';
import type { WriteHistory } from '../tracking/write-history.ts';
import {
  ABSENT_MS,
  type Commit,
  type Loss,
  type PendingEntry,
  type WriteObserver,
  type WriteTracker,
} from '../tracking/write-tracker.ts';
import { WrittenKeys } from '../tracking/written-keys.ts';
import { EmptyRanges } from './empty-ranges.ts';
import { type CacheSize, RowBudget, totalBytesOf } from './row-budget.ts';
import { RowCursor } from './row-cursor.ts';
import { rowBytesOf } from './row-table.ts';
import {
  COMPLETE,
  EMPTY,
  KNOWN,
  LISTED,
  Rows,
  STATE_MASK,
  UNKNOWN,
  USED,
  WRITTEN,
} from './rows.ts';

interface RowCacheOptions extends CacheSize {
  readonly tracker: WriteTracker;
  readonly history: WriteHistory;
  readonly time: StepTiming;
  readonly client: { readonly readCacheUsedBytes?: number };
  /** True if no write of an earlier process can still appear. */
  readonly isSettled: () => boolean;
  readonly probe?: Probe | undefined;
}

/** Which rows a lookup accepts, and whether it protects them from eviction. */
export type Lookup =
  /** Any row that shows the item's value. */
  | 'read'
  /** The same for a long listing, which must not displace the working set. */
  | 'stream'
  /** Only a row with a sequence number, which a change must exceed even if the item is deleted. */
  | 'change'
  /** Only a row that comes from a write. */
  | 'written'
  /** The same, but only once. */
  | 'take';

/** The permission of one quorum read to fill the row of its key. */
export interface PointFill {
  readonly location: ItemLocation;
}

/** The result of caching one page of a scan. */
export interface FilledPage {
  readonly rowCount: number;
  /** The size of the rows, even if they were not admitted. */
  readonly bytes: number;
  /** The number of rows that the page has added to the complete ranges. */
  readonly addedCount: number;
}

/** One scan, and bulk writes between two scans, may add this fraction of the cache's size. */
const ALLOWANCE_FRACTION = 1 / 32;
/** Each range that is being read adds work to every write. */
const RANGE_FILL_COUNT_MAX = 64;
/** Reading a complete range of this many rows again costs more than a further request behind it. */
const LONG_RANGE_COUNT = 128;
const BEFORE_ALL = { wallMs: Number.NEGATIVE_INFINITY };

export class RowCache implements WriteObserver {
  readonly from = MAP_START as RecordKey;
  readonly to: RecordKey = END_KEY;
  /** The number of bytes that one scan may add. */
  readonly allowanceBytes: number;
  private readonly options: RowCacheOptions;
  private readonly rows: Rows;
  private readonly budget: RowBudget;
  private readonly emptyRanges: EmptyRanges;
  private readonly pointFills = new Map<RecordKey, PointFill>();
  private readonly rangeFills = new Set<WrittenKeys>();
  /** The size of the rows that bulk writes have added to complete ranges since the last scan. */
  private bulkBytes = 0;
  isEnabled: boolean;

  constructor(options: RowCacheOptions) {
    const totalBytes = totalBytesOf(options);
    this.options = options;
    this.rows = new Rows(totalBytes);
    this.emptyRanges = new EmptyRanges(options.probe);
    this.budget = new RowBudget(this.rows, options);
    this.allowanceBytes = Math.ceil(ALLOWANCE_FRACTION * totalBytes);
    this.isEnabled = totalBytes > 0;
  }

  get usedBytes(): number {
    return this.rows.table.usedBytes;
  }

  // -------------------------------------------------------------------------------------- Reads

  /** Returns the last commit of an item, or `null` if it must be read from the nodes. */
  get(key: RecordKey, lookup: Lookup): FoundItem | null {
    const { rows } = this;
    const { table } = rows;
    const { tracker } = this.options;
    tracker.checkLosses();
    this.budget.wasUsed = true;
    if (isIndexKey(key)) return null;
    const needsWrite = lookup !== 'read' && lookup !== 'stream';
    const position = table.seek(key);
    if (!table.hasKey(position, key)) {
      if (needsWrite || !rows.isCompleteBefore(position)) return null;
      assert(!tracker.pendingItems.has(key), 'a pending key is in a complete range');
      if (lookup === 'read') rows.markGapUsed(position);
      return NO_ITEM;
    }
    const flags = table.flagsOf(position);
    const state = flags & STATE_MASK;
    if (state !== KNOWN && (needsWrite || state !== EMPTY)) return null;
    if ((lookup === 'written' || lookup === 'take') && (flags & WRITTEN) === 0) return null;
    const expiresMs = table.expiresMsOf(position);
    if (table.hasValue(position) && tracker.mayBeCollected(expiresMs)) return null;
    assert(!tracker.pendingItems.has(key), 'the row of a pending key is known');
    const sequenceNumber = table.sequenceNumberOf(position);
    const value = table.copyValue(position);
    if (lookup !== 'stream') table.setFlags(position, flags | USED);
    if (lookup === 'take') rows.invalidate(position);
    return { sequenceNumber, value, expiresMs, isOnMajority: true };
  }

  /** Returns the expiry time of a key's value, {@link ABSENT_MS} if it has none, or `null` if unknown. */
  expiryOf(key: RecordKey): number | null {
    const { rows } = this;
    const position = rows.table.seek(key);
    if (!rows.table.hasKey(position, key))
      return rows.isCompleteBefore(position) ? ABSENT_MS : null;
    if (rows.isAbsent(position)) return ABSENT_MS;
    const isUnknown = (rows.table.flagsOf(position) & STATE_MASK) === UNKNOWN;
    return isUnknown ? null : rows.table.expiresMsOf(position);
  }

  /** True if a key is unknown although the range around it is complete, so reading that would not help. */
  interruptsRange(key: RecordKey): boolean {
    const { table } = this.rows;
    const position = table.seek(key);
    if (!table.hasKey(position, key)) return false;
    return (table.flagsOf(position) & (STATE_MASK | COMPLETE)) === (UNKNOWN | COMPLETE);
  }

  /** Returns the part of a scan's range that precedes the next long complete range, if that is within `count` rows. */
  gapOf(scan: ConstructorParameters<typeof RowCursor>[3], count: number): KeyRange {
    const isAny = this.options.probe?.buggify('row cache: stop at a short complete range') === true;
    return this.rows.untilComplete(scan, isAny ? 1 : LONG_RANGE_COUNT, count + LONG_RANGE_COUNT);
  }

  /** @param isOfWrite True if the cursor serves a write, so that it does not renew the allowance of bulk writes. */
  openCursor(scan: ConstructorParameters<typeof RowCursor>[3], isOfWrite = false): RowCursor {
    if (!isOfWrite) this.bulkBytes = 0;
    this.budget.wasUsed = true;
    return new RowCursor(this.rows, this.emptyRanges, this.options.tracker, scan);
  }

  // -------------------------------------------------------------------------------------- Fills

  /** Decides whether a read that has missed may add its rows. */
  admitsMiss(lookup: Lookup): boolean {
    if (!this.isEnabled || !this.options.isSettled()) return false;
    return lookup === 'stream' ? !this.budget.isFull : this.budget.admitsMiss();
  }

  /** Call this before an admitted read is sent. The caller must pass a result to {@link endFill}. */
  beginFill(location: ItemLocation): PointFill | null {
    const { tracker } = this.options;
    const key = location.recordKey;
    tracker.checkLosses();
    if (tracker.isPending(key) || this.pointFills.has(key)) return null;
    const fill = { location };
    this.pointFills.set(key, fill);
    return fill;
  }

  /** @param write The write on which a majority has agreed, or `null` if the read has found none. */
  endFill(fill: PointFill, write: ItemWrite | null): void {
    const { recordKey: key, partition } = fill.location;
    this.options.tracker.checkLosses();
    const isStale = this.pointFills.get(key) !== fill;
    this.options.probe?.sometimes('row cache: a point fill is discarded', isStale);
    if (isStale) return;
    this.pointFills.delete(key);
    if (write === null || !this.budget.reserveForRead(bytesOf(key, write))) return;
    const position = this.rows.table.seek(key);
    if (!isIndexKey(key)) this.rows.put(position, key, partition, KNOWN, write);
    else this.putEntry(position, fill.location, write.value === null ? ABSENT_MS : write.expiresMs);
  }

  /** Works like {@link beginFill} for the pages of a range. The caller must call {@link endRangeFill}. */
  beginRangeFill(range: KeyRange): WrittenKeys | null {
    if (!this.isEnabled || this.rangeFills.size >= RANGE_FILL_COUNT_MAX) return null;
    const written = new WrittenKeys(this.options.history, range);
    this.rangeFills.add(written);
    return written;
  }

  endRangeFill(written: WrittenKeys): void {
    written.close();
    this.rangeFills.delete(written);
  }

  /**
   * Caches all records of a range.
   *
   * @param page The records in ascending order.
   */
  fillRange(
    written: WrittenKeys,
    range: KeyRange,
    page: readonly FoundRecord[],
    hasValues: boolean,
  ): FilledPage {
    const { rows } = this;
    const { table } = rows;
    const locations = written.locationsIn(range);
    const changed = [...(locations?.values() ?? [])];
    let bytes = rowBytesOf(range.from.length, 0) + rowBytesOf(range.to.length, 0);
    for (const { key, record } of page) bytes += rowBytesOf(key.length, record?.length ?? 0);
    for (const { recordKey } of changed) bytes += rowBytesOf(recordKey.length, 0);

    this.options.probe?.sometimes('row cache: a range fill skips a write', changed.length > 0);
    if (locations === null || !isBinary(range) || !this.budget.reserveForRead(bytes))
      return { rowCount: page.length, bytes, addedCount: 0 };
    const keys: RecordKey[] = [];
    for (const found of page) {
      if (locations.has(found.key)) continue;
      keys.push(found.key);
      this.fillRow(found, hasValues);
    }
    for (const { recordKey, partition } of changed) {
      const position = table.seek(recordKey);
      keys.push(recordKey);
      if (!table.hasKey(position, recordKey) && !rows.isCompleteBefore(position))
        rows.put(position, recordKey, partition, UNKNOWN, NO_ITEM);
    }
    const addedCount = rows.complete(range, changed.length > 0 ? keys.sort() : keys);
    return { rowCount: page.length, bytes, addedCount };
  }

  private fillRow({ key, partition, record }: FoundRecord, hasValues: boolean): void {
    const { rows } = this;
    const position = rows.table.seek(key);
    const isKnown =
      rows.table.hasKey(position, key) && (rows.table.flagsOf(position) & STATE_MASK) === KNOWN;
    if (isKnown) return;
    const location = { partition, recordKey: key };
    if (record !== null && hasValues) {
      const write = newestWriteOf(record);
      if (!isIndexKey(key)) rows.put(position, key, partition, KNOWN, write);
      else this.putEntry(position, location, write.value === null ? ABSENT_MS : write.expiresMs);
    } else if (record !== null && new SiblingCursor(record).count === 1) {
      this.putEntry(position, location, expiryOfRecord(record));
    } else {
      // The page has omitted the record, or without values it does not show which sibling is newest.
      rows.put(position, key, partition, UNKNOWN, NO_ITEM);
    }
  }

  /** Records that a key exists until a time, without its value. */
  private putEntry(position: number, location: ItemLocation, expiresMs: number): void {
    const { recordKey, partition } = location;
    const state = expiresMs === ABSENT_MS ? EMPTY : LISTED;
    this.rows.put(position, recordKey, partition, state, {
      sequenceNumber: 0,
      value: null,
      expiresMs,
    });
  }

  // ------------------------------------------------------------------------------------- Writes

  onBegin(location: ItemLocation, entry: PendingEntry | null, { items, isBulk }: Commit): void {
    this.invalidate(location, isBulk, entry === null ? items[0]!.write : NO_ITEM);
  }

  /** @param write The write that is expected for the key, whose size counts if it is a bulk write. */
  private invalidate(
    { recordKey: key, partition }: ItemLocation,
    isBulk: boolean,
    write: ItemWrite,
  ): void {
    const { rows, budget } = this;
    const { table } = rows;
    if (this.pointFills.size > 0) this.pointFills.delete(key);
    this.emptyRanges.exclude(key);
    if (table.count === 0) return;
    const position = table.seek(key);
    if (table.hasKey(position, key)) {
      const flags = table.flagsOf(position) & ~COMPLETE;
      if (flags === KNOWN) budget.onReplaced(table.bytesOf(position));
      rows.invalidate(position, partition);
    } else if (rows.isCompleteBefore(position)) {
      if (isBulk) this.bulkBytes += bytesOf(key, write);
      const isWanted = !isBulk || this.bulkBytes <= this.allowanceBytes;
      const hasRoom = isWanted && budget.reserve(rowBytesOf(key.length, 0));
      // Making room can evict the neighbors.
      const moved = table.seek(key);
      if (hasRoom) rows.put(moved, key, partition, UNKNOWN, NO_ITEM);
      else rows.openGapBefore(moved);
    }
  }

  onCommit({ items, entries, isCertain, isBulk }: Commit): void {
    const { rows } = this;
    const { table } = rows;
    if (!this.isEnabled) return;
    if (isCertain) for (const { location, write } of items) this.store(location, write, isBulk);
    for (const { entry, afterMs } of entries) {
      // The backfill or repair of an entry is not pending while it is in flight.
      if (items.length === 0) this.invalidate(entry, isBulk, NO_ITEM);
      if (!isCertain || table.count === 0) continue;
      const position = table.seek(entry.recordKey);
      if (table.hasKey(position, entry.recordKey)) this.putEntry(position, entry, afterMs);
    }
  }

  /** Caches a write. A bulk write is kept only if its key was cached, or is in a complete range. */
  private store(
    { recordKey: key, partition }: ItemLocation,
    write: ItemWrite,
    isBulk: boolean,
  ): void {
    const { table } = this.rows;
    if (isIndexKey(key) || (isBulk && !table.hasKey(table.seek(key), key))) return;
    if (this.budget.reserve(bytesOf(key, write)))
      this.rows.put(table.seek(key), key, partition, KNOWN | WRITTEN, write);
  }

  // ------------------------------------------------------------------------------------- Losses

  onLoss({ cause, isAtRisk }: Loss): void {
    this.pointFills.clear();
    this.emptyRanges.clear();
    if (cause === 'outage') this.rows.invalidatePartitions(isAtRisk);
    else this.clear();
  }

  private clear(): void {
    this.rows.clear();
    this.budget.reset();
  }

  /** Frees the cache's memory. Nothing is cached afterward. */
  close(): void {
    this.isEnabled = false;
    this.pointFills.clear();
    for (const written of this.rangeFills) this.endRangeFill(written);
    this.clear();
  }
}

/** Returns the newest write in a record, even if it has expired. Its value is a view into the record. */
export function newestWriteOf(record: Uint8Array | null): ItemWrite {
  if (record === null) return NO_ITEM;
  const { itemVersion, value, expiresMs } = currentItem(record, BEFORE_ALL);
  return { sequenceNumber: itemVersion, value, expiresMs };
}

function bytesOf(key: RecordKey, { value }: ItemWrite): number {
  return rowBytesOf(key.length, value?.length ?? 0);
}

/** False if a bound has a character above 0xff, which a row cannot store. */
function isBinary({ from, to }: KeyRange): boolean {
  return !/[\u0100-\uffff]/.test(from + to);
}

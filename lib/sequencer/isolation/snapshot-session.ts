/**
 * One snapshot on the sequencer. It has the items that were written after it, as they were before. For a
 * transaction, it also has the keys and ranges that were read, which it validates at the commit.
 *
 * Invariant: a snapshot shows exactly the commits that the write tracker had reported when it began.
 */

import { isIndexKey, type RecordKey, splitRecordKey } from '../../core/base/address.ts';
import type { ItemState } from '../../map-contract/format/item.ts';
import { type Item, itemAt, writeAsItem } from '../../map-contract/format/item.ts';
import { isInRange, type KeyRange } from '../../map-contract/format/key-ranges.ts';
import { RangeSet, rangeOfKey } from '../../map-contract/format/range-set.ts';
import {
  conflictError,
  type ExpiryReason,
  expiredError,
} from '../../map-contract/store/isolation-errors.ts';
import type { ReadSet } from '../commit/read-guards.ts';
import { STATE_BYTES } from './commit-follower.ts';
import type { UndoLink, UndoLog, UndoReader, UndoRecord } from './undo-log.ts';

export class SnapshotSession implements UndoReader, ReadSet {
  /** The Unix time of the snapshot, or `null` until it has begun. */
  wallMs: number | null = null;
  /** The ranges on which the transaction has conflicted. */
  readonly conflicts: RangeSet = new RangeSet();
  private readonly log: UndoLog;
  private readonly isTransaction: boolean;
  private readonly onEnd: () => void;
  private expiry: ExpiryReason | null = null;
  private position: UndoLink | null = null;
  /** The first record of each key that has been written since the snapshot began. */
  private readonly replaced = new Map<RecordKey, UndoRecord>();
  /** The same records for the items of each map, in the order of their writes. */
  private readonly byMap = new Map<string, UndoRecord[]>();
  private readonly readKeys = new Set<RecordKey>();
  private readonly readRanges: KeyRange[] = [];
  private readBytes = 0;

  /** @param onEnd Called once, when the snapshot expires or is closed. */
  constructor(log: UndoLog, isTransaction: boolean, onEnd: () => void) {
    this.log = log;
    this.isTransaction = isTransaction;
    this.onEnd = onEnd;
  }

  /** Makes writes read the values that they replace, without taking the snapshot yet. */
  prepare(): void {
    if (this.expiry === null) this.log.add(this);
  }

  begin(wallMs: number): void {
    this.checkOpen();
    this.log.add(this);
    this.wallMs = wallMs;
    this.position = this.log.last;
    for (const record of this.log.pendingRecords()) this.copy(record);
  }

  /** @throws {RingletError} RINGLET_SNAPSHOT_EXPIRED */
  checkOpen(): void {
    if (this.expiry !== null) throw expiredError(this.expiry);
  }

  expire(reason: ExpiryReason): void {
    if (this.expiry !== null) return;
    this.expiry = reason;
    for (const record of this.replaced.values()) this.log.release(record);
    this.log.heldBytes -= this.readBytes;
    this.log.remove(this);
    this.replaced.clear();
    this.byMap.clear();
    this.position = null;
    this.onEnd();
  }

  onOutOfMemory(): void {
    this.expire('memory');
  }

  catchUp(): void {
    for (let link = this.position?.next; link; link = link.next) {
      this.copy(link.record!);
      this.position = link;
    }
  }

  private copy(record: UndoRecord): void {
    const key = record.location.recordKey;
    const isEntry = isIndexKey(key);
    if (this.replaced.has(key) || (isEntry && !this.isTransaction)) return;
    this.replaced.set(key, record);
    this.log.hold(record);
    if (isEntry) return;
    const { name } = splitRecordKey(key);
    const records = this.byMap.get(name);
    if (records === undefined) this.byMap.set(name, [record]);
    else records.push(record);
  }

  // -------------------------------------------------------------------------------------- Reads

  /** Returns an item as it was in the snapshot, or `null` if it has not been written since. */
  replacedItem(key: RecordKey): Item | null {
    this.checkOpen();
    this.catchUp();
    const record = this.replaced.get(key);
    if (record === undefined) return null;
    if (record.before !== null) return itemAt(record.before, this.wallMs!);
    this.conflicts.add(rangeOfKey(key));
    throw expiredError('item');
  }

  /** See `IsolationAccess.replacedIn`. */
  replacedIn(scanned: KeyRange, knownCount: number): ItemState[] {
    this.checkOpen();
    this.catchUp();
    const records = this.byMap.get(splitRecordKey(scanned.from).name) ?? [];
    // The caller fails when it finds an unknown item, and a transaction then runs again. It also does so
    // if a write may have preceded the index, because validation would not find that write's entries.
    const isConflict = ({ before, indexes, location: { recordKey } }: UndoRecord) =>
      isIndexKey(scanned.from)
        ? before === null || indexes !== this.log.indexesOf(recordKey)
        : before === null && isInRange(scanned, recordKey);
    if (this.isTransaction && records.some(isConflict)) this.conflicts.add(scanned);
    return records
      .slice(knownCount)
      .map(({ location, before }) => ({ location, item: before && writeAsItem(before) }));
  }

  addReadKey(key: RecordKey): void {
    if (!this.isTransaction || this.expiry !== null || this.readKeys.has(key)) return;
    this.readKeys.add(key);
    this.countRead(key.length);
  }

  addReadRange({ from, to }: KeyRange): void {
    if (!this.isTransaction || this.expiry !== null) return;
    const last = this.readRanges.at(-1);
    // The pages of one scan form one range.
    if (last?.to === from) this.readRanges[this.readRanges.length - 1] = { from: last.from, to };
    else if (last?.from === to) this.readRanges[this.readRanges.length - 1] = { from, to: last.to };
    else if (last?.from !== from || last.to !== to) {
      this.readRanges.push({ from, to });
      this.countRead(from.length + to.length);
    }
  }

  private countRead(keyBytes: number): void {
    const bytes = STATE_BYTES / 2 + keyBytes;
    this.readBytes += bytes;
    this.log.heldBytes += bytes;
    this.log.enforceLimit();
  }

  // --------------------------------------------------------------------------------- Validation

  has(key: RecordKey): boolean {
    return this.readKeys.has(key) || this.readRanges.some((range) => isInRange(range, key));
  }

  /** True if the transaction has read anything other than these keys. */
  hasReadMoreThan(keys: readonly RecordKey[]): boolean {
    const count = keys.reduce((sum, key) => sum + Number(this.readKeys.has(key)), 0);
    return this.readRanges.length > 0 || count < this.readKeys.size;
  }

  /**
   * Checks that nothing which the transaction has read has been written since, or is being written.
   *
   * @throws {RingletError} A definite error, after which the transaction must run again.
   */
  validate(): void {
    this.checkOpen();
    this.catchUp();
    for (const key of this.replaced.keys()) {
      if (this.readKeys.has(key)) this.conflicts.add(rangeOfKey(key));
      for (const range of this.readRanges) if (isInRange(range, key)) this.conflicts.add(range);
    }
    if (this.conflicts.size > 0) throw conflictError();
  }
}

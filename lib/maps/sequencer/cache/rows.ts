/**
 * What the row cache knows about keys and about the gaps between them. These operations keep the flags
 * of the rows consistent. `row-cache.ts` decides when a row is valid.
 *
 * Invariant: if a row is {@link COMPLETE}, no key between it and the next row has a value.
 */
import type { Scan } from '../../../client/scans/scan.ts';
import type { PartitionId, RecordKey } from '../../../core/base/address.ts';
import { type ItemWrite, NO_ITEM } from '../../contract/format/item.ts';
import type { KeyRange } from '../../contract/format/key-ranges.ts';
import type { PartitionFilter } from '../tracking/outage-tracker.ts';
import { RowTable, rowBytesOf } from './row-table.ts';

/** The key must be read from the nodes. The row ends a range, or interrupts one. */
export const UNKNOWN = 0;
/** The key has no value. It may have a tombstone, whose sequence number is unknown. */
export const EMPTY = 1;
/** The key has a value, of which only the expiry time is known. All index entries have this state. */
export const LISTED = 2;
/** The row has the newest write of its key, which may be a delete. */
export const KNOWN = 3;
export const STATE_MASK = 3;

export const COMPLETE = 4;
/** The row has been read since eviction last passed it. */
export const USED = 8;
/** The row comes from a write instead of a read. */
export const WRITTEN = 16;

/** The partition of a row that only ends a range. */
export const NO_PARTITION = 0x7fffff as PartitionId;

export class Rows {
  readonly table: RowTable;
  /** The memory of all rows except for those that {@link isGarbage} selects. */
  liveBytes = 0;

  constructor(bytesMax: number) {
    this.table = new RowTable(bytesMax);
  }

  /** True if the gap before a position is known to be empty. */
  isCompleteBefore(position: number): boolean {
    const { table } = this;
    return position > 0 && (table.flagsOf(table.previous(position)) & COMPLETE) !== 0;
  }

  /** Protects the rows on both sides of the empty gap before a position from eviction. */
  markGapUsed(position: number): void {
    const { table } = this;
    const previous = table.previous(position);
    table.setFlags(previous, table.flagsOf(previous) | USED);
    table.setFlags(position, table.flagsOf(position) | USED);
  }

  /** True for a row that no reader has asked for, and that holds no value. */
  isGarbage(position: number): boolean {
    const flags = this.table.flagsOf(position);
    if ((flags & STATE_MASK) === UNKNOWN) return true;
    return (flags & WRITTEN) !== 0 && !this.table.hasValue(position);
  }

  /**
   * Records the state of a key.
   *
   * @param position The result of a search for the key.
   * @param flags A state, and optionally {@link WRITTEN}.
   */
  put(
    position: number,
    key: RecordKey,
    partition: PartitionId,
    flags: number,
    write: ItemWrite,
  ): void {
    const { table } = this;
    const state = flags & STATE_MASK;
    const isAbsent = state === EMPTY || (state === KNOWN && write.value === null);
    if (!table.hasKey(position, key)) {
      const isInRange = this.isCompleteBefore(position);
      if (isInRange && isAbsent && flags !== KNOWN) return;
      table.add(key, partition, isInRange ? flags | COMPLETE : flags, write);
    } else {
      const kept = table.flagsOf(position) & (COMPLETE | USED);
      this.subtract(position);
      // Scans would otherwise slow down with every key that is deleted from their range.
      if (
        isAbsent &&
        flags !== KNOWN &&
        (kept & COMPLETE) !== 0 &&
        this.isCompleteBefore(position)
      ) {
        table.remove(key);
        return;
      }
      table.set(position, key, partition, flags | kept, write);
    }
    if (state !== UNKNOWN && !(isAbsent && (flags & WRITTEN) !== 0))
      this.liveBytes += rowBytesOf(key.length, write.value?.length ?? 0);
  }

  /** Makes a row unknown. It keeps its slot, which the next write of its key can reuse. */
  invalidate(position: number, partition: PartitionId = this.table.partitionOf(position)): void {
    this.subtract(position);
    this.table.setPartition(position, partition);
    this.table.setFlags(position, this.table.flagsOf(position) & (COMPLETE | USED));
  }

  /** Forgets that the gap before a position is empty. */
  openGapBefore(position: number): void {
    const { table } = this;
    if (position === 0) return;
    const previous = table.previous(position);
    table.setFlags(previous, table.flagsOf(previous) & ~COMPLETE);
  }

  evict(position: number, key: RecordKey): void {
    const { table } = this;
    if (!(this.isAbsent(position) && (table.flagsOf(position) & COMPLETE) !== 0))
      this.openGapBefore(position);
    this.subtract(position);
    table.remove(key);
  }

  isAbsent(position: number): boolean {
    const state = this.table.flagsOf(position) & STATE_MASK;
    return state === EMPTY || (state === KNOWN && !this.table.hasValue(position));
  }

  /**
   * Records that a range has no values apart from those of some keys.
   *
   * @param keys The keys in ascending order. Each must have a row, unless it is known to be absent.
   * @returns The number of rows that were not in a complete range before.
   */
  complete({ from, to }: KeyRange, keys: readonly RecordKey[]): number {
    const { table } = this;
    for (const bound of [from, to]) {
      const position = table.seek(bound);
      if (!table.hasKey(position, bound) && !this.isCompleteBefore(position))
        table.add(bound, NO_PARTITION, UNKNOWN, NO_ITEM);
    }
    const emptied: RecordKey[] = [];
    const end = table.seek(to);
    let addedCount = 0;
    for (let position = table.seek(from), at = 0; position < end; position = table.next(position)) {
      if ((table.flagsOf(position) & COMPLETE) === 0) addedCount++;
      table.setFlags(position, table.flagsOf(position) | COMPLETE);
      while (at < keys.length && table.compare(position, keys[at]!) > 0) at++;
      if (at < keys.length && table.hasKey(position, keys[at]!)) continue;
      // A tombstone stays, because a change of its key needs its sequence number.
      const isKnown = (table.flagsOf(position) & STATE_MASK) === KNOWN;
      if (!isKnown || table.hasValue(position)) emptied.push(table.keyOf(position));
    }
    for (const key of emptied) this.put(table.seek(key), key, NO_PARTITION, EMPTY, NO_ITEM);
    return addedCount;
  }

  /**
   * Returns the part of a range that a scan crosses before it reaches a complete range of at least `rowCount` rows.
   * It returns the whole range if it starts with such rows, or if none are among its first `passedCountMax`.
   */
  untilComplete(
    { from, to, order }: Pick<Scan, 'from' | 'to' | 'order'>,
    rowCount: number,
    passedCountMax: number,
  ): KeyRange {
    const { table } = this;
    const isAscending = order === 'ascending';
    const first = table.seek(isAscending ? from : to);
    // The scan enters the latest complete range at the row `start`.
    let [position, start, completeCount] = [first, first, 0];
    for (let count = 0; completeCount < rowCount; count++) {
      if (count === passedCountMax || position === (isAscending ? table.end : 0))
        return { from, to };
      const row = isAscending ? position : table.previous(position);
      position = isAscending ? table.next(row) : row;
      if ((table.flagsOf(row) & COMPLETE) !== 0) completeCount++;
      else [start, completeCount] = [position, 0];
    }
    if (start === first && this.isCompleteBefore(first)) return { from, to };
    const bound = table.keyOf(start);
    if (bound <= from || bound >= to) return { from, to };
    return isAscending ? { from, to: bound } : { from: bound, to };
  }

  /** Forgets the rows of some partitions, and all ranges, because a gap can be in any partition. */
  invalidatePartitions(isInvalid: PartitionFilter): void {
    const { table } = this;
    for (let position = 0; position < table.end; position = table.next(position)) {
      const partition = table.partitionOf(position);
      if (partition === NO_PARTITION || isInvalid(partition)) this.invalidate(position);
      table.setFlags(position, table.flagsOf(position) & ~COMPLETE);
    }
  }

  clear(): void {
    this.table.clear();
    this.liveBytes = 0;
  }

  private subtract(position: number): void {
    if (!this.isGarbage(position)) this.liveBytes -= this.table.bytesOf(position);
  }
}

/**
 * The position of a scan in the row cache. It reads each row only when the consumer reaches it, so it
 * sees the writes and expirations that have happened by then.
 *
 * Invariant: every key that the cursor has passed was returned, was absent at that moment, or was
 * reported as {@link RowCursor.unknown}.
 */
import type { Scan } from '../../../client/scans/scan.ts';
import { keyAfter, type RecordKey } from '../../../core/base/address.ts';
import { NO_EXPIRY } from '../../../core/clock/version-set.ts';
import { type ItemLocation, UNREAD_ITEM } from '../../contract/format/item.ts';
import type { ListedRow } from '../../contract/store/item-reads.ts';
import type { WriteTracker } from '../tracking/write-tracker.ts';
import type { EmptyRanges } from './empty-ranges.ts';
import { COMPLETE, KNOWN, LISTED, NO_PARTITION, type Rows, STATE_MASK, USED } from './rows.ts';

/** Only the first rows of a scan are protected from eviction, so that a full scan protects few. */
const USED_COUNT_MAX = 1024;

export class RowCursor {
  /** True once the cursor has reached the end of its range. */
  isComplete: boolean;
  /** The key at which {@link next} has stopped, if only that key must be read from the nodes. */
  unknown: ItemLocation | null = null;
  private readonly rows: Rows;
  private readonly empty: EmptyRanges;
  private readonly tracker: WriteTracker;
  private readonly scan: Pick<Scan, 'from' | 'to' | 'order' | 'keysOnly'>;
  /** The start of the remaining range in the order of the scan, or the last key that an ascending scan has passed. */
  private bound: RecordKey;
  private isPastBound = false;
  /** The position of the first row after the cursor in key order, at this version of the table. */
  private position = 0;
  private version = -1;
  private passedCount = 0;
  /** The key of the row that {@link findLive} has returned. */
  private foundKey!: RecordKey;

  constructor(rows: Rows, empty: EmptyRanges, tracker: WriteTracker, scan: RowCursor['scan']) {
    this.rows = rows;
    this.empty = empty;
    this.tracker = tracker;
    this.scan = scan;
    this.bound = scan.order === 'ascending' ? scan.from : scan.to;
    this.isComplete = scan.from >= scan.to;
  }

  /** The start of the range that remains. */
  get from(): RecordKey {
    if (this.scan.order === 'descending') return this.scan.from;
    return this.isPastBound ? keyAfter(this.bound) : this.bound;
  }

  get to(): RecordKey {
    return this.scan.order === 'ascending' ? this.scan.to : this.bound;
  }

  /** Returns the next live row, or `null` at the end of the range or of what the cache knows. */
  next(time: { readonly wallMs: number }): ListedRow | null {
    const position = this.findLive(time);
    this.unknown = null;
    if (position < 0) return null;
    const { rows, scan } = this;
    const { table } = rows;
    const flags = table.flagsOf(position);
    const partition = table.partitionOf(position);
    const expiresMs = table.expiresMsOf(position);
    const isLive = exists(rows, position);
    const isUnknown = !isLive || this.tracker.mayBeCollected(expiresMs);
    if (isLive && (flags & STATE_MASK) === LISTED && !scan.keysOnly) return null;
    // Outside a complete range, one read of the rest is cheaper than a read of this key and then the rest.
    if (isUnknown && (partition === NO_PARTITION || (flags & COMPLETE) === 0)) return null;
    const key = this.foundKey;
    this.pass(position, key);
    if (isUnknown) {
      this.unknown = { partition, recordKey: key };
      return null;
    }
    const item = scan.keysOnly
      ? UNREAD_ITEM
      : {
          itemVersion: table.sequenceNumberOf(position),
          value: table.copyValue(position),
          expiresMs,
        };
    return { key, partition, item, expiresMs, isKnownToExist: true };
  }

  /** Passes the deleted and expired rows. Returns the position of the next live or unknown row, or -1. */
  private findLive(time: { readonly wallMs: number }): number {
    const { rows, scan, bound, isPastBound } = this;
    const { table } = rows;
    const isAscending = scan.order === 'ascending';
    let [found, stepCount, sinceMs] = [-1, 0, 0];
    if (this.version !== table.version) this.seek();
    for (; !this.isComplete; stepCount++) {
      const position = isAscending ? this.findNext() : this.findPrevious();
      if (position >= 0) {
        const key = table.keyOf(position);
        if (this.passedCount++ < USED_COUNT_MAX)
          table.setFlags(position, table.flagsOf(position) | USED);
        this.isComplete = isAscending ? key >= scan.to : key < scan.from;
        if (this.isComplete) break;
        const hasValue = exists(rows, position);
        const expiresMs = hasValue ? table.expiresMsOf(position) : 0;
        if (
          hasValue ? expiresMs === NO_EXPIRY || expiresMs > time.wallMs : !rows.isAbsent(position)
        ) {
          found = position;
          this.foundKey = key;
          break;
        }
        sinceMs = Math.max(sinceMs, expiresMs);
        this.pass(position, key);
      }
      const skipped = this.isComplete ? null : this.empty.next(this.here, isAscending, time.wallMs);
      if (skipped === null && position < 0) break;
      if (skipped === null) continue;
      sinceMs = Math.max(sinceMs, skipped.sinceMs);
      this.skipTo(isAscending ? skipped.to : skipped.from);
    }
    if (stepCount > 0 && this.empty.isWanted(stepCount)) {
      const start = isPastBound ? keyAfter(bound) : bound;
      const [from, to] = isAscending ? [start, this.here] : [this.here, start];
      this.empty.add({ from, to, sinceMs });
    }
    return found;
  }

  /** The cursor is between this key and the previous one. */
  private get here(): RecordKey {
    return this.scan.order === 'ascending' ? this.from : this.to;
  }

  private seek(): void {
    this.position = this.rows.table.seek(this.here);
    this.version = this.rows.table.version;
  }

  private pass(position: number, key: RecordKey): void {
    this.bound = key;
    this.isPastBound = this.scan.order === 'ascending';
    this.position = this.isPastBound ? this.rows.table.next(position) : position;
    if (!this.isPastBound && key === this.scan.from) this.isComplete = true;
  }

  private skipTo(bound: RecordKey): void {
    const { from, to } = this.scan;
    this.isComplete = bound <= from || bound >= to;
    this.bound = bound < from ? from : bound > to ? to : bound;
    this.isPastBound = false;
    this.seek();
  }

  /** Returns the position of the next row, or -1 if the gap before it is not known to be empty. */
  private findNext(): number {
    const { rows, position } = this;
    if (rows.isCompleteBefore(position)) {
      if (this.passedCount === 0) rows.markGapUsed(position);
      return position;
    }
    const { from } = this;
    if (from >= this.scan.to) this.isComplete = true;
    return !this.isComplete && rows.table.hasKey(position, from) ? position : -1;
  }

  private findPrevious(): number {
    const { rows, position } = this;
    if (!rows.isCompleteBefore(position)) return -1;
    if (this.passedCount === 0) rows.markGapUsed(position);
    return rows.table.previous(position);
  }
}

/** True if a row has a value, which may have expired. */
function exists({ table }: Rows, position: number): boolean {
  const state = table.flagsOf(position) & STATE_MASK;
  return state === LISTED || (state === KNOWN && table.hasValue(position));
}

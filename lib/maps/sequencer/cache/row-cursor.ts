/**
 * The position of a scan in the row cache. It reads each row only when the consumer reaches it, so it
 * sees the writes and expirations that have happened by then.
 *
 * Invariant: every key that the cursor has passed was returned, was absent at that moment, or was
 * reported as {@link RowCursor.unknown}.
 */
import type { Scan } from '../../../client/bucket/scan.ts';
import { keyAfter, type RecordKey } from '../../../core/base/address.ts';
import { NO_EXPIRY } from '../../../core/clock/version-set.ts';
import type { Item, ItemLocation } from '../../contract/format/item.ts';
import type { ListedRow } from '../../contract/store/item-reads.ts';
import type { WriteTracker } from '../tracking/write-tracker.ts';
import { COMPLETE, KNOWN, LISTED, NO_PARTITION, type Rows, STATE_MASK, USED } from './rows.ts';

/** Only the first rows of a scan are protected from eviction, so that a full scan protects few. */
const USED_COUNT_MAX = 1024;

/** After this many rows that the nodes may have garbage-collected, a read of their range removes them. */
const COLLECTED_COUNT_MAX = 256;

/** Stands for the item of a row whose value the scan does not need. */
const UNREAD: Item = { ticket: 0, value: null, expiresMs: 0 };

export class RowCursor {
  /** True once the cursor has reached the end of its range. */
  isComplete: boolean;
  /** The key at which {@link next} has stopped, if only that key must be read from the nodes. */
  unknown: ItemLocation | null = null;
  private readonly rows: Rows;
  private readonly tracker: WriteTracker;
  private readonly scan: Pick<Scan, 'from' | 'to' | 'order' | 'keysOnly'>;
  /** The last key that the cursor has passed. */
  private last: RecordKey | null = null;
  /** The position of the first row after the cursor in key order, at this version of the table. */
  private position = 0;
  private version = -1;
  private passedCount = 0;

  constructor(rows: Rows, tracker: WriteTracker, scan: RowCursor['scan']) {
    this.rows = rows;
    this.tracker = tracker;
    this.scan = scan;
    this.isComplete = scan.from >= scan.to;
  }

  /** The start of the range that remains. */
  get from(): RecordKey {
    const { last, scan } = this;
    return last === null || scan.order === 'descending' ? scan.from : keyAfter(last);
  }

  get to(): RecordKey {
    const { last, scan } = this;
    return last === null || scan.order === 'ascending' ? scan.to : last;
  }

  /** Returns the next live row, or `null` at the end of the range or of what the cache knows. */
  next(time: { readonly wallMs: number }): ListedRow | null {
    const { rows, scan } = this;
    const { table } = rows;
    const isAscending = scan.order === 'ascending';
    this.unknown = null;
    if (this.version !== table.version) {
      this.position = table.seek(isAscending ? this.from : this.to);
      this.version = table.version;
    }
    const { last } = this;
    for (let collectedCount = 0; !this.isComplete; ) {
      const position = isAscending ? this.findNext() : this.findPrevious();
      if (position < 0) return null;
      const key = table.keyOf(position);
      const flags = table.flagsOf(position);
      if (this.passedCount++ < USED_COUNT_MAX) table.setFlags(position, flags | USED);
      if (isAscending ? key >= scan.to : key < scan.from) break;
      const state = flags & STATE_MASK;
      const partition = table.partitionOf(position);
      const expiresMs = table.expiresMsOf(position);
      const exists = state === LISTED || (state === KNOWN && table.hasValue(position));
      const isLive = exists && (expiresMs === NO_EXPIRY || expiresMs > time.wallMs);
      const isUnknown = isLive
        ? this.tracker.mayBeCollected(expiresMs)
        : !exists && !rows.isAbsent(position);
      if (isLive && state === LISTED && !scan.keysOnly) return null;
      // Outside a complete range, one read of the rest is cheaper than a read of this key and then the rest.
      if (isUnknown && (partition === NO_PARTITION || (flags & COMPLETE) === 0)) return null;
      if (
        exists &&
        this.tracker.mayBeCollected(expiresMs) &&
        ++collectedCount > COLLECTED_COUNT_MAX
      ) {
        this.last = last;
        this.version = -1;
        return null;
      }
      this.last = key;
      this.position = isAscending ? table.next(position) : position;
      if (!isAscending && key === scan.from) this.isComplete = true;
      if (isUnknown) {
        this.unknown = { partition, recordKey: key };
        return null;
      }
      if (!isLive) continue;
      const item = scan.keysOnly
        ? UNREAD
        : { ticket: table.sequenceNumberOf(position), value: table.copyValue(position), expiresMs };
      return { key, partition, item, expiresMs, isKnownToExist: true };
    }
    this.isComplete = true;
    return null;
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

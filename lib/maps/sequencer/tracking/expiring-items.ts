/**
 * Knows which maps and key ranges have no expiring items, so that a new watch need not scan them for expiry times.
 *
 * Invariant: no committed item that is live has an expiry time in a range that {@link ExpiringItems.hasNoneIn} accepts.
 */

import { allKeys } from '../../../client/scans/scan.ts';
import { type PartitionId, type RecordKey, splitRecordKey } from '../../../core/base/address.ts';
import { NO_EXPIRY } from '../../../core/clock/version-set.ts';
import { isInRange, type KeyRange } from '../../contract/format/key-ranges.ts';
import type { Commit, Loss, WriteObserver } from './write-tracker.ts';

/** A key range in one partition or, if that is `null`, in all. */
export interface WatchedRange extends KeyRange {
  readonly partition: PartitionId | null;
}

export interface SavedExpiring {
  /** All maps that have ever had an expiring item, or `null` if they are unknown. */
  readonly maps: readonly string[] | null;
  readonly rangesWithout: readonly WatchedRange[];
}

const RANGE_COUNT_MAX = 64;
/** Beyond this number of maps with expiring items, every map is assumed to have some. */
const MAP_COUNT_MAX = 1024;

export class ExpiringItems implements WriteObserver {
  readonly from: RecordKey = allKeys.maps.from;
  readonly to: RecordKey = allKeys.maps.to;
  /** The ranges in which a scan has found no expiring item, and those that are being scanned. */
  private rangesWithout: readonly WatchedRange[] = [];
  private readonly beingScanned = new Set<WatchedRange>();
  /** The maps to which expiring items were written, or `null` if there are too many. */
  private maps: Set<string> | null = new Set();
  /** True if {@link maps} includes the writes of all earlier processes. */
  private knowsEarlier = false;

  onCommit({ changes }: Commit): void {
    for (const { location, write } of changes) {
      if (write.value === null || write.expiresMs === NO_EXPIRY) continue;
      const key = location.recordKey;
      this.maps?.add(splitRecordKey(key).name);
      if (this.maps !== null && this.maps.size > MAP_COUNT_MAX) this.maps = null;
      if (this.rangesWithout.length === 0 && this.beingScanned.size === 0) continue;
      this.rangesWithout = this.rangesWithout.filter((range) => !isInRange(range, key));
      for (const range of this.beingScanned)
        if (isInRange(range, key)) this.beingScanned.delete(range);
    }
  }

  /** An item can revert to an older write that has an expiry time, and a repair can restore one that a scan has missed. */
  onLoss({ cause }: Loss): void {
    if (cause === 'ring-change') return;
    this.rangesWithout = [];
    this.beingScanned.clear();
  }

  hasNoneIn(range: WatchedRange): boolean {
    if (this.knowsEarlier && this.maps?.has(splitRecordKey(range.from).name) === false) return true;
    return this.rangesWithout.some((known) => covers(known, range));
  }

  /** Call this before a range is scanned, and call the returned function afterward. */
  beginScan({ from, to, partition }: WatchedRange): (hasNone: boolean) => void {
    const range = { from, to, partition };
    this.beingScanned.add(range);
    return (hasNone) => {
      if (this.beingScanned.delete(range) && hasNone)
        this.rangesWithout = [...this.rangesWithout, range].slice(-RANGE_COUNT_MAX);
    };
  }

  save(): SavedExpiring {
    const { maps, knowsEarlier, rangesWithout } = this;
    return { maps: knowsEarlier && maps !== null ? [...maps] : null, rangesWithout };
  }

  /** Adopts what the previous process knew. Call this before the first write. */
  load({ maps, rangesWithout }: SavedExpiring): void {
    this.rangesWithout = rangesWithout;
    this.maps = new Set(maps);
    this.knowsEarlier = maps !== null;
  }
}

export function covers(range: WatchedRange, { from, to, partition }: WatchedRange): boolean {
  const hasPartition = range.partition === null || range.partition === partition;
  return hasPartition && range.from <= from && range.to >= to;
}

/**
 * Collects the commits that overlap one read of several items. Applying them to what was read gives the
 * state at the end of the read, so the read never has to be repeated, and writes do no extra work.
 *
 * Invariant: a get returns only committed writes, but a scan can also see pending ones. Those are
 * replaced by the values that they overwrite, or awaited if these are unknown. A transaction that a
 * full disk keeps from being applied counts as committed.
 */
import type { RecordKey } from '../../core/base/address.ts';
import type { ItemState } from '../../map-contract/format/item.ts';
import { writeAsItem } from '../../map-contract/format/item.ts';
import { isInRange, type KeyRange } from '../../map-contract/format/key-ranges.ts';
import { shownStateOf } from '../tracking/pending-commits.ts';
import type { Commit, WriteObserver, WriteTracker } from '../tracking/write-tracker.ts';

/** The approximate memory of an item's state, without its key and value. */
export const STATE_BYTES = 200;

export class CommitFollower implements WriteObserver {
  readonly from: RecordKey;
  readonly to: RecordKey;
  private readonly tracker: WriteTracker;
  private readonly bytesMax: number;
  /** The last commit of each item, or `null` once these have exceeded the limit. */
  private committed: Map<RecordKey, ItemState> | null = new Map();
  private bytes = 0;

  constructor(tracker: WriteTracker, { from, to }: KeyRange, bytesMax: number) {
    this.from = from;
    this.to = to;
    this.tracker = tracker;
    this.bytesMax = bytesMax;
    tracker.add(this);
  }

  onCommit({ items }: Commit): void {
    for (const { location, write } of items) {
      const key = location.recordKey;
      if (this.committed === null || !isInRange(this, key)) continue;
      const replaced = this.committed.get(key);
      this.bytes += write.value?.length ?? 0;
      this.bytes += replaced ? -(replaced.item!.value?.length ?? 0) : STATE_BYTES + key.length;
      this.committed.set(key, { location, item: writeAsItem(write) });
      if (this.bytes > this.bytesMax) this.close();
    }
  }

  statesIn(scanned: KeyRange | null): ItemState[] | null {
    if (this.committed === null) return null;
    const range = scanned ?? this;
    const states = new Map<RecordKey, ItemState>();
    for (const [key, state] of this.committed) if (isInRange(range, key)) states.set(key, state);
    for (const commit of this.tracker.pendingCommits) {
      // On a full disk, even a listing that reads its items one by one can find a write in doubt.
      if (scanned === null && commit.state === 'writing' && !commit.isShown) continue;
      for (const written of commit.items) {
        const { location } = written;
        const shown = isInRange(range, location.recordKey) ? shownStateOf(commit, written) : null;
        if (shown !== null) states.set(location.recordKey, { location, item: writeAsItem(shown) });
      }
    }
    return [...states.values()];
  }

  close(): void {
    this.tracker.remove(this);
    this.committed = null;
  }
}

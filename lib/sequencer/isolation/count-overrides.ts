/**
 * Records, for one count of items, whether the keys that are being added or removed existed when the
 * count began. The count uses these instead of what the nodes return, so it reflects that moment.
 *
 * Invariant: writes that are pending at that moment are excluded, together with all later ones,
 * unless a read has already shown them.
 */
import type { RecordKey } from '../../core/base/address.ts';
import type { ItemLocation, ItemValue } from '../../map-contract/format/item.ts';
import { isInRange, type KeyRange } from '../../map-contract/format/key-ranges.ts';
import type { Override } from '../../map-contract/reads/count-slices.ts';
import { shownStateOf } from '../tracking/pending-commits.ts';
import type {
  Commit,
  PendingEntry,
  WriteObserver,
  WriteTracker,
  WrittenItem,
} from '../tracking/write-tracker.ts';

/** Further keys are counted as the nodes return them. */
const KEY_COUNT_MAX = 16_384;

export class CountOverrides implements WriteObserver {
  readonly from: RecordKey;
  readonly to: RecordKey;
  readonly oldValues = 'wanted';
  readonly byKey = new Map<RecordKey, Override>();
  /** The Unix time of the count, or `null` until it has begun. */
  wallMs: number | null = null;
  /** False if a key that may have been added or removed has no override. */
  isComplete = true;
  private readonly tracker: WriteTracker;

  /** From now on, writes in the range read the values that they replace. */
  constructor(tracker: WriteTracker, { from, to }: KeyRange) {
    this.from = from;
    this.to = to;
    this.tracker = tracker;
    tracker.add(this);
  }

  begin(wallMs: number): void {
    this.wallMs = wallMs;
    for (const commit of this.tracker.pendingCommits)
      for (const written of commit.items) this.add(commit, written);
  }

  onBegin(
    _: ItemLocation,
    __: PendingEntry | null,
    commit: Commit,
    written: WrittenItem | null,
  ): void {
    if (written !== null && this.wallMs !== null) this.add(commit, written);
  }

  private add(commit: Commit, written: WrittenItem): void {
    const {
      location: { recordKey, partition },
      before,
      write,
    } = written;
    if (this.byKey.has(recordKey) || !isInRange(this, recordKey)) return;
    if (before !== null && this.expiryOf(before) === this.expiryOf(write)) return;
    const state = shownStateOf(commit, written);
    if (state === null || this.byKey.size >= KEY_COUNT_MAX) this.isComplete = false;
    else this.byKey.set(recordKey, { partition, expiresMs: this.expiryOf(state) });
  }

  private expiryOf({ value, expiresMs }: ItemValue): number {
    return value !== null && expiresMs > this.wallMs! ? expiresMs : 0;
  }

  close(): void {
    this.tracker.remove(this);
  }
}

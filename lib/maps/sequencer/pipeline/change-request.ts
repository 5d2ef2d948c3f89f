/** A call that writes items, as it enters the pipeline. */

import type { RecordKey } from '../../../core/base/address.ts';
import type { ItemLocation } from '../../contract/format/item.ts';
import type { RangeSet } from '../../contract/format/range-set.ts';
import type {
  Decide,
  NewValue,
  ScannedItem,
  ScannedKey,
} from '../../contract/store/item-change.ts';
import type { StartedReads } from '../reads/ordered-read.ts';
import type { TimedSettings } from '../requests/timed-settings.ts';
import type { ExpiryHold } from '../tracking/expiry-holds.ts';
import type { StagedChange } from '../tracking/write-tracker.ts';
import type { RankedCall } from './batch.ts';

export interface ChangeRequest extends RankedCall {
  readonly locations: readonly ItemLocation[];
  /** The callback of a change, or the value of an unconditional write. */
  readonly action: Decide | NewValue;
  readonly settings: TimedSettings;
  /** True to wait only for the holder of the lock. */
  readonly skipsQueue: boolean;
  readonly scanned: ScannedItem | ScannedKey | undefined;
  /** If it is given, the items that are not in memory are passed as absent, and it receives their reads. */
  readonly startedReads: StartedReads | undefined;
  readonly transaction: CommittingTransaction | null;
}

/** A transaction whose callback has returned. */
export interface CommittingTransaction {
  readonly reads: RangeSet;
  /** The staged changes that it has read. */
  readonly seen: ReadonlySet<StagedChange>;
  /** True if other transactions queue behind it. */
  readonly isContended: boolean;
  /** Returns true while another transaction has or awaits a reservation of the same hot key. */
  readonly hasSuccessor: (() => boolean) | null;
  /**
   * Checks that the transaction may write some items and index entries now.
   *
   * @param unchanged The keys that it deletes although they are already absent, which count as read.
   * @throws {RingletError} A definite error, after which the transaction must run again.
   */
  validate(written: readonly RecordKey[], unchanged: readonly RecordKey[]): void;
  /** Makes its holds irrevocable, and passes them to the caller, which must release them. */
  takeHolds(): ExpiryHold[];
  /** Lets the next transaction on the same keys run. */
  onStaged(): void;
  /** Lets the writes that wait for it go ahead, because it has to wait for a lock itself. */
  onBlocked(): void;
}

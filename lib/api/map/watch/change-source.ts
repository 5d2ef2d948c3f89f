/** The request that opens a watch, and the stream of changes that a store returns for it. */
import type { PartitionId, RecordKey } from '../../../core/base/address.ts';
import type { StoredChange } from './change-feed.ts';

/** A key range of a map. */
export interface ItemRange {
  /** The first key of the range, which extends up to but excluding `to`. */
  readonly from: RecordKey;
  readonly to: RecordKey;
  /** The partition that contains the whole range, or `null` if it spans all partitions. */
  readonly partition: PartitionId | null;
}

/** The key range and options of a watch. */
export interface WatchRequest extends ItemRange {
  /** True to report the existing items before any changes. */
  readonly isInitial: boolean;
  /** True to coalesce the unread changes of each item into the latest one. */
  readonly isLatestOnly: boolean;
}

/** The stream of changes for one watch. */
export interface ChangeSource {
  /**
   * Resolves when the watch has started or failed, and never rejects. It is absent if the watch
   * starts synchronously.
   */
  readonly started?: Promise<void> | undefined;
  /**
   * Waits for the next batch of changes. Calls must not overlap.
   *
   * @returns `null` if the source or the cluster was closed.
   * @throws {RingletError} RINGLET_WATCH_BEHIND, or an error of the initial scan.
   */
  take(): Promise<readonly StoredChange[] | null>;
  close(): void;
}

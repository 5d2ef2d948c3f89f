/** The request of a reader for changes, and the list of changes that answers it. */
import type { PartitionId, RecordKey } from '../../../core/base/address.ts';
import type { StoredChange } from './change-feed.ts';

/** Some items of a map. */
export interface ItemRange {
  /** The items from here to just before `to`. */
  readonly from: RecordKey;
  readonly to: RecordKey;
  /** The only partition that can have them; `null`: all. */
  readonly partition: PartitionId | null;
}

/** Which changes a reader wants. */
export interface WatchRequest extends ItemRange {
  /** First tells of the items that exist. */
  readonly isInitial: boolean;
  /** If several changes of an item wait for the reader, it gets only the last one. */
  readonly isLatestOnly: boolean;
}

/** The changes for one reader. */
export interface ChangeSource {
  /**
   * Waits for changes. One call at a time.
   *
   * @returns `null` if the source or the cluster was closed
   * @throws {RingletError} RINGLET_WATCH_BEHIND; what the list of existing items has failed with
   */
  take(): Promise<readonly StoredChange[] | null>;
  close(): void;
}

/** The request that opens a watch, and the stream of changes that a store returns for it. */
import type { PartitionId, RecordKey } from '../../../core/base/address.ts';
import type { Item, ItemLocation } from '../format/item.ts';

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

/** A change of an item, with its previous value. */
export interface StoredChange {
  readonly recordKey: RecordKey;
  /** The item after the change. */
  readonly item: Item;
  /**
   * The previous value. It is `null` if there was none, or if the change started before the
   * listener was added.
   */
  readonly before: Uint8Array | null;
  /** True if this is not a change, but an existing item from the initial scan. */
  readonly isInitial: boolean;
  /** True if the previous value was not read, so the item may have existed although `before` is `null`. */
  readonly isBeforeUnknown?: boolean | undefined;
}

/** A listener for the changes of the keys from `from` (inclusive) to `to` (exclusive). */
export interface ChangeListener {
  readonly from: RecordKey;
  readonly to: RecordKey;
  /**
   * True to receive a delete even if its previous value was not read. A listener needs this if it
   * may have read the item while that delete was in flight.
   */
  readonly wantsBlindDeletes?: boolean;
  /** True if the listener has omitted a value as expired, although a slow write has still seen it as live. */
  readonly hasOmitted?: (key: RecordKey, expiresMs: number) => boolean;
  /**
   * Receives a change. It must not throw.
   *
   * @param isExpiry True if the change reports that the item expired, which may have been long ago.
   */
  onChange(change: StoredChange, location: ItemLocation, isExpiry: boolean): void;
}

/**
 * What the sequencer offers for keeping caches of items in other processes coherent.
 *
 * Invariant: an item changes only while its key is locked or has a staged change, and a change
 * is staged only under the lock. A value that was current while
 * {@link CacheSupport.mayCache} held therefore stays current until its key is locked again.
 */
import type { RecordKey } from '../../../core/base/address.ts';
import type { LockObserver } from '../../../core/base/key-queue.ts';
import type { Item, ItemLocation } from '../format/item.ts';

export interface CacheSupport {
  /** The size of the sequencer's cache, which a client's cache does not exceed. */
  readonly bytesMax?: number | undefined;
  /** Reports when keys are locked and unlocked. Returns a function that ends the reports. */
  observeLocks(observer: LockObserver): () => void;
  /**
   * True if the item is not being changed, and a majority of its replica nodes would respond to a
   * read. A cache must not hide faults.
   */
  mayCache(location: ItemLocation): boolean;
  /** Returns an upper bound on the expiry times of the values that nodes have garbage-collected. */
  collectedExpiryMs(): number;
  /** Returns an item's latest write if the sequencer has it in memory, or otherwise `null`. */
  peek(key: RecordKey): Item | null;
}

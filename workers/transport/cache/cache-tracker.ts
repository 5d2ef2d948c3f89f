/**
 * The host's side of one client process's item cache (`client-cache.ts`). It decides which items
 * the client caches, invalidates them in the stamp file, and pushes their new values. Pushes travel
 * with the next response, so they cost no message of their own.
 *
 * An item is cached from its second request on, so a single pass over many keys pushes nothing.
 *
 * Invariants:
 * 1. A cached item is invalidated when its key is locked, which is before anyone can see a new
 *    value. The host never waits for the client.
 * 2. An item is pushed only while it is current and its key is not locked.
 * 3. The cache is limited in items and in bytes. When it is full, it is cleared.
 */
import { INTENT_PREFIX } from '../../../lib/core/base/address.ts';
import type { LockObserver } from '../../../lib/core/base/key-queue.ts';
import type { Item, ItemLocation } from '../../../lib/maps/contract/format/item.ts';
import type { CacheSupport } from '../../../lib/maps/contract/store/cache-support.ts';
import type { CacheUpdate } from '../item-messages.ts';
import { blockForLeases } from './lease.ts';
import { SLOT_COUNT, type StampWriter } from './stamp-file.ts';

/** The maximum total size of the keys and values in one client's cache. */
export const CACHE_BYTES_MAX = 8 * 1024 * 1024;

/** The maximum size of a cached value. */
export const VALUE_BYTES_MAX = 16 * 1024;

/**
 * The maximum number of changes of an item that are pushed between two of the client's requests for
 * it. If the item changes more often, pushes would cost more than the round trip that they save.
 */
export const PUSH_COUNT_MAX = 4;

/** An item that the client has requested. */
interface TrackedItem {
  readonly location: ItemLocation;
  readonly slot: number;
  /** The number of times that the key has been locked. */
  lockCount: number;
  /** The value of `lockCount` at the client's last request for the item. */
  requestedAt: number;
  /** True if the client has requested the item repeatedly, with few changes in between. */
  isWanted: boolean;
  /** True if the item was pushed with the current stamp of its slot. */
  isCached: boolean;
  /** The size of the value that was pushed last, which the client keeps until it is replaced. */
  valueBytes: number;
}

export class CacheTracker implements LockObserver {
  private readonly sequencer: CacheSupport;
  private readonly file: StampWriter;
  private readonly push: (update: CacheUpdate) => void;
  private readonly stopObserving: () => void;
  private readonly items = new Map<string, TrackedItem>();
  private readonly bytesMax: number;
  private bytes = 0;
  /** The earliest expiry time of the values that were pushed since the cache was last cleared. */
  private firstExpiryMs = Number.POSITIVE_INFINITY;
  /** True once the tracker is closed or the file has failed. Nothing is cached from then on. */
  private isStopped = false;

  /** @param push Sends an update to the client, in order with the responses. */
  constructor(sequencer: CacheSupport, file: StampWriter, push: (update: CacheUpdate) => void) {
    this.sequencer = sequencer;
    this.bytesMax = Math.min(CACHE_BYTES_MAX, sequencer.bytesMax ?? CACHE_BYTES_MAX);
    this.file = file;
    this.push = push;
    this.stopObserving = sequencer.observeLocks(this);
  }

  /** Records a read or an update of an item, and returns the item if the client should cache it. */
  onRequest(location: ItemLocation): TrackedItem | null {
    const { recordKey } = location;
    const tracked = this.items.get(recordKey);
    if (tracked !== undefined) return this.renew(tracked) ? tracked : null;
    // Index entries are not cached, because the sequencer writes them without their locks.
    if (recordKey >= INTENT_PREFIX) return null;
    if (this.items.size === SLOT_COUNT || this.bytes + recordKey.length > this.bytesMax)
      this.clear();
    if (this.isStopped) return null;
    this.bytes += recordKey.length;
    this.items.set(recordKey, {
      location,
      slot: this.items.size,
      lockCount: 0,
      requestedAt: 0,
      isWanted: false,
      isCached: false,
      valueBytes: 0,
    });
    return null;
  }

  /** Records an unconditional write, which shows that the client still uses a cached item. */
  onWrite({ recordKey }: ItemLocation): void {
    const tracked = this.items.get(recordKey);
    if (tracked !== undefined) this.renew(tracked);
  }

  private renew(tracked: TrackedItem): boolean {
    tracked.isWanted = tracked.lockCount - tracked.requestedAt <= PUSH_COUNT_MAX;
    tracked.requestedAt = tracked.lockCount;
    return tracked.isWanted;
  }

  /** Runs a read for the client, and pushes the item unless its key was locked in the meantime. */
  read(location: ItemLocation, read: () => Promise<Item>): Promise<Item> {
    const tracked = this.onRequest(location);
    if (tracked === null || tracked.isCached || !this.sequencer.mayCache(tracked.location))
      return read();
    const { lockCount } = tracked;
    return read().then((item) => {
      const isTracked = this.items.get(location.recordKey) === tracked;
      if (isTracked && tracked.lockCount === lockCount) this.cache(tracked, item);
      return item;
    });
  }

  /** Records a read that has ended, and pushes the item if the sequencer has it in memory. */
  onRead(location: ItemLocation): void {
    if (this.onRequest(location)?.isCached === false) this.onUnlocked(location.recordKey);
  }

  onLocked(key: string): void {
    const tracked = this.items.get(key);
    if (tracked === undefined) return;
    tracked.lockCount++;
    if (!tracked.isCached) return;
    tracked.isCached = false;
    this.invalidate(tracked.slot, 1);
  }

  onUnlocked(key: string): void {
    const tracked = this.items.get(key);
    if (!tracked?.isWanted || tracked.lockCount - tracked.requestedAt > PUSH_COUNT_MAX) return;
    const item = this.sequencer.peek(tracked.location.recordKey);
    if (item !== null) this.cache(tracked, item);
  }

  private cache(tracked: TrackedItem, item: Item): void {
    const { location, slot } = tracked;
    const valueBytes = item.value?.length ?? 0;
    if (tracked.isCached || valueBytes > VALUE_BYTES_MAX || !this.sequencer.mayCache(location))
      return;
    if (item.value !== null) {
      if (item.expiresMs <= this.sequencer.collectedExpiryMs()) return;
      this.firstExpiryMs = Math.min(this.firstExpiryMs, item.expiresMs);
    }
    this.bytes += valueBytes - tracked.valueBytes;
    if (this.bytes > this.bytesMax) {
      this.clear();
      return;
    }
    tracked.valueBytes = valueBytes;
    tracked.isCached = true;
    this.push({
      type: 'cache',
      key: location.recordKey,
      slot,
      stamp: this.file.stampOf(slot),
      item,
    });
  }

  /**
   * Invalidates all cached items if one of them may look live although the nodes have garbage-collected
   * it, because their clocks were ahead. Call it before any response renews the client's lease.
   */
  clearIfCollectedEarly(wallMs: number): void {
    const collectedMs = this.sequencer.collectedExpiryMs();
    if (collectedMs > wallMs && collectedMs >= this.firstExpiryMs) this.clear();
  }

  /** Invalidates all cached items. */
  clear(): void {
    const slotCount = this.items.size;
    if (slotCount === 0) return;
    this.forgetAll();
    this.invalidate(0, slotCount);
  }

  private forgetAll(): void {
    this.items.clear();
    this.bytes = 0;
    this.firstExpiryMs = Number.POSITIVE_INFINITY;
    this.push({ type: 'clear' });
  }

  private invalidate(firstSlot: number, count: number): void {
    try {
      this.file.invalidate(firstSlot, count);
    } catch {
      // The client still trusts its cache, so nothing may be written until its lease has expired.
      // Any response that renews the lease arrives after the update that clears the cache.
      this.isStopped = true;
      this.forgetAll();
      blockForLeases();
    }
  }

  /** Invalidates all cached items permanently. The caller closes the file afterward. */
  close(): void {
    this.isStopped = true;
    this.clear();
    this.stopObserving();
  }
}

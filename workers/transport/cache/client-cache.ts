/**
 * A client process's cache of map items, which serves linearizable reads without a round trip. The
 * host fills it and limits its size (`cache-tracker.ts`).
 *
 * Invariant: an item is returned only if it is current at some moment during the call. That holds
 * if its stamp is unchanged, so this host has not started to change it (`stamp-file.ts`), and if
 * the lease is valid, so no later host has (`lease.ts`).
 *
 * Without it, consecutive gets of 500 items take 1.4 times as long (ablation `client-cache`).
 */

import type { RecordKey } from '../../../lib/core/base/address.ts';
import { copyBytes } from '../../../lib/core/base/bytes.ts';
import type { Item, ItemLocation } from '../../../lib/maps/contract/format/item.ts';
import { hostTime } from '../../system/host-time.ts';
import type { CachedItem, CacheUpdate } from '../item-messages.ts';
import { LEASE_MS } from './lease.ts';
import type { StampReader } from './stamp-file.ts';

export class ClientCache {
  private readonly file: StampReader;
  private readonly items = new Map<RecordKey, CachedItem>();
  /** The number of this client's writes that are in flight, by key. */
  private readonly writeCounts = new Map<RecordKey, number>();
  private leaseEndMs = 0;

  constructor(file: StampReader) {
    this.file = file;
  }

  /** Returns the current state of an item, or `null` if the host must be asked. */
  get(key: RecordKey): Item | null {
    const cached = this.items.get(key);
    if (cached === undefined || this.writeCounts.has(key)) return null;

    const { itemVersion, value, expiresMs } = cached.item;
    // Only the host knows whether a change that has seen the item as live is still running.
    if (value !== null && expiresMs <= hostTime.wallMs) return null;
    if (hostTime.nowMs >= this.leaseEndMs) return null;
    if (!this.file.holds(cached.slot, cached.stamp)) return null;
    // The value is copied, because a codec or the application may modify it.
    return { itemVersion, value: value && copyBytes(value), expiresMs };
  }

  /** Extends the lease. Call this when the host has responded to a request sent at `sentMs`. */
  renewLease(sentMs: number): void {
    this.leaseEndMs = Math.max(this.leaseEndMs, sentMs + LEASE_MS);
  }

  /**
   * Counts writes that start (1) or end (-1). In between, requests for their items bypass the
   * cache, so that they reach the sequencer in the order in which they were made.
   */
  countWrites(locations: readonly ItemLocation[], change: 1 | -1): void {
    const { writeCounts } = this;
    for (const { recordKey } of locations) {
      const count = (writeCounts.get(recordKey) ?? 0) + change;
      if (count > 0) writeCounts.set(recordKey, count);
      else writeCounts.delete(recordKey);
    }
  }

  apply(update: CacheUpdate): void {
    if (update.type === 'clear') this.items.clear();
    else this.items.set(update.key, update);
  }

  close(): void {
    this.items.clear();
    this.file.close();
  }
}

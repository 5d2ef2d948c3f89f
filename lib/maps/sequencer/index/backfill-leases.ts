/**
 * Lets one client at a time backfill the indexes of a map, however many threads and processes declare them. The
 * builder renews its lease while it makes progress (`backfill-lease.ts`). If it disconnects, or the lease expires,
 * another client takes over.
 *
 * Invariant: a lease only saves work. Concurrent backfills are safe, so a builder that has lost it continues.
 */
import { FILL_LEASE_MS, type FillLease } from '../../contract/store/index-access.ts';

export class BackfillLeases {
  private readonly time: { readonly nowMs: number; readonly wallMs: number };
  private readonly leases = new Map<string, FillLease & { readonly endMs: number }>();
  private lastId = 0;

  constructor(time: BackfillLeases['time']) {
    this.time = time;
  }

  /** See `IndexAccess.leaseFill`. */
  take(map: string, own: FillLease): FillLease {
    const { nowMs, wallMs } = this.time;
    const held = this.leases.get(map);
    if (held !== undefined && held.id !== own.id && nowMs < held.endMs)
      return { id: 0, completedCount: held.completedCount };
    // The IDs follow the clock, so that they also differ from those of an earlier host.
    this.lastId = Math.max(this.lastId + 1, Math.floor(wallMs));
    const lease = { id: own.id || this.lastId, completedCount: own.completedCount };
    this.leases.set(map, { ...lease, endMs: nowMs + FILL_LEASE_MS });
    return lease;
  }

  release(map: string, id: number): void {
    if (this.leases.get(map)?.id === id) this.leases.delete(map);
  }
}

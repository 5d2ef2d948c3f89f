/**
 * Remembers for how long the scans of a thread have failed to reach all replica nodes of a partition, so that they wait for
 * a frozen node only once (`unsettled-keys.ts`, `range-fences.ts`).
 */
import type { PartitionId } from '../../../core/base/address.ts';
import type { Ring } from '../../../core/ring/ring.ts';

/** A failure is forgotten after this time, because the node may have responded since. */
const FORGOTTEN_MS = 60_000;

/** A shorter timeout fails the scan instead of giving up on a node sooner. */
const SILENCE_MS_MIN = 2000;
/** The pause after an attempt that has failed because of a slow node. */
export const RETRY_MS = 50;

const byRing = new WeakMap<Ring, SilentReplicas>();

export class SilentReplicas {
  private readonly silences = new Map<PartitionId, { sinceMs: number; lastMs: number }>();

  /** Another ring gives the partitions other nodes, so it starts without failures. */
  static of(ring: Ring): SilentReplicas {
    if (!byRing.has(ring)) byRing.set(ring, new SilentReplicas());
    return byRing.get(ring)!;
  }

  /** Returns for how much longer a scan waits for the slow nodes of a partition. It is at most 0 once they are left out. */
  waitMsOf(partition: PartitionId, timeoutMs: number, nowMs: number): number {
    return Math.max(SILENCE_MS_MIN, timeoutMs / 2) - this.durationOf(partition, nowMs);
  }

  /** Returns the time since the first of the consecutive failures, or 0. */
  private durationOf(partition: PartitionId, nowMs: number): number {
    const silence = this.silences.get(partition);
    if (silence === undefined || nowMs - silence.lastMs >= FORGOTTEN_MS) return 0;
    return nowMs - silence.sinceMs;
  }

  onSilence(partitions: readonly PartitionId[], startMs: number, nowMs: number): void {
    for (const partition of partitions) {
      const sinceMs = startMs - Math.max(0, this.durationOf(partition, startMs));
      this.silences.set(partition, { sinceMs, lastMs: nowMs });
    }
  }

  onReply(partitions: readonly PartitionId[]): void {
    for (const partition of partitions) this.silences.delete(partition);
  }
}

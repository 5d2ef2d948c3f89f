/**
 * The lease that keeps the caches of client processes correct across a failover. A host that is
 * killed cannot invalidate them, and a busy or suspended client does not notice that it has gone.
 *
 * A response proves that the host was running when its request was sent. The client may use its
 * cache for {@link LEASE_MS} from that time. Every process that opens the directory after a crash
 * lets that much time pass before it writes anything, whether it shares the directory or not. Both
 * sides measure only durations, so their clocks need not agree.
 */
import { hostTime } from '../../system/host-time.ts';

/** A longer lease would delay failovers, and a shorter one would cost more round trips. */
export const LEASE_MS = 100;

/** Waits until all leases that were granted before `sinceMs` have expired. */
export async function awaitLeases(sinceMs: number): Promise<void> {
  const leftMs = () => sinceMs + LEASE_MS - hostTime.nowMs;
  // The loop is needed because a timer can fire slightly early.
  while (leftMs() > 0) await hostTime.sleep(Math.ceil(leftMs()));
}

/** Blocks this thread until all leases that were granted so far have expired. */
export function blockForLeases(): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, LEASE_MS + 1);
}

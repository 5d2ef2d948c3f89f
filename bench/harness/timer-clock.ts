/** The clock of the benchmarks' load generators. */
import { setTimeout } from 'node:timers/promises';
import type { Timing } from '../../lib/core/base/time.ts';

/**
 * A clock that waits with timers only. An open loop can therefore start an operation up to 1 ms
 * late, which counts as latency. The clock of `ringlet bench` is more precise, but it busy-waits on
 * a core that the nodes could use.
 */
export const timerClock: Timing = {
  get nowMs() {
    return performance.now();
  },
  async sleep(durationMs) {
    if (durationMs > 0) await setTimeout(Math.ceil(durationMs));
  },
};

/** The clock of the benchmarks' load generators. */
import { setTimeout } from 'node:timers/promises';
import type { Timing } from '../../lib/core/base/time.ts';

/**
 * A clock that waits with timers only. An open loop can therefore start an operation up to 1 ms
 * late, which counts as latency. Neither clock of the engine can replace it: `exactClock` busy-waits,
 * which would count as CPU time, and its `timerClock` also sleeps when the loop is behind schedule.
 */
export const timerClock: Timing = {
  get nowMs() {
    return performance.now();
  },
  async sleep(durationMs) {
    if (durationMs > 0) await setTimeout(Math.ceil(durationMs));
  },
};

/** The clocks of the benchmark's load generator, and its pauses for the event loop. */
import { setImmediate, setTimeout } from 'node:timers/promises';
import type { Timing } from '../../core/base/time.ts';
import { simulationModel } from '../options/simulation-model.ts';
import { simulation } from '../workloads/current-simulation.ts';

/** The time by which a Node.js timer can fire late. */
const TIMER_MS = 2;

/** An iteration of the event loop that takes longer than this has done more than polling. */
const IDLE_ITERATION_MS_MAX = 0.02;

let pollingMs = 0;

/**
 * Returns the CPU time of this process in microseconds, without an estimate of the time for which
 * {@link exactClock} has polled. Polling fills the idle time of the thread, so it would hide any change
 * in the work that the thread does.
 */
export function busyCpuMicros(): number {
  const { user, system } = process.cpuUsage();
  return user + system - 1000 * pollingMs;
}

/**
 * A clock that polls at the end of each sleep, so that it wakes on time. With timers alone, every
 * latency of an open-loop run would be up to a millisecond too high.
 */
export const exactClock: Timing = {
  get nowMs() {
    return performance.now();
  },
  async sleep(durationMs) {
    let nowMs = performance.now();
    const endMs = nowMs + durationMs;
    while (nowMs < endMs) {
      const [startMs, leftMs] = [nowMs, endMs - nowMs];
      await (leftMs > TIMER_MS ? setTimeout(leftMs - TIMER_MS) : setImmediate());
      nowMs = performance.now();
      if (nowMs - startMs < IDLE_ITERATION_MS_MAX) pollingMs += nowMs - startMs;
    }
  },
};

/** A clock that uses no CPU time while it sleeps, for a closed loop, which has no schedule. */
export const timerClock: Timing = {
  get nowMs() {
    return performance.now();
  },
  sleep: (durationMs) => setTimeout(Math.max(0, durationMs)),
};

/** The usual time for which the load generator starts operations without yielding. */
const BUSY_MS = 10;

/**
 * After a long pause, an open loop may run for a multiple of that pause to start the operations that are
 * due. Otherwise, a busy thread would throttle the arrivals, and the target would never be overloaded.
 */
const CATCH_UP = { ratio: 4, msMax: 400 } as const;

/**
 * Returns a function that makes the load generator yield to the event loop at regular intervals.
 * Operations that complete without I/O, such as cached reads, would otherwise starve timers and
 * signal handlers. The function returns a promise to wait for, or `null` if no pause is due.
 */
function createEventLoopPause(isOpenLoop: boolean): () => Promise<void> | null {
  let dueMs = performance.now() + BUSY_MS;
  let pause: Promise<void> | null = null;
  return () => {
    if (pause === null && performance.now() >= dueMs) {
      const startMs = performance.now();
      pause = setImmediate().then(() => {
        pause = null;
        const nowMs = performance.now();
        const catchUpMs = Math.min(CATCH_UP.msMax, CATCH_UP.ratio * (nowMs - startMs));
        dueMs = nowMs + Math.max(BUSY_MS, isOpenLoop ? catchUpMs : 0);
      });
    }
    return pause;
  };
}

/**
 * Returns the pause of a closed loop in virtual time, where a cached read takes no time at all. The clients
 * share the modeled capacity, and those that resume in the same millisecond do so together.
 */
function createModeledPause(clock: Timing): () => Promise<void> | null {
  const countMax = simulationModel.clientCapacity / 1000;
  let [slotMs, count] = [0, 0];
  return () => {
    if (clock.nowMs >= slotMs + 1) [slotMs, count] = [clock.nowMs, 0];
    else if (count === countMax) [slotMs, count] = [slotMs + 1, 0];
    count += 1;
    return slotMs > clock.nowMs ? clock.sleep(slotMs - clock.nowMs) : null;
  };
}

/** Returns the clock of a load generator, and the function with which it pauses between operations. */
export function pacingOf(isOpenLoop: boolean): { clock: Timing; pause(): Promise<void> | null } {
  if (simulation === null)
    return { clock: isOpenLoop ? exactClock : timerClock, pause: createEventLoopPause(isOpenLoop) };
  const { clock } = simulation;
  return { clock, pause: isOpenLoop ? () => null : createModeledPause(clock) };
}

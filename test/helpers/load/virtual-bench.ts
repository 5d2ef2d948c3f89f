/** Runs the benchmark engine in virtual time, and provides a queue whose behavior is known. */
import { setImmediate } from 'node:timers/promises';
import { exactClock, timerClock } from '../../../lib/benchmarking/run/pacing.ts';

/** Waits on the engine's clock, which is virtual within {@link inVirtualTime}. */
export function delay(durationMs: number): Promise<void> {
  return timerClock.sleep(durationMs);
}

let cpuMicros = 0;

/** Adds to the CPU time that the process reports within {@link inVirtualTime}. */
export function spendCpu(micros: number): void {
  cpuMicros += micros;
}

/** Replaces the clocks of the process while `run` is pending, so the calling test must be serial. */
export async function inVirtualTime<T>(run: () => Promise<T>): Promise<T> {
  let nowMs = 0;
  const timers: { dueMs: number; wake(): void }[] = [];
  const sleep = (durationMs: number): Promise<void> =>
    new Promise((wake) => {
      const dueMs = nowMs + Math.max(0, durationMs);
      timers.splice(timers.findLastIndex((timer) => timer.dueMs <= dueMs) + 1, 0, { dueMs, wake });
    });
  const originals = [exactClock.sleep, timerClock.sleep, process.cpuUsage] as const;
  process.cpuUsage = () => ({ user: cpuMicros, system: 0 });
  [performance.now, exactClock.sleep, timerClock.sleep] = [() => nowMs, sleep, sleep];
  let isRunning = true;
  const advance = async (): Promise<void> => {
    while (isRunning) {
      const timer = timers.shift();
      nowMs = timer?.dueMs ?? nowMs;
      timer?.wake();
      // The second iteration of the event loop lets the engine's own pause end before time advances.
      await setImmediate();
      await setImmediate();
    }
  };
  void advance();
  try {
    return await run();
  } finally {
    isRunning = false;
    [exactClock.sleep, timerClock.sleep, process.cpuUsage] = originals;
    // The original method is on the prototype, where the simulator expects to find it.
    Reflect.deleteProperty(performance, 'now');
  }
}

/** Returns a function that waits its turn at a single server with a constant service time. */
export function queueOf(serviceMs: number): () => Promise<void> {
  let idleMs = 0;
  return () => {
    idleMs = Math.max(idleMs, performance.now()) + serviceMs;
    return delay(idleMs - performance.now());
  };
}

/**
 * Replaces the clocks and timers of this thread with ones that follow a time in shared memory. It must load before
 * Ringlet, which captures them on import. It needs no support from Ringlet, so it also works with other checkouts.
 */
import timers from 'node:timers';
import { sharedMemory } from '../../harness/shared-memory.ts';

/** A fixed wall time keeps the sizes of timestamps and sequence numbers the same in every run. */
const START_WALL_MS = Date.UTC(2025, 0, 1);

const [NOW_MS, IMMEDIATE_COUNT] = [0, 1];
const shared = new Int32Array(sharedMemory('clock', 2 * Int32Array.BYTES_PER_ELEMENT));
const pending = new Set<Timer>();

export const realTimers = { setImmediate, setInterval };

/** The fraction makes V8 allocate each time as a heap number, as it does with the real clock. */
const now = (): number => Atomics.load(shared, NOW_MS) + 0.5;

class Timer {
  readonly callback: () => void;
  readonly dueMs: number;

  constructor(callback: () => void, delayMs: number) {
    this.callback = callback;
    this.dueMs = now() + Math.max(1, delayMs);
    pending.add(this);
  }

  ref(): this {
    return this;
  }

  unref(): this {
    return this;
  }
}

/** Advances the time of all threads by one millisecond. */
export function advanceClock(): void {
  Atomics.add(shared, NOW_MS, 1);
}

export function runDueTimers(): void {
  pending.forEach(runIfDue);
}

function runIfDue(timer: Timer): void {
  if (timer.dueMs > now()) return;
  pending.delete(timer);
  timer.callback();
}

/** Returns the number of immediates that all threads have scheduled. */
export function countImmediates(): number {
  return Atomics.load(shared, IMMEDIATE_COUNT);
}

Object.getPrototypeOf(performance).now = now;
// Ringlet ignores a `Date.now` that does not look native, and a bound function does.
Date.now = (() => START_WALL_MS + Math.floor(now())).bind(null);
Object.assign(timers, {
  setTimeout: (callback: () => void, delayMs: number) => new Timer(callback, delayMs),
  clearTimeout: (timer: Timer) => pending.delete(timer),
  setImmediate(callback: () => void) {
    Atomics.add(shared, IMMEDIATE_COUNT, 1);
    return realTimers.setImmediate(callback);
  },
});
// Ringlet avoids timers that are missing from this list, because it takes them for the fakes of a test.
const { getActiveResourcesInfo } = process;
process.getActiveResourcesInfo = () => [
  ...getActiveResourcesInfo(),
  ...Array.from(pending, () => 'Timeout'),
];

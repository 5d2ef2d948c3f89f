/**
 * The real clocks and timers for the application's thread, taken when the package is loaded. Tests
 * replace the global ones by fakes (`mock.timers` of node:test, `vi.useFakeTimers`,
 * `jest.useFakeTimers`, Sinon). A cluster must go on running then, or no request would end.
 *
 * All code that runs in the application's thread imports them from here, under their usual names.
 * `test/tidy.test.ts` enforces this.
 */
import { performance as nodePerformance } from 'node:perf_hooks';
import timers from 'node:timers';
import { runInNewContext } from 'node:vm';
import type { HostTime } from '../../lib/core/base/time.ts';

/** The result of `setTimeout`. */
export interface HostTimer {
  /** Lets the process end although the timer is pending. */
  unref(): HostTimer;
}

interface TimerFunctions {
  setTimeout(callback: () => void, delayMs: number): HostTimer;
  clearTimeout(timer: HostTimer): void;
  setImmediate(callback: () => void): unknown;
}

const areFakes = areReplaced(timers as TimerFunctions);

export const { setTimeout, clearTimeout, setImmediate } = areFakes
  ? engineTimers()
  : (timers as TimerFunctions);

/**
 * Calls back when the time is over, and the messages that have arrived until then are read. A thread
 * that was busy would otherwise give up what it was answered in time.
 */
export function setDeadline(callback: () => void, delayMs: number): HostTimer {
  return setTimeout(() => setImmediate(callback), delayMs);
}

/** True if a thread runs on while a timer of this file is set. */
export const timersKeepRunning = !areFakes;

/** Fakes replace `now` on the object, not on its class. In Bun only the object has it. */
const ownClass = Object.getPrototypeOf(nodePerformance) as Partial<typeof nodePerformance>;
const { now = nodePerformance.now } = ownClass;

export const performance = { now: now.bind(nodePerformance) };

/** `Date.now` may be a fake already. A new context of the engine has an original one. */
const dateNow = isNative(Date.now) ? Date.now : (runInNewContext('Date.now') as typeof Date.now);

const { Date: RealDate } = globalThis;

/** A date of the class that was there when the package was loaded. */
export function dateAt(wallMs: number): Date {
  return new RealDate(wallMs);
}

/** The clocks for code in `lib/`, which may not use those of Node.js. */
export const hostTime: HostTime = {
  get nowMs() {
    return performance.now();
  },
  get wallMs() {
    return dateNow();
  },
  sleep: (durationMs, isIdle = false) =>
    new Promise((resolve) => {
      const timer = setTimeout(resolve, durationMs);
      if (isIdle) timer.unref();
    }),
};

/**
 * True if the timers were fakes before the package was loaded. Node.js does not list the timers
 * that fakes start.
 */
function areReplaced({ setTimeout, clearTimeout }: TimerFunctions): boolean {
  const count = () => process.getActiveResourcesInfo().filter((name) => name === 'Timeout').length;
  const before = count();
  const timer = setTimeout(() => {}, 1);
  const isKnown = count() > before;
  clearTimeout(timer);
  return !isKnown;
}

/**
 * Timers made from `Atomics.waitAsync`, which no test library replaces. They do not keep the
 * process running, but the threads of an open cluster do.
 */
function engineTimers(): TimerFunctions {
  const never = new Int32Array(new SharedArrayBuffer(4));
  const cleared = new WeakSet<HostTimer>();
  const start = (callback: () => void, delayMs: number): HostTimer => {
    const timer: HostTimer = { unref: () => timer };
    const { value } = Atomics.waitAsync(never, 0, 0, Math.max(1, delayMs));
    Promise.resolve(value).then(() => {
      if (!cleared.has(timer)) callback();
    });
    return timer;
  };
  return {
    setTimeout: start,
    clearTimeout: (timer) => void cleared.add(timer),
    setImmediate: (callback) => start(callback, 0),
  };
}

function isNative(method: () => number): boolean {
  return Function.prototype.toString.call(method).includes('[native code]');
}

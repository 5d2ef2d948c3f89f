/**
 * Measures the time in which this thread could not run its calls. While calls are pending, a marker passes through the
 * event loop every 20 ms. While callbacks are pending, it also passes through libuv's thread pool.
 */
import fs from 'node:fs';
import type { EventLoopUtilization } from 'node:perf_hooks';
import { runDetached } from '../../lib/core/base/async-context.ts';
import type { Lag } from '../../lib/core/base/time.ts';

const INTERVAL_MS = 20;
/** A marker is late after this time. */
const LATE_MS = 5;
/** An event loop that is merely busy delays a marker by less than this. */
const BLOCKED_MS = 100;
const SPARE_UTILIZATION_MAX = 1 / 3;
const INVALID_DESCRIPTOR = 2 ** 31 - 1;

interface Clocks {
  readonly now: () => number;
  /** Sets a timer that does not keep the process alive. */
  readonly after: (callback: () => void, delayMs: number) => void;
  readonly utilizationOf: (...ends: EventLoopUtilization[]) => EventLoopUtilization;
}

/** Calls `onEnd` once libuv's pool has started all the work that is in its queue now. */
export function probePool(onEnd: () => void): void {
  fs.fstat(INVALID_DESCRIPTOR, () => onEnd());
}

export class LagMeter implements Lag {
  markerCount = 0;
  hasSpareTime = false;
  private utilization: EventLoopUtilization | null = null;
  private readonly now: Clocks['now'];
  private readonly after: Clocks['after'];
  private readonly utilizationOf: Clocks['utilizationOf'];
  private callCount = 0;
  private callbackCount = 0;
  /** The times at which the markers are due, or `Infinity` if there is none. */
  private loopDueMs = Number.POSITIVE_INFINITY;
  private poolDueMs = Number.POSITIVE_INFINITY;
  private pastBlockedMs = 0;
  private pastLateMs = 0;
  private measuredMs = 0;

  constructor({ now, after, utilizationOf }: Clocks) {
    this.now = now;
    this.after = after;
    this.utilizationOf = utilizationOf;
  }

  retain(change: 1 | -1, isCallback: boolean): void {
    this.callCount += change;
    if (isCallback) this.callbackCount += change;
    if (change > 0 && this.loopDueMs === Number.POSITIVE_INFINITY) runDetached(() => this.send());
  }

  get blockedMs(): number {
    return this.blockedMsAt(this.now());
  }

  get unblockedMs(): number {
    const nowMs = this.now();
    return nowMs - this.blockedMsAt(nowMs);
  }

  get lateMs(): number {
    return this.lateMsAt(this.now());
  }

  private blockedMsAt(nowMs: number): number {
    return this.pastBlockedMs + Math.max(0, nowMs - this.loopDueMs - BLOCKED_MS);
  }

  private lateMsAt(nowMs: number): number {
    const sinceMs = Math.max(this.measuredMs, Math.min(this.loopDueMs, this.poolDueMs) + LATE_MS);
    return this.pastLateMs + Math.max(0, nowMs - sinceMs);
  }

  private measure(): number {
    const nowMs = this.now();
    this.pastLateMs = this.lateMsAt(nowMs);
    this.measuredMs = nowMs;
    return nowMs;
  }

  private measureUtilization(): void {
    const { utilization: last, utilizationOf } = this;
    this.utilization = this.callbackCount > 0 ? utilizationOf() : null;
    this.hasSpareTime =
      last !== null &&
      this.utilization !== null &&
      utilizationOf(this.utilization, last).utilization < SPARE_UTILIZATION_MAX;
  }

  private send(): void {
    this.loopDueMs = this.now() + INTERVAL_MS;
    this.after(this.onTimer, INTERVAL_MS);
  }

  private readonly onTimer = (): void => {
    const nowMs = this.measure();
    this.pastBlockedMs = this.blockedMsAt(nowMs);
    this.loopDueMs = Number.POSITIVE_INFINITY;
    if (this.callCount > 0) this.send();
    this.measureUtilization();
    if (this.callbackCount === 0 || this.poolDueMs !== Number.POSITIVE_INFINITY) return;
    this.poolDueMs = nowMs;
    probePool(() => {
      this.measure();
      this.poolDueMs = Number.POSITIVE_INFINITY;
      this.markerCount++;
    });
  };
}

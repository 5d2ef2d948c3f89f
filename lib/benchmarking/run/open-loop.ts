/** An open loop, in which operations start when they are due, whether or not earlier ones have completed. */
import { round } from '../../terminal/output.ts';
import { LoadCurve } from '../plan/load-curve.ts';
import type { Sample } from '../workloads/task.ts';
import { Account } from './account.ts';
import { CATCH_UP_MS, Schedule } from './arrivals.ts';
import type { Loop } from './loop.ts';
import type { Measurement } from './measurement.ts';
import type { Phase } from './phase-load.ts';

/** An operation that starts later than this has waited for something. */
const LATE_MS = 2;

/** A run has fallen behind in any case if it never starts this share of its operations. */
const NOT_STARTED_SHARE_MAX = 0.01;

/** The completions of a run overrun if they span this much more time than the arrivals. */
const OVERRUN = { share: 0.02, msMin: 5 } as const;

export class OpenLoop implements Loop {
  private readonly count: number;
  private readonly phase: Phase;
  private readonly curve: LoadCurve;
  private readonly lengthMs: number;
  private readonly catchUpMs: number;
  /** The time after which no operation starts. A run without a time limit starts all of its operations. */
  private readonly cutoffMs: number;
  /** The due times, or `null` if they are those of recorded requests. */
  private readonly schedule: Schedule | null;
  private readonly account: Account;
  private nextDueMs = 0;
  private wasFull = false;
  /** True from the time when the limit on operations in flight delays one, until one starts on time again. */
  private isHeldBack = false;
  private heldBackCount = 0;
  /** The total time by which operations started late for other reasons, and the total of all latencies. */
  private lateMs = 0;
  private latencyMs = 0;
  private firstLatencyMs: number | undefined;
  private lastLatencyMs = 0;

  constructor(phase: Phase) {
    const { targetPerSecond, recordedMs, arrivalRandom = null } = phase;
    const secondsMax = phase.secondsMax ?? Number.POSITIVE_INFINITY;
    this.phase = phase;
    this.curve = phase.curve ?? new LoadCurve([[0, targetPerSecond!]]);
    this.lengthMs =
      1000 * Math.min(secondsMax, phase.curve ? secondsMax : phase.count / targetPerSecond!);
    this.count = Math.ceil(round(this.curve.countUntil(this.lengthMs / 1000), 6));
    this.schedule = recordedMs
      ? null
      : new Schedule(this.curve, this.count, this.lengthMs, arrivalRandom);
    this.catchUpMs = this.schedule?.catchUpMs ?? CATCH_UP_MS;
    this.cutoffMs = 1000 * secondsMax + this.catchUpMs;
    this.account = new Account(this.curve, this.lengthMs, phase.events);
  }

  dueMs(index: number): number | Promise<number> {
    const due = this.schedule?.next(index, this.phase.burstCount) ?? this.phase.recordedMs!();
    return typeof due === 'number' ? this.setDue(due) : due.then((dueMs) => this.setDue(dueMs));
  }

  private setDue(dueMs: number): number {
    this.nextDueMs = Math.min(dueMs, this.lengthMs);
    return this.nextDueMs;
  }

  mayStart(
    _client: number,
    elapsedMs: number,
    _startedCount: number,
    inFlightCount: number,
  ): boolean {
    if (this.nextDueMs >= this.lengthMs) return false;
    const lateMs = elapsedMs - this.nextDueMs;
    this.isHeldBack = lateMs > LATE_MS && (this.isHeldBack || this.wasFull);
    this.wasFull = inFlightCount + 1 >= this.phase.clients;
    // Recorded requests are never skipped just because a burst comes at their end, or the trace would be cut.
    if (
      elapsedMs >= this.cutoffMs &&
      (this.schedule !== null || this.isHeldBack || lateMs > this.lengthMs)
    )
      return false;
    if (this.isHeldBack) this.heldBackCount += 1;
    else this.lateMs += lateMs;
    return true;
  }

  partTimeOf(elapsedMs: number, startedCount: number): [progress: number, ms: number] {
    if (this.phase.curve) return [this.nextDueMs / this.lengthMs, elapsedMs];
    // Parts are timed as if arrivals were evenly spaced, so that bursts do not appear as noise.
    const evenMs = elapsedMs - this.schedule!.offsetMs;
    return [Math.max(startedCount / this.count, evenMs / (this.lengthMs + this.catchUpMs)), evenMs];
  }

  onFinished(sample: Sample, elapsedMs: number): void {
    this.latencyMs += sample.latencyMs;
    this.firstLatencyMs ??= sample.latencyMs;
    this.lastLatencyMs = sample.latencyMs;
    this.account.record(sample, elapsedMs);
  }

  finish(total: Measurement, startedCount: number, interruptedMs: number | null): void {
    const { curve, account, lengthMs, nextDueMs } = this;
    const endMs = Math.max(
      0,
      Math.min(lengthMs, (interruptedMs ?? Number.POSITIVE_INFINITY) - this.catchUpMs),
    );
    const dueCount = endMs === lengthMs ? this.count : Math.floor(curve.countUntil(endMs / 1000));
    total.notStarted = nextDueMs >= lengthMs ? 0 : Math.max(0, dueCount - startedCount);
    total.heldBack = this.heldBackCount + (this.isHeldBack ? total.notStarted : 0);
    const isAbandoned = total.notStarted > NOT_STARTED_SHARE_MAX * dueCount;
    account.close(
      interruptedMs === null ? lengthMs : Math.min(lengthMs, interruptedMs),
      isAbandoned ? nextDueMs : null,
    );
    total.account = account;
    total.sustainedPerSecond = account.sustainedPerSecond;
    const overrunMs = this.lastLatencyMs - (this.firstLatencyMs ?? 0);
    total.hasOverrun = overrunMs > Math.max(OVERRUN.msMin, OVERRUN.share * lengthMs);
    total.hasStartedLate = this.lateMs > this.latencyMs / 2 || (isAbandoned && !this.isHeldBack);
    if (interruptedMs !== null) return;
    total.setLoadedMs(lengthMs);
    total.overloadedMs = (1000 * startedCount) / account.finishedPerSecond;
  }
}

/**
 * Records the operations of one step of the SLO search, and decides whether the step passes.
 *
 * Invariant: an operation that failed or never started counts as a violation of every objective, so
 * a store cannot meet the SLO by rejecting or delaying its work.
 */
import { createHistogram, type RecordableHistogram } from 'node:perf_hooks';
import { round } from '../../terminal/output.ts';
import type { Objective } from './objective.ts';

/** The default for the share of operations that may fail, even if the SLO allows more violations. */
const ERROR_SHARE_MAX = 0.001;

/** The share of the target rate that a step must achieve. */
const RATE_SHARE_MIN = 0.97;

/** The number of operations that a step needs beyond its highest percentile. */
const TAIL_OPERATIONS_MIN = 5;
const OPERATIONS_MIN = 100;

/** The histogram accepts only integers, so latencies are recorded in microseconds. */
const UNITS_PER_MS = 1000;

/** Why a step failed: slow operations, failed operations, a rate below the target, or stale reads. */
export type Failure = 'latency' | 'errors' | 'rate' | 'stale';

export interface Verdict {
  /** The rate of successful operations. */
  readonly opsPerSecond: number;
  /** The latency of each percentile in {@link percentilesOf}, with keys such as `p99.9`. */
  readonly latenciesMs: Readonly<Record<string, number>>;
  readonly passed: boolean;
  readonly failures: readonly Failure[];
}

/** Returns the percentiles to report in ascending order: p50, p99 and those of the SLO. */
export function percentilesOf(objectives: readonly Objective[]): number[] {
  const all = new Set([50, 99, ...objectives.map(({ percentile }) => percentile)]);
  return [...all].sort((a, b) => a - b);
}

/** Returns the number of operations that a step needs to measure the SLO's percentiles. */
export function operationsNeeded(objectives: readonly Objective[]): number {
  const counts = objectives.map((objective) => TAIL_OPERATIONS_MIN / tailShareOf(objective));
  return Math.max(OPERATIONS_MIN, ...counts.map(Math.round));
}

function tailShareOf({ percentile }: Objective): number {
  return (100 - percentile) / 100;
}

export class StepRecorder {
  private readonly objectives: readonly Objective[];
  private readonly rate: number;
  private readonly seconds: number;
  private readonly histogram: RecordableHistogram = createHistogram();
  /** For each objective, the number of successful operations that exceeded its limit. */
  private readonly slowCounts: number[];
  private errorCount = 0;
  /**
   * The end of the period over which the achieved rate is measured. The period starts at the first
   * response, so that a constant network latency does not lower the rate.
   */
  private periodEndMs: number | null = null;
  private periodCount = 0;
  private secondHalfCount = 0;

  constructor(objectives: readonly Objective[], rate: number, seconds: number) {
    this.objectives = objectives;
    this.rate = rate;
    this.seconds = seconds;
    this.slowCounts = objectives.map(() => 0);
  }

  /** Records an operation that completed at `nowMs`. */
  record(latencyMs: number, hasFailed: boolean, nowMs: number): void {
    this.histogram.record(Math.max(1, Math.round(latencyMs * UNITS_PER_MS)));
    this.periodEndMs ??= nowMs + this.seconds * 1000;
    if (hasFailed) {
      this.errorCount += 1;
      return;
    }
    if (nowMs <= this.periodEndMs) {
      this.periodCount += 1;
      if (nowMs > this.periodEndMs - this.seconds * 500) this.secondHalfCount += 1;
    }
    for (let index = 0; index < this.objectives.length; index++) {
      const { limitMs, isInclusive } = this.objectives[index]!;
      if (isInclusive ? latencyMs > limitMs : latencyMs >= limitMs) this.slowCounts[index]! += 1;
    }
  }

  /**
   * @param notStarted The number of operations that were due but had not started at the end.
   * @param isStale True if the step had more stale reads than allowed.
   */
  verdict(notStarted: number, errorShareMax: number | null = null, isStale = false): Verdict {
    const { histogram, errorCount } = this;
    const total = histogram.count + notStarted;
    // If fast and slow operations are mixed, as with cached reads and writes across zones, responses
    // reach their steady rate only after the longer latency. The second half excludes that ramp-up.
    const steadyRate = Math.min(this.rate, (2 * this.secondHalfCount) / this.seconds);
    const opsPerSecond = Math.max(this.periodCount / this.seconds, steadyRate);
    const failures = new Set<Failure>();
    for (const [index, objective] of this.objectives.entries()) {
      const allowed = Math.floor(round(total * tailShareOf(objective), 6));
      const slow = this.slowCounts[index]!;
      if (slow > allowed) failures.add('latency');
      else if (slow + errorCount > allowed) failures.add('errors');
      else if (slow + errorCount + notStarted > allowed) failures.add('rate');
    }
    if (errorCount > total * (errorShareMax ?? ERROR_SHARE_MAX)) failures.add('errors');
    if (isStale) failures.add('stale');
    if (
      opsPerSecond <
      this.rate * (RATE_SHARE_MIN - Math.min(errorShareMax ?? 0, errorCount / total))
    )
      failures.add('rate');
    const latencies = percentilesOf(this.objectives).map((percentile) => [
      `p${percentile}`,
      histogram.count === 0 ? 0 : histogram.percentile(percentile) / UNITS_PER_MS,
    ]);
    return {
      opsPerSecond: round(opsPerSecond, 1),
      latenciesMs: Object.fromEntries(latencies),
      passed: failures.size === 0,
      failures: [...failures],
    };
  }
}

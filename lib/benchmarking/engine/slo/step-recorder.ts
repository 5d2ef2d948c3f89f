/**
 * Records the operations of one step of the SLO search, and decides whether the step passes.
 *
 * Invariant: an operation that failed or never started counts as a violation of its objectives, so
 * a store cannot meet the SLO by rejecting or delaying its work.
 */
import { LatencyRecorder } from '../../../../workers/internal.ts';
import { round } from '../../../terminal/output.ts';
import type { PhaseReport } from '../run/measurement.ts';
import type { Sample } from '../run/task.ts';
import { latenciesOf, latencyNameOf, type Objective } from './objective.ts';

/** The default for the share of operations that may fail, even if the SLO allows more violations. */
const ERROR_SHARE_MAX = 0.001;

/** The number of operations that a step needs beyond its highest percentile. */
const TAIL_OPERATIONS_MIN = 5;
const OPERATIONS_MIN = 100;

/**
 * The reasons for which a step fails: slow operations, failed operations, a rate that is not sustained,
 * stale reads, a node too close to its modeled capacity, an objective whose operation never ran,
 * an invalid run, or a phase that missed the SLO.
 */
export type Failure =
  | 'latency'
  | 'errors'
  | 'rate'
  | 'stale'
  | 'saturated'
  | 'unmeasured'
  | 'invalid'
  | 'phase';

export interface Verdict {
  /** The rate of successful operations. */
  readonly opsPerSecond: number;
  /** The latency of the successful operations, with keys such as `p99.9` and `READ:p99`. */
  readonly latenciesMs: Readonly<Record<string, number>>;
  readonly passed: boolean;
  readonly failures: readonly Failure[];
}

/** Returns the number of operations that a step needs to measure the SLO's percentiles. */
export function operationsNeeded(objectives: readonly Objective[]): number {
  const counts = objectives.map(
    (objective) => TAIL_OPERATIONS_MIN / tailShareOf(objective) / (objective.operationShare ?? 1),
  );
  return Math.max(OPERATIONS_MIN, ...counts.map(Math.round));
}

function tailShareOf({ percentile }: Objective): number {
  return (100 - percentile) / 100;
}

export class StepRecorder {
  private readonly objectives: readonly Objective[];
  /** A tally for each operation that the SLO names. The key `undefined` covers all operations. */
  private readonly tallies = new Map<
    string | undefined,
    { histogram: LatencyRecorder; errors: number }
  >();
  /** For each objective, the number of successful operations that exceeded its limit. */
  private readonly slowCounts: number[];

  constructor(objectives: readonly Objective[]) {
    this.objectives = objectives;
    this.slowCounts = objectives.map(() => 0);
    for (const operation of new Set([undefined, ...objectives.map((one) => one.operation)])) {
      this.tallies.set(operation, { histogram: new LatencyRecorder(), errors: 0 });
    }
  }

  record({ kind, latencyMs, errorCode }: Omit<Sample, 'result'>): void {
    for (const [operation = kind, tally] of this.tallies) {
      if (operation !== kind) continue;
      if (errorCode !== null) tally.errors += 1;
      else tally.histogram.record(latencyMs, false);
    }
    if (errorCode !== null) return;
    for (let index = 0; index < this.objectives.length; index++) {
      const { operation = kind, limitMs, isInclusive } = this.objectives[index]!;
      const isSlow = isInclusive ? latencyMs > limitMs : latencyMs >= limitMs;
      if (isSlow && operation === kind) this.slowCounts[index]! += 1;
    }
  }

  /** @param others The failures that the caller has found, such as stale reads. */
  verdict(
    run: Pick<PhaseReport, 'opsPerSecond' | 'notStarted' | 'fellBehind' | 'late'>,
    errorShareMax: number | null = null,
    others: readonly Failure[] = [],
  ): Verdict {
    const { opsPerSecond, notStarted, fellBehind, late } = run;
    const failures = new Set(
      this.objectives.flatMap((_, index) => this.failureOf(index, notStarted) ?? []),
    );
    const all = this.tallies.get(undefined)!;
    const errorShare =
      (all.errors + late) / (all.histogram.summary().count + all.errors + notStarted);
    if (errorShare > (errorShareMax ?? ERROR_SHARE_MAX)) failures.add('errors');
    for (const failure of others) failures.add(failure);
    if (fellBehind !== null) failures.add('rate');
    const latencies = latenciesOf(this.objectives).map((latency) => {
      const { histogram } = this.tallies.get(latency.operation)!;
      return [latencyNameOf(latency), histogram.percentileMs(latency.percentile)];
    });
    return {
      opsPerSecond,
      latenciesMs: Object.fromEntries(latencies),
      passed: failures.size === 0,
      failures: [...failures],
    };
  }

  private failureOf(index: number, notStarted: number): Failure | null {
    const objective = this.objectives[index]!;
    const { histogram, errors } = this.tallies.get(objective.operation)!;
    // An operation gets its type when it starts, so the others are divided by the workload's mix.
    const missed = Math.round(notStarted * (objective.operationShare ?? 1));
    const total = histogram.summary().count + errors + missed;
    if (total === 0) return 'unmeasured';
    const allowed = Math.floor(round(total * tailShareOf(objective), 6));
    const slow = this.slowCounts[index]!;
    if (slow > allowed) return 'latency';
    if (slow + errors > allowed) return 'errors';
    return slow + errors + missed > allowed ? 'rate' : null;
  }
}

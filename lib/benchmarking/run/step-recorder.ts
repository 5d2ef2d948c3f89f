/** Records the operations of a step of the SLO search, or of a phase of a timeline. */
import { LatencyRecorder } from '../../../workers/internal.ts';
import type { Objective } from '../options/objective.ts';
import type { Sample } from '../workloads/task.ts';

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

export class StepRecorder {
  readonly objectives: readonly Objective[];
  /** A tally for each operation that the SLO names. The key `undefined` covers all operations. */
  readonly tallies: Map<string | undefined, { histogram: LatencyRecorder; errors: number }> =
    new Map();
  /** For each objective, the number of successful operations that exceeded its limit. */
  readonly slowCounts: number[];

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
}

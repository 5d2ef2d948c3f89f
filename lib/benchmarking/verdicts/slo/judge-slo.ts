/**
 * Decides whether the recorded operations of a step or a phase meet the SLO.
 *
 * Invariant: an operation that failed or never started counts as a violation of its objectives, so
 * a store cannot meet the SLO by rejecting or delaying its work.
 */
import { round } from '../../../terminal/output.ts';
import { latenciesOf, latencyNameOf, type Objective } from '../../options/objective.ts';
import type { PhaseReport } from '../../run/measurement.ts';
import type { Failure, StepRecorder, Verdict } from '../../run/step-recorder.ts';

/** The default for the share of operations that may fail, even if the SLO allows more violations. */
const ERROR_SHARE_MAX = 0.001;

/** The number of operations that a step needs beyond its highest percentile. */
const TAIL_OPERATIONS_MIN = 5;
const OPERATIONS_MIN = 100;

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

/** @param others The failures that the caller has found, such as stale reads. */
export function judgeSlo(
  recorder: StepRecorder,
  run: Pick<PhaseReport, 'opsPerSecond' | 'notStarted' | 'fellBehind' | 'late'>,
  errorShareMax: number | null = null,
  others: readonly Failure[] = [],
): Verdict {
  const { opsPerSecond, notStarted, fellBehind, late } = run;
  const failures = new Set(
    recorder.objectives.flatMap((_, index) => failureOf(recorder, index, notStarted) ?? []),
  );
  const all = recorder.tallies.get(undefined)!;
  const errorShare =
    (all.errors + late) / (all.histogram.summary().count + all.errors + notStarted);
  if (errorShare > (errorShareMax ?? ERROR_SHARE_MAX)) failures.add('errors');
  for (const failure of others) failures.add(failure);
  if (fellBehind !== null) failures.add('rate');
  const latencies = latenciesOf(recorder.objectives).map((latency) => {
    const { histogram } = recorder.tallies.get(latency.operation)!;
    return [latencyNameOf(latency), histogram.percentileMs(latency.percentile)];
  });
  return {
    opsPerSecond,
    latenciesMs: Object.fromEntries(latencies),
    passed: failures.size === 0,
    failures: [...failures],
  };
}

function failureOf(recorder: StepRecorder, index: number, notStarted: number): Failure | null {
  const objective = recorder.objectives[index]!;
  const { histogram, errors } = recorder.tallies.get(objective.operation)!;
  // An operation gets its type when it starts, so the others are divided by the workload's mix.
  const missed = Math.round(notStarted * (objective.operationShare ?? 1));
  const total = histogram.summary().count + errors + missed;
  if (total === 0) return 'unmeasured';
  const allowed = Math.floor(round(total * tailShareOf(objective), 6));
  const slow = recorder.slowCounts[index]!;
  if (slow > allowed) return 'latency';
  if (slow + errors > allowed) return 'errors';
  return slow + errors + missed > allowed ? 'rate' : null;
}

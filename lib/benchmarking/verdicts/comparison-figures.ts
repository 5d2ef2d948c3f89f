/**
 * Computes the statistics of each side of a comparison, for the terminal, `--json` and the HTML
 * report. Throughput and CPU time are medians of the rounds, because other processes can disturb a
 * single round. Percentiles come from all operations, because a median of rounds would hide stalls.
 */
import type { OperationSummary } from '../../terminal/latencies.ts';
import { formatCount } from '../../terminal/output.ts';
import type { BenchPlan } from '../plan/plan.ts';
import { unmodeledDifferenceOf } from '../plan/side-checks.ts';
import {
  type Observations,
  observationsIn,
  type PhaseReport,
  summariesOf,
} from '../run/measurement.ts';
import { type Side, sideOf } from '../targets/target.ts';

/**
 * The median and the quartiles (`q1` and `q3`) of a measurement over several rounds. For a latency
 * percentile, `median` is the percentile of all operations, and the quartiles extend to include it.
 */
export interface Spread {
  readonly median: number;
  readonly q1: number;
  readonly q3: number;
}

/**
 * The reported latency percentiles. With fewer than `operationsMin` operations, the
 * percentile would just be the maximum, so it is reported as `null`.
 */
export const percentiles = {
  p50: { label: 'p50', operationsMin: 2 },
  p99: { label: 'p99', operationsMin: 100 },
  p999: { label: 'p99.9', operationsMin: 1000 },
} as const;
export type Percentile = keyof typeof percentiles;
export const percentileNames = Object.keys(percentiles) as readonly Percentile[];

/** The statistics of one operation type, or of all operations together. */
export interface OperationFigures extends Readonly<Record<Percentile, Spread | null>> {
  readonly operations: number;
  readonly errors: number;
  readonly opsPerSecond: Spread;
  /**
   * The difference from the baseline (the first side), or `null` for the baseline
   * itself. Totals are compared by throughput, or by p50 latency in an open-loop run. Single
   * operation types are always compared by p50 latency.
   */
  readonly difference: Difference | null;
}

/**
 * The metric by which settings are compared. An open-loop run has a fixed throughput, so it is
 * compared by p50 latency.
 */
export type Measure = 'opsPerSecond' | 'p50';

export function measureOf({ targetPerSecond }: BenchPlan): Measure {
  return targetPerSecond === null ? 'opsPerSecond' : 'p50';
}

export interface Difference {
  /** The result of this side divided by that of the baseline (the first side). */
  readonly ratio: number;
  /**
   * True if the difference is significant, meaning that most rounds agree on which setting is
   * better.
   */
  readonly isClear: boolean;
  /** True if the simulated sides also differ in something that the model does not charge for. */
  readonly isUnmodeled?: boolean;
}

export interface SettingFigures extends Side, OperationFigures, Observations {
  /** The CPU time per operation in microseconds, or `null` if it was not measured. */
  readonly cpuMicrosPerOperation: Spread | null;
  /** The number of operations that an open loop had scheduled but not started when a round ended. */
  readonly notStarted: number;
  readonly notFound: number;
  readonly byOperation: Readonly<Record<string, OperationFigures>>;
  readonly errorsByCode: Readonly<Record<string, number>>;
}

/** With fewer rounds than this, sides are not compared, because the rounds could agree by chance. */
export const ROUND_COUNT_MIN = 8;

/** The results of a whole run, and those of its rounds. */
interface Rounds<Summary> {
  readonly run: Summary;
  readonly rounds: readonly Summary[];
}

export interface SideRounds extends Rounds<PhaseReport> {
  readonly side: Side;
}

/** Computes the statistics of each side, and compares them with those of the first side. */
export function figuresOf(plan: BenchPlan, sides: readonly SideRounds[]): SettingFigures[] {
  const ofKind = (side: SideRounds, kind: string): Rounds<OperationSummary> | undefined => {
    const [run] = summariesOf(side.run, kind);
    return run && { run, rounds: side.rounds.flatMap((round) => summariesOf(round, kind)) };
  };
  return sides.map((own, index) => {
    const first = index === 0 ? undefined : sides[0];
    const { notStarted, notFound, errorsByCode } = own.run;
    const cpuTimes = own.rounds.flatMap(({ cpuMicrosPerOperation }) => cpuMicrosPerOperation ?? []);
    // The CPU time of an open loop is an estimate, which is too rough to rank the sides.
    const hasCpuTime = cpuTimes.length > 0 && plan.targetPerSecond === null;
    const isUnmodeled = unmodeledDifferenceOf([plan, plan.sides[index] ?? plan]) !== null;
    const byOperation = Object.keys(own.run.byOperation).map(
      (kind) =>
        [
          kind,
          summarize(ofKind(own, kind)!, first && ofKind(first, kind), 'p50', isUnmodeled),
        ] as const,
    );
    return {
      ...sideOf(own.side),
      ...summarize(own, first, measureOf(plan), isUnmodeled),
      // The rounds of a replay differ because of its load, so their median would mean nothing.
      ...(plan.requests !== null && { opsPerSecond: spreadOf([own.run.opsPerSecond]) }),
      cpuMicrosPerOperation: hasCpuTime ? spreadOf(cpuTimes) : null,
      byOperation: Object.fromEntries(byOperation),
      ...{ notStarted, notFound, errorsByCode, ...observationsIn(own.run) },
    };
  });
}

function summarize(
  { run, rounds }: Rounds<OperationSummary>,
  first: Rounds<OperationSummary> | undefined,
  measure: Measure,
  isUnmodeled: boolean,
): OperationFigures {
  const { operations, errors } = run;
  const successful = rounds.filter((round) => round.operations > round.errors);
  const latency = (name: Percentile): Spread | null => {
    if (operations - errors < percentiles[name].operationsMin) return null;
    const [median, { q1, q3 }] = [run[name], spreadOf(successful.map((round) => round[name]))];
    return { median, q1: Math.min(q1, median), q3: Math.max(q3, median) };
  };
  const isComparable = first !== undefined && rounds.length >= ROUND_COUNT_MIN;
  const ratio = first && measure === 'p50' ? run.p50 / first.run.p50 : undefined;
  const difference = isComparable ? compare(rounds, first.rounds, measure, ratio) : null;
  return {
    operations,
    errors,
    opsPerSecond: spreadOf(rounds.map((round) => round.opsPerSecond)),
    p50: latency('p50'),
    p99: latency('p99'),
    p999: latency('p999'),
    difference: difference && isUnmodeled ? { ...difference, isUnmodeled } : difference,
  };
}

function spreadOf(values: readonly number[]): Spread {
  const sorted = values.toSorted((a, b) => a - b);
  const at = (fraction: number) => sorted[Math.round(fraction * (sorted.length - 1))]!;
  return { median: at(0.5), q1: at(0.25), q3: at(0.75) };
}

/**
 * A difference between two settings is significant if at most 20% of the benchmark rounds favor the
 * other setting. For two equally fast settings, 17 of 21 rounds agree by chance in only one of 139
 * comparisons.
 */
const DISAGREEING_FRACTION_MAX = 0.2;

/** The smallest relative difference that is reported. A smaller one would be printed as 0%. */
const DIFFERENCE_MIN = 0.005;

/**
 * Compares the interleaved rounds of a setting with those of the baseline, pair by pair.
 * @param overallRatio The ratio to report. It defaults to that of the medians of the rounds.
 * @returns `null` if the rounds cannot be compared
 */
export function compare(
  rounds: readonly OperationSummary[],
  first: readonly OperationSummary[],
  measure: Measure,
  overallRatio?: number,
): Difference | null {
  const [values, others] = [rounds, first].map((some) => some.map((round) => round[measure]));
  // The benchmark rounds of two settings are compared in pairs, which is impossible if a rare
  // operation type did not occur in some rounds.
  if (values!.length !== others!.length) return null;
  const ratio = overallRatio ?? spreadOf(values!).median / spreadOf(others!).median;
  // A latency of 0 means that no operation succeeded, which must not count as being faster.
  const isMeasured = (value: number): boolean => measure !== 'p50' || value > 0;
  if (!Number.isFinite(ratio) || !isMeasured(ratio)) return null;
  const agreeing = values!.filter(
    (value, round) =>
      [value, others![round]!].every(isMeasured) && (value - others![round]!) * (ratio - 1) > 0,
  );
  const isAgreed = values!.length - agreeing.length <= DISAGREEING_FRACTION_MAX * values!.length;
  return { ratio, isClear: isAgreed && Math.abs(ratio - 1) >= DIFFERENCE_MIN };
}

const measureNames = { opsPerSecond: 'throughput', p50: 'p50' } as const;

/** Describes a difference in words, such as `22% lower throughput`. */
export function describeDifference(difference: Difference | null, measure: Measure): string {
  if (difference === null) return '';
  const { ratio, isClear, isUnmodeled } = difference;
  const name = measureNames[measure];
  if (!isClear && isUnmodeled) return 'difference not modeled';
  if (!isClear) return measure === 'p50' ? 'no clear p50 difference' : 'no clear difference';
  if (ratio >= 2) return `${ratio < 10 ? ratio.toFixed(1) : formatCount(ratio)}× higher ${name}`;
  if (ratio > 0 && ratio <= 0.1) return `${formatCount(1 / ratio)}× lower ${name}`;
  return `${Math.round(100 * Math.abs(ratio - 1))}% ${ratio < 1 ? 'lower' : 'higher'} ${name}`;
}

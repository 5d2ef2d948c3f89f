/**
 * Computes the benchmark statistics for each side of a comparison. The terminal output, `--json`
 * and the HTML report all use them. Each statistic is the median over the rounds, because other
 * processes can disturb a single round.
 */
import { addCounts, type OperationSummary } from '../../terminal/latencies.ts';
import { formatCount } from '../../terminal/output.ts';
import type { PhaseReport } from '../run/phase.ts';
import type { Side } from '../targets/target.ts';

/** The median and the quartiles (`q1` and `q3`) of a measurement over several rounds. */
export interface Spread {
  readonly median: number;
  readonly q1: number;
  readonly q3: number;
}

/**
 * The reported latency percentiles. If the rounds have fewer than `operationsMin` operations, the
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

export interface Difference {
  /** The median result of this side divided by that of the baseline (the first side). */
  readonly ratio: number;
  /**
   * True if the difference is significant, meaning that most rounds agree on which setting is
   * better.
   */
  readonly isClear: boolean;
}

export interface SettingFigures extends Side, OperationFigures {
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

/**
 * Computes the statistics of each setting, and compares them with those of the first setting.
 * @param rounds The reports of each setting's rounds, in order.
 */
export function figuresOf(
  sides: readonly Side[],
  rounds: readonly (readonly PhaseReport[])[],
  measure: Measure,
): SettingFigures[] {
  const ofKind = (index: number, kind: string) =>
    rounds[index]!.flatMap(({ byOperation }) => byOperation[kind] ?? []);
  return sides.map((side, index) => {
    const own = rounds[index]!;
    const first = index === 0 || own.length < ROUND_COUNT_MIN ? null : 0;
    const cpuTimes = own.flatMap(({ cpuMicrosPerOperation }) => cpuMicrosPerOperation ?? []);
    const kinds = new Set(own.flatMap(({ byOperation }) => Object.keys(byOperation)));
    const byOperation = [...kinds].map((kind) => {
      const others = first === null ? null : ofKind(first, kind);
      return [kind, summarize(ofKind(index, kind), others, 'p50')] as const;
    });
    return {
      ...describedPartOf(side),
      ...summarize(own, first === null ? null : rounds[first]!, measure),
      cpuMicrosPerOperation: cpuTimes.length === 0 ? null : spreadOf(cpuTimes),
      notStarted: sum(own.map(({ notStarted }) => notStarted)),
      notFound: sum(own.map(({ notFound }) => notFound)),
      byOperation: Object.fromEntries(byOperation),
      errorsByCode: addCounts(own.map(({ errorsByCode }) => errorsByCode)),
    };
  });
}

/** Copies only the descriptive members, because a side may be a target with a store. */
function describedPartOf(side: Side): Side {
  const { label, durability, replicas, method, isInProcess, replication, cluster } = side;
  return {
    label,
    durability,
    replicas,
    ...(method !== undefined && { method }),
    isInProcess,
    ...(replication !== undefined && { replication }),
    ...(cluster !== undefined && { cluster }),
  };
}

function summarize(
  rounds: readonly OperationSummary[],
  first: readonly OperationSummary[] | null,
  measure: Measure,
): OperationFigures {
  const spread = (name: Measure | Percentile) => spreadOf(rounds.map((round) => round[name]));
  const { median: count } = spreadOf(rounds.map(({ operations }) => operations));
  const latency = (name: Percentile) =>
    count < percentiles[name].operationsMin ? null : spread(name);
  return {
    operations: sum(rounds.map(({ operations }) => operations)),
    errors: sum(rounds.map(({ errors }) => errors)),
    opsPerSecond: spread('opsPerSecond'),
    p50: latency('p50'),
    p99: latency('p99'),
    p999: latency('p999'),
    difference:
      first === null || count < percentiles.p50.operationsMin
        ? null
        : compare(rounds, first, measure),
  };
}

function spreadOf(values: readonly number[]): Spread {
  const sorted = values.toSorted((a, b) => a - b);
  const at = (fraction: number) => sorted[Math.round(fraction * (sorted.length - 1))]!;
  return { median: at(0.5), q1: at(0.25), q3: at(0.75) };
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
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
 * @returns `null` if the rounds cannot be compared
 */
export function compare(
  rounds: readonly OperationSummary[],
  first: readonly OperationSummary[],
  measure: Measure,
): Difference | null {
  const [values, others] = [rounds, first].map((some) => some.map((round) => round[measure]));
  // The benchmark rounds of two settings are compared in pairs, which is impossible if a rare
  // operation type did not occur in some rounds.
  if (values!.length !== others!.length) return null;
  const ratio = spreadOf(values!).median / spreadOf(others!).median;
  if (!Number.isFinite(ratio)) return null;
  const agreeing = values!.filter((value, round) => (value - others![round]!) * (ratio - 1) > 0);
  const isAgreed = values!.length - agreeing.length <= DISAGREEING_FRACTION_MAX * values!.length;
  return { ratio, isClear: isAgreed && Math.abs(ratio - 1) >= DIFFERENCE_MIN };
}

const measureNames = { opsPerSecond: 'throughput', p50: 'p50' } as const;

/** Describes a difference in words, such as `22% lower throughput`. */
export function describeDifference(difference: Difference | null, measure: Measure): string {
  if (difference === null) return '';
  const { ratio, isClear } = difference;
  if (!isClear) return 'no clear difference';
  const name = measureNames[measure];
  if (ratio >= 2) return `${ratio < 10 ? ratio.toFixed(1) : formatCount(ratio)}× higher ${name}`;
  if (ratio > 0 && ratio <= 0.1) return `${formatCount(1 / ratio)}× lower ${name}`;
  return `${Math.round(100 * Math.abs(ratio - 1))}% ${ratio < 1 ? 'lower' : 'higher'} ${name}`;
}

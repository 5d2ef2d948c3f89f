/**
 * The figures of settings of N, R and W, which the terminal, `--json` and the report share. Each is the median of its
 * rounds, because a single round may have met another program's work.
 */
import type { Replication } from '../../index.ts';
import { addCounts, type OperationSummary } from '../../terminal/latencies.ts';
import { formatCount } from '../../terminal/output.ts';
import type { PhaseReport } from './phase.ts';

/** A figure of several rounds. Half of them lie between the quartiles `q1` and `q3`. */
export interface Spread {
  readonly median: number;
  readonly q1: number;
  readonly q3: number;
}

/** In milliseconds. In a round with fewer operations such a latency would be that of the slowest one: then it is `null`. */
export const percentiles = {
  p50: { label: 'p50', operationsMin: 2 },
  p99: { label: 'p99', operationsMin: 100 },
  p999: { label: 'p99.9', operationsMin: 1000 },
} as const;
export type Percentile = keyof typeof percentiles;
export const percentileNames = Object.keys(percentiles) as readonly Percentile[];

/** Operations of one kind, or of all. */
export interface OperationFigures extends Readonly<Record<Percentile, Spread | null>> {
  readonly operations: number;
  readonly errors: number;
  readonly opsPerSecond: Spread;
  /**
   * The difference of all operations together in their {@link Measure}, or of one kind in p50.
   * `null` for the first setting.
   */
  readonly difference: Difference | null;
}

/** The measure that is compared: with an open loop the throughput is given, and the latency tells. */
export type Measure = 'opsPerSecond' | 'p50';

export interface Difference {
  /** To the first setting. */
  readonly ratio: number;
  /** Most rounds agree on which of the two is better. */
  readonly isClear: boolean;
}

export interface SettingFigures extends OperationFigures {
  readonly replication: Pick<Replication, 'n' | 'r' | 'w'>;
  readonly notFound: number;
  readonly byOperation: Readonly<Record<string, OperationFigures>>;
  readonly errorsByCode: Readonly<Record<string, number>>;
}

/** @param rounds For each setting, its rounds in their order. */
export function figuresOf(
  settings: readonly Replication[],
  rounds: readonly (readonly PhaseReport[])[],
  measure: Measure,
): SettingFigures[] {
  const ofKind = (index: number, kind: string) =>
    rounds[index]!.flatMap(({ byOperation }) => byOperation[kind] ?? []);
  return settings.map(({ n, r, w }, index) => {
    const own = rounds[index]!;
    const first = index === 0 ? null : 0;
    const kinds = new Set(own.flatMap(({ byOperation }) => Object.keys(byOperation)));
    const byOperation = [...kinds].map((kind) => {
      const others = first === null ? null : ofKind(first, kind);
      return [kind, summarize(ofKind(index, kind), others, 'p50')] as const;
    });
    return {
      replication: { n, r, w },
      ...summarize(own, first === null ? null : rounds[first]!, measure),
      notFound: sum(own.map(({ notFound }) => notFound)),
      byOperation: Object.fromEntries(byOperation),
      errorsByCode: addCounts(own.map(({ errorsByCode }) => errorsByCode)),
    };
  });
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
  const at = (share: number) => sorted[Math.round(share * (sorted.length - 1))]!;
  return { median: at(0.5), q1: at(0.25), q3: at(0.75) };
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}

/** One round in five may disagree. Of 21 rounds of equal settings, 17 agree by chance once in 139 comparisons. */
const DISAGREEING_SHARE_MAX = 0.2;

/** A smaller difference would be written as 0 %. */
const DIFFERENCE_MIN = 0.005;

/** Compares the rounds of two settings, which took turns. @returns `null` if that is impossible */
export function compare(
  rounds: readonly OperationSummary[],
  first: readonly OperationSummary[],
  measure: Measure,
): Difference | null {
  const [values, others] = [rounds, first].map((some) => some.map((round) => round[measure]));
  // Of a rare kind of operation some rounds may have none.
  if (values!.length !== others!.length) return null;
  const ratio = spreadOf(values!).median / spreadOf(others!).median;
  if (!Number.isFinite(ratio)) return null;
  const agreeing = values!.filter((value, round) => (value - others![round]!) * (ratio - 1) > 0);
  const isAgreed = values!.length - agreeing.length <= DISAGREEING_SHARE_MAX * values!.length;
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
  return `${Math.round(100 * Math.abs(ratio - 1))}% ${ratio < 1 ? 'lower' : 'higher'} ${name}`;
}

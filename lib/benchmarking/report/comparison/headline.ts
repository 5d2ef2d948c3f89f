/** States the result of a single run or of a comparison. It names only significant differences. */
import { formatCount, formatMs } from '../../../terminal/output.ts';
import { varies } from '../../options/compared-settings.ts';
import { formatList, formatShare } from '../../plan/descriptions.ts';
import type { BenchPlan } from '../../plan/plan.ts';
import { unmodeledDifferenceOf } from '../../plan/side-checks.ts';
import { summariesOf } from '../../run/measurement.ts';
import {
  describeDifference,
  measureOf,
  type SettingFigures,
} from '../../verdicts/comparison-figures.ts';

export interface Finding {
  readonly headline: string;
  /** The operation whose latency the headline compares, if any. */
  readonly kind?: string;
}

export function describeRun(run: SettingFigures): string {
  const latency = run.p99 ? `, with a p99 latency of ${formatMs(run.p99.median)} ms` : '';
  return `Throughput is ${formatCount(run.opsPerSecond.median)} ops/s${latency}${describeFlaws([run], false)}`;
}

/** Finds the largest significant difference from the first side. Throughput takes precedence. */
export function describeComparison(plan: BenchPlan, settings: readonly SettingFigures[]): Finding {
  const [first, ...others] = settings;
  const isClosedLoop = measureOf(plan) === 'opsPerSecond';
  const sizeOf = ({ difference }: SettingFigures): number => Math.abs(Math.log(difference!.ratio));
  const clear = others.filter(({ difference }) => isClosedLoop && difference?.isClear);
  const [side] = clear.sort((a, b) => sizeOf(b) - sizeOf(a));
  if (side !== undefined) {
    const difference = describeDifference(side.difference, 'opsPerSecond');
    return {
      headline: `${side.label} has ${difference} than ${first!.label}${describeFlaws([side, first!])}`,
    };
  }
  const finding = describeLatency(plan, first!, others);
  if (finding !== null) return finding;
  if (others.every(({ difference }) => difference === null)) {
    return { headline: 'There are too few measurements to compare the sides' };
  }
  const unmodeled = unmodeledDifferenceOf(plan.sides);
  if (unmodeled !== null) {
    return {
      headline: `The simulation cannot rank the sides, because they differ in ${unmodeled}, which takes no time in its model${describeFlaws(settings)}`,
    };
  }
  if (plan.requests !== null && settings.every(({ p99 }) => p99)) {
    // A trace is uneven, so one burst can decide its percentiles although most periods are alike.
    const tails = settings.map(({ p99, label }) => `${formatMs(p99!.median)} ms with ${label}`);
    return {
      headline: `The replay has a p99 latency of ${formatList(tails)}${describeFlaws(settings)}`,
    };
  }
  const measures = isClosedLoop ? 'throughput or latency' : 'the latency of any operation';
  return {
    headline: `The sides show no clear difference in ${measures}${describeFlaws(settings)}`,
  };
}

/**
 * Compares single operations, because the median of a mix can jump from one operation to another.
 * The largest change in milliseconds wins, so that cache hits of microseconds do not dominate.
 */
function describeLatency(
  plan: BenchPlan,
  first: SettingFigures,
  others: readonly SettingFigures[],
): Finding | null {
  const changes = others
    .flatMap((side) => latencyChangesOf(plan, first, side))
    .sort((a, b) => Math.abs(b.changeMs) - Math.abs(a.changeMs));
  const [most] = changes;
  if (most === undefined) return null;
  const { side, kind } = most;
  const describe = (change: LatencyChange): string =>
    `${change.changeMs > 0 ? 'raises' : 'lowers'} the ${change.name} of ${pluralOf(plan, change.kind)} from ${change.text}`;
  const opposite = changes.find((one) => one.side === side && one.changeMs * most.changeMs < 0);
  const tradeOff = opposite ? `, but ${describe(opposite)}` : '';
  return {
    headline: `Changing from ${first.label} to ${side.label} ${describe(most)}${tradeOff}${describeFlaws([side, first])}`,
    kind,
  };
}

interface LatencyChange {
  readonly side: SettingFigures;
  readonly kind: string;
  readonly name: 'p50' | 'p99';
  readonly changeMs: number;
  readonly text: string;
}

/** The factor by which the interquartile ranges of two p99 latencies must be apart. */
const TAIL_GAP_MIN = 1.1;

/** Returns the significant changes. A single stall can move a p99, but not its quartiles over the rounds. */
function latencyChangesOf(
  plan: BenchPlan,
  first: SettingFigures,
  side: SettingFigures,
): LatencyChange[] {
  const pairs = Object.entries(side.byOperation).flatMap(([kind, figures]) =>
    summariesOf(first, kind).map((baseline) => ({ kind, baseline, figures })),
  );
  // An operation that only one of two modules has can be compared only as a part of the total.
  const hasUnpaired = [first, side].some(
    (one) => Object.keys(one.byOperation).length > pairs.length,
  );
  if (hasUnpaired && varies(plan, 'workload'))
    pairs.push({ kind: 'all operations', baseline: first, figures: side });
  return pairs.flatMap(({ kind, baseline, figures }) =>
    (['p50', 'p99'] as const).flatMap((name) => {
      const [before, after] = [baseline[name], figures[name]];
      if (side.difference === null || !before || !after) return [];
      const isApart = Math.max(after.q1 / before.q3, before.q1 / after.q3) > TAIL_GAP_MIN;
      if (!(name === 'p50' ? figures.difference?.isClear : isApart)) return [];
      const text = `${formatMs(before.median)} to ${formatMs(after.median)} ms`;
      return { side, kind, name, text, changeMs: after.median - before.median };
    }),
  );
}

/** Returns a parenthesis with the highest rates of errors and stale reads, or `''` without any. */
export function describeFlaws(settings: readonly SettingFigures[], hasLabels = true): string {
  const worst = (name: string, shareOf: (side: SettingFigures) => number): string[] => {
    const flawed = settings.filter((side) => shareOf(side) > 0);
    if (flawed.length === 0) return [];
    const text = `${formatShare(Math.max(...flawed.map(shareOf)))} ${name}`;
    if (flawed.length > 1) return [`up to ${text}`];
    return [hasLabels ? `${text} with ${flawed[0]!.label}` : text];
  };
  const flaws = [
    ...worst('errors', ({ errors, operations }) => errors / operations),
    ...worst('stale reads', ({ consistency }) => consistency?.staleShare ?? 0),
  ];
  return flaws.length === 0 ? '' : ` (${formatList(flaws)})`;
}

export function pluralOf({ module }: BenchPlan, kind: string): string {
  return module === null ? `${kind.toLowerCase()}s` : kind;
}

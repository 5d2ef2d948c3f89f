/** The cost benchmark as parts of a suite, with the summary of its results and its goals. */
import { formatCount } from '../../lib/terminal/output.ts';
import type { Goal } from '../harness/goals.ts';
import { type MetricName, median, type Row } from '../harness/measurement.ts';
import type { Part } from '../harness/suite.ts';
import { type Case, type CaseName, caseNames, cases, scaleCase } from './cases.ts';
import { labels, type TrialOptions } from './sides.ts';

export const ROUND_COUNT = 12;
const SMOKE_ROUND_COUNT = 2;

type PartOptions = Partial<Omit<TrialOptions, 'name'>>;

/**
 * Returns the part that measures a case.
 * @param scale A value below 1 selects a smoke test, which measures the sources.
 */
export function costPart(name: CaseName, scale: number, given: PartOptions = {}): Part {
  const isSmoke = scale < 1;
  const options: TrialOptions = {
    name,
    isBuilt: !isSmoke,
    checkouts: [],
    hasFloor: true,
    rounds: isSmoke ? SMOKE_ROUND_COUNT : ROUND_COUNT,
    latencySeconds: scale,
    countsSteps: false,
    ...given,
    definition: scaleCase(given.definition ?? cases[name], scale),
  };
  return { label: name, trial: { file: '../cost/trial.ts', options } };
}

/** The CPU time per operation of a case. Each figure is the median of the trials, or NaN. */
export interface CpuSummary {
  readonly sqliteMicros: number;
  /** The warm CPU time of the floor relative to SQLite. */
  readonly floor: number;
  /** Ringlet's CPU time relative to the baseline in the first operations of new processes. */
  readonly cold: number;
  /** Ringlet's CPU time relative to the baseline after the warm-up. */
  readonly warm: number;
  readonly trials: number;
}

/** The latency of a case in an open loop. Each figure is the median of the trials. */
export interface LatencySummary {
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly p999Ms: number;
  readonly trials: number;
}

/** The results of the cases that were measured. */
export interface CostSummary {
  readonly cost: Readonly<Partial<Record<CaseName, CpuSummary>>>;
  readonly latency: Readonly<Partial<Record<CaseName, LatencySummary>>>;
}

export function summarizeCost(rows: readonly Row[]): CostSummary {
  const cost: Partial<Record<CaseName, CpuSummary>> = {};
  const latency: Partial<Record<CaseName, LatencySummary>> = {};
  for (const name of caseNames) {
    const valuesOf = (metric: MetricName, store: string = labels.own) =>
      rows.find((row) => row.name === name && row.settings.store === store)?.figures[metric] ?? [];
    const value = (metric: MetricName, store?: string) => median(valuesOf(metric, store));
    const trials = valuesOf('cpuMicros').length;
    if (trials === 0) continue;
    if (cases[name].group === 'latency') {
      const percentiles = { p50Ms: value('p50Ms'), p99Ms: value('p99Ms'), p999Ms: value('p999Ms') };
      latency[name] = { perSecond: value('opsPerSecond'), ...percentiles, trials };
    } else {
      cost[name] = {
        sqliteMicros: value('cpuMicros', labels.sqlite),
        floor: value('cpuRatio', labels.floor),
        cold: value('coldCpuRatio'),
        warm: value('cpuRatio'),
        trials,
      };
    }
  }
  return { cost, latency };
}

function describe({ title, baselineSize }: Case): string {
  const baseline = baselineSize === undefined ? 'SQLite' : formatCount(baselineSize);
  return `${title.toLowerCase().replaceAll('`', '')}: CPU time relative to ${baseline}`;
}

export const costGoals: readonly Goal[] = caseNames.flatMap((name) => {
  const { goal } = cases[name];
  if (goal === undefined) return [];
  return [{ name: `cost.${name}.warm`, atMost: goal, what: describe(cases[name]) }];
});

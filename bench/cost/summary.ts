/** Summarizes the trials of the cost benchmark, and checks them against the goals of their cases. */
import { type MetricName, median, type Row } from '../harness/measurement.ts';
import { labels } from '../stages/sides.ts';
import { type CaseName, caseNames, cases } from './cases.ts';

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

/** The results of the cases that were measured. */
export interface CostSummary {
  readonly cost: Readonly<Partial<Record<CaseName, CpuSummary>>>;
}

export function summarizeCost(rows: readonly Row[]): CostSummary {
  const cost: Partial<Record<CaseName, CpuSummary>> = {};
  for (const name of caseNames) {
    const valuesOf = (metric: MetricName, store: string = labels.own) =>
      rows.find((row) => row.name === name && row.settings.store === store)?.figures[metric] ?? [];
    const value = (metric: MetricName, store?: string) => median(valuesOf(metric, store));
    const trials = valuesOf('cpuMicros').length;
    if (trials === 0) continue;
    cost[name] = {
      sqliteMicros: value('cpuMicros', labels.sqlite),
      floor: value('cpuRatio', labels.floor),
      cold: value('coldCpuRatio'),
      warm: value('cpuRatio'),
      trials,
    };
  }
  return { cost };
}

/** Says whether a row of this checkout meets its goal. Other rows get an empty string. */
export function verdictOf({ name, settings, figures }: Row): string {
  const { goal } = cases[name as CaseName];
  if (goal === undefined || settings.store !== labels.own) return '';
  return `goal ${goal}: ${median(figures.cpuRatio!) <= goal ? 'reached' : 'missed'}`;
}

/** Returns a warning if the machine was busy during the trials. */
export function remarksOnRows(rows: readonly Row[]): string[] {
  const shares = rows.flatMap(({ figures }) => figures.othersShare ?? []);
  const percent = shares.length === 0 ? 0 : Math.round(median(shares) * 100);
  if (percent < 10) return [];
  return [
    `Other processes used ${percent}% of the machine's CPU time, so the figures may be unreliable.`,
  ];
}

/** Arranges benchmark statistics as tables, for the terminal and for the HTML report. */

import { formatCount, formatMs } from '../../../terminal/output.ts';
import { operationLabel, sharesOf } from '../../plan/descriptions.ts';
import type { BenchPlan } from '../../plan/plan.ts';
import { summariesOf } from '../../run/measurement.ts';
import {
  describeDifference,
  type Measure,
  measureOf,
  type OperationFigures,
  type Percentile,
  percentileNames,
  percentiles,
  type SettingFigures,
  type Spread,
} from '../../verdicts/comparison-figures.ts';
import type { Cell, ReportTable } from '../page.ts';
import { failureNotesOf } from '../summary.ts';

/** Returns one table of totals, and one with the latencies of each operation type. */
export function tablesOf(plan: BenchPlan, settings: readonly SettingFigures[]): ReportTable[] {
  const measure = measureOf(plan);
  const names =
    measure === 'p50' ? (['opsPerSecond', 'p50'] as const) : (['opsPerSecond'] as const);
  const kinds = kindsOf(plan, settings);
  const columns = percentileNames.filter((name) =>
    settings.some(({ byOperation }) => kinds.some((kind) => byOperation[kind]?.[name])),
  );
  const latencies = kinds.flatMap((kind) =>
    settings.map((setting) => {
      const label = `${operationLabel(plan, kind)}: ${setting.label}`;
      return rowOf(label, summariesOf(setting, kind)[0], columns, 'p50');
    }),
  );
  const totals = settings.map((setting) => rowOf(setting.label, setting, names, measure));
  return [
    withCpuTime([headOf('', names), ...totals], settings),
    ...(kinds.length === 0 ? [] : [[headOf('latency (ms)', columns), ...latencies]]),
  ];
}

function withCpuTime(totals: ReportTable, settings: readonly SettingFigures[]): ReportTable {
  if (!hasCpuTime(settings)) return totals;
  const format = (micros: number) => (micros < 100 ? micros.toFixed(1) : formatCount(micros));
  const column = [
    'CPU µs/op',
    ...settings.map(({ cpuMicrosPerOperation }) => spreadCell(cpuMicrosPerOperation, format)),
  ];
  return totals.map((row, index) => [...row, column[index]!]);
}

function hasCpuTime(settings: readonly SettingFigures[]): boolean {
  return settings.some(({ cpuMicrosPerOperation }) => cpuMicrosPerOperation !== null);
}

/** Returns the sentences that say what the column of CPU time includes. */
export function cpuNotesOf(settings: readonly SettingFigures[]): string[] {
  if (!hasCpuTime(settings)) return [];
  const servers = settings.filter(({ isInProcess }) => !isInProcess);
  return [
    'CPU time covers all threads of this process, including the load generator.',
    ...servers.map(({ label }) => `${label}: the server's CPU time is not measured.`),
  ];
}

function headOf(title: string, names: readonly (Measure | Percentile)[]): string[] {
  return [
    title,
    ...names.map((one) => (one === 'opsPerSecond' ? 'ops/s' : percentiles[one].label)),
  ];
}

function rowOf(
  label: string,
  figures: OperationFigures | undefined,
  names: readonly (Measure | Percentile)[],
  measure: Measure,
): Cell[] {
  return [
    { text: label, remark: describeDifference(figures?.difference ?? null, measure) },
    ...names.map((name) => {
      const spread = figures?.[name] ?? null;
      if (name === 'opsPerSecond') return spreadCell(spread, formatCount);
      return { ...spreadCell(spread, formatMs), remark: '' };
    }),
  ];
}

/** Returns the operation types that occurred often enough to have a median latency. */
export function kindsOf(plan: BenchPlan, settings: readonly SettingFigures[]): string[] {
  return [...sharesOf(plan).keys()].filter((kind) =>
    settings.some(({ byOperation }) => byOperation[kind]?.p50),
  );
}

export function notesOf(settings: readonly SettingFigures[]): string[] {
  return settings.flatMap((one) => failureNotesOf(one).map((note) => `${one.label}: ${note}`));
}

function spreadCell(spread: Spread | null, format: (value: number) => string): Cell {
  if (spread === null) return { text: '–', remark: '' };
  const { median, q1, q3 } = spread;
  return { text: format(median), remark: q1 === q3 ? '' : `${format(q1)}–${format(q3)}` };
}

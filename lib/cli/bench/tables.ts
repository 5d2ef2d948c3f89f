/** Arranges benchmark statistics as tables, for the terminal and for the HTML report. */

import { replicationText } from '../../terminal/options.ts';
import { formatCount, formatMs, plural } from '../../terminal/output.ts';
import { operationKinds } from '../workload/settings.ts';
import {
  describeDifference,
  type Measure,
  type OperationFigures,
  type Percentile,
  percentileNames,
  percentiles,
  type SettingFigures,
  type Spread,
} from './figures.ts';

export interface Cell {
  readonly text: string;
  /** A note on the cell's text: the interquartile range, or the difference from the baseline. */
  readonly remark: string;
}

/** The rows of a table, starting with the header row. */
type Table = readonly (readonly Cell[])[];

/** The number format of each metric, which tables and charts share. */
export const formats = {
  opsPerSecond: formatCount,
  p50: formatMs,
  p99: formatMs,
  p999: formatMs,
} as const;

export function labelOf({ replication }: Pick<SettingFigures, 'replication'>): string {
  return replicationText(replication);
}

/** Returns one table of totals, and one latency table for each operation type. */
export function tablesOf(settings: readonly SettingFigures[], measure: Measure): Table[] {
  const names =
    measure === 'p50' ? (['opsPerSecond', 'p50'] as const) : (['opsPerSecond'] as const);
  const kinds = kindsOf(settings).map((kind) => {
    const percentiles = percentilesIn(settings, [kind]);
    const of = (setting: SettingFigures) => setting.byOperation[kind];
    return createTable(`${kind.toLowerCase()} latency (ms)`, settings, of, percentiles, 'p50');
  });
  return [createTable('', settings, (setting) => setting, names, measure), ...kinds];
}

function headerOf(name: Measure | Percentile): string {
  return name === 'opsPerSecond' ? 'ops/s' : percentiles[name].label;
}

function createTable(
  title: string,
  settings: readonly SettingFigures[],
  figuresOf: (setting: SettingFigures) => OperationFigures | undefined,
  names: readonly (Measure | Percentile)[],
  measure: Measure,
): Table {
  return [
    [title, ...names.map(headerOf)].map((text) => ({ text, remark: '' })),
    ...settings.map((setting) => {
      const figures = figuresOf(setting);
      const remark = describeDifference(figures?.difference ?? null, measure);
      return [
        { text: labelOf(setting), remark },
        ...names.map((name) => spreadCell(figures?.[name] ?? null, formats[name])),
      ];
    }),
  ];
}

/** Returns the percentiles that at least one setting has a value for. */
export function percentilesIn(
  settings: readonly SettingFigures[],
  kinds: readonly string[],
): Percentile[] {
  return percentileNames.filter((name) =>
    settings.some(({ byOperation }) => kinds.some((kind) => byOperation[kind]?.[name])),
  );
}

/** Returns the operation types that occurred often enough to have a median latency. */
export function kindsOf(settings: readonly SettingFigures[]): string[] {
  return operationKinds.filter((kind) =>
    settings.some(({ byOperation }) => byOperation[kind]?.p50),
  );
}

/**
 * Returns one warning line for each kind of failed operation and for reads that found no record.
 */
export function notesOf(settings: readonly SettingFigures[]): string[] {
  return settings.flatMap((setting) => {
    const errors = Object.entries(setting.errorsByCode).map(
      ([code, count]) => `${plural(count, 'operation')} failed with ${code}`,
    );
    const { notFound } = setting;
    const misses = notFound > 0 ? [`${plural(notFound, 'read')} found no record`] : [];
    return [...errors, ...misses].map((note) => `${labelOf(setting)}: ${note}`);
  });
}

function spreadCell(spread: Spread | null, format: (value: number) => string): Cell {
  if (spread === null) return { text: '–', remark: '' };
  const { median, q1, q3 } = spread;
  return { text: format(median), remark: q1 === q3 ? '' : `${format(q1)}–${format(q3)}` };
}

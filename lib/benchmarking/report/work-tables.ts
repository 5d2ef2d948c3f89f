/** The tables of the work that each type of operation causes. */
import type { WorkCounts } from '../../core/base/work-counts.ts';
import { formatCount } from '../../terminal/output.ts';
import { operationLabel, sharesOf } from '../plan/descriptions.ts';
import type { BenchPlan } from '../plan/plan.ts';
import { type SideRun, summariesOf } from '../run/measurement.ts';
import { metricLabels } from '../run/metric.ts';
import type { TableSection } from './page.ts';

const labels: Readonly<Record<keyof WorkCounts, string>> = {
  ...metricLabels,
  cacheHits: 'cache hits',
  replicaReads: 'replica reads',
  roundTrips: 'round trips',
};

/** One table of all counters would be too wide for a terminal. */
const tableColumns: readonly (readonly (keyof WorkCounts)[])[] = [
  ['calls', 'rowsExamined', 'rowsReturned', 'bytesRead', 'cacheHits'],
  ['rowsWritten', 'bytesWritten', 'replicaReads', 'replicaWrites', 'roundTrips'],
];

/** Returns no section if none of the runs has counted its work. */
export function workSectionsOf(plan: BenchPlan, runs: readonly SideRun[]): TableSection[] {
  const rows = [...sharesOf(plan).keys()].flatMap((kind) =>
    runs.flatMap(({ label, work }) =>
      summariesOf({ byOperation: work ?? {} }, kind).map((means) => ({
        name: `${operationLabel(plan, kind)}${runs.length > 1 ? ` (${label})` : ''}`,
        means,
      })),
    ),
  );
  if (rows.length === 0) return [];
  const sampleCount = rows.reduce((sum, { means }) => sum + means.samples, 0);
  const tables = tableColumns.map((columns) => [
    ['per operation', ...columns.map((column) => labels[column])],
    ...rows.map(({ name, means }) => [
      name,
      ...columns.map((column) => formatMean(means[column], 2)),
    ]),
  ]);
  const notes = [
    `These are the means of a sample of the operations (${formatCount(sampleCount)} in total).`,
  ];
  return [{ title: 'Work of each operation', tables, notes }];
}

export function formatMean(mean: number, maximumFractionDigits: number): string {
  return mean.toLocaleString('en-US', { maximumFractionDigits });
}

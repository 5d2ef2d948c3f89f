/** Draws the metrics of a baseline check that are worst relative to their allowance. */
import type { Markup } from '../charts/markup.ts';
import { formatShare } from '../plan/descriptions.ts';
import { isShare, isWork } from '../run/metric.ts';
import {
  type BaselineCheck,
  hasFailed,
  labelOf,
  type MetricCheck,
} from '../verdicts/baseline/check.ts';
import { drawBars } from './charts.ts';

const ROW_COUNT_MAX = 6;

const formatRatio = (ratio: number): string => `${ratio.toFixed(2)}×`;

function ratioOf(count: number | null, { baseline }: MetricCheck): number | null {
  return count === null || !baseline ? null : count / baseline;
}

/** The kinds of chart. The first one that has a regression is drawn, or else the last. */
const charts = [
  {
    title: 'Error and not-found rates (%)',
    includes: isShare,
    barOf: ({ value, allowed }: MetricCheck) => [value && 100 * value, allowed && 100 * allowed],
    format: (percent: number) => formatShare(percent / 100),
  },
  {
    title: 'Work relative to the baseline',
    includes: isWork,
    barOf: (metric: MetricCheck) => [metric.value, metric.allowed].map((n) => ratioOf(n, metric)),
    format: formatRatio,
  },
  {
    title: 'Slowdown relative to the baseline',
    includes: () => true,
    barOf: ({ slowdown, allowed }: MetricCheck) => [slowdown, allowed],
    format: formatRatio,
  },
];

export function drawCheck({ metrics }: BaselineCheck): Markup | null {
  const regressed = metrics.filter(({ verdict }) => verdict === 'regressed');
  const { title, includes, barOf, format } =
    charts.find((chart) => regressed.some(chart.includes)) ?? charts.at(-1)!;
  const rows = metrics
    .filter(includes)
    .flatMap((metric) => {
      const [value = null, limit = null] = barOf(metric);
      if (value === null || limit === null) return [];
      const { verdict: note } = metric;
      const result = { note, isNoteStrong: note !== 'ok', hasFailed: hasFailed(metric) };
      return { label: labelOf(metric), value, limit, ...result };
    })
    .sort(
      (a, b) => Number(b.hasFailed) - Number(a.hasFailed) || b.value / b.limit - a.value / a.limit,
    );
  if (rows.length === 0) return null;
  const shown = rows.slice(0, ROW_COUNT_MAX);
  const scope =
    shown.length < rows.length ? `, worst ${shown.length} of ${rows.length} metrics` : '';
  return drawBars(`${title}${scope}`, shown, format);
}

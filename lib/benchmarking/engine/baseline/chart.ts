/** Draws the metrics of a baseline check that are worst relative to their allowance. */
import type { Markup } from '../../charts/markup.ts';
import { drawBars } from '../report/charts.ts';
import { formatShare } from '../report/descriptions.ts';
import { type BaselineCheck, hasFailed, labelsOf } from './check.ts';

const ROW_COUNT_MAX = 6;

/** Draws the error rates if one has regressed, and otherwise the slowdowns, if there are any. */
export function drawCheck({ metrics }: BaselineCheck): Markup | null {
  const errorRates = metrics.filter(({ name }) => name === 'errorShare');
  const showsErrors = errorRates.some(({ verdict }) => verdict === 'regressed');
  const rows = (showsErrors ? errorRates : metrics)
    .flatMap((metric) => {
      const value = showsErrors ? metric.value : metric.slowdown;
      if (value === null || metric.allowed === null) return [];
      return {
        label: labelsOf([metric]),
        note: metric.verdict,
        isNoteStrong: metric.verdict !== 'ok',
        value,
        limit: metric.allowed,
        hasFailed: hasFailed(metric),
      };
    })
    .sort(
      (a, b) => Number(b.hasFailed) - Number(a.hasFailed) || b.value / b.limit - a.value / a.limit,
    );
  if (rows.length === 0) return null;
  const shown = rows.slice(0, ROW_COUNT_MAX);
  const scope =
    shown.length < rows.length ? `, worst ${shown.length} of ${rows.length} metrics` : '';
  if (!showsErrors) {
    return drawBars(
      `Slowdown relative to the baseline${scope}`,
      shown,
      (ratio) => `${ratio.toFixed(2)}×`,
    );
  }
  const percentages = shown.map((row) => ({
    ...row,
    value: 100 * row.value,
    limit: 100 * row.limit,
  }));
  return drawBars(`Error rate (%)${scope}`, percentages, (percent) => formatShare(percent / 100));
}

/** Draws the charts and tables of a single run or of a comparison. */

import { type Markup, markup } from '../../charts/markup.ts';
import { formatMs } from '../../terminal/output.ts';
import type { BenchPlan } from '../plan.ts';
import { drawBars, drawLatencies, drawRange, percentileMarks } from '../report/charts.ts';
import { drawTables, type ReportTable } from '../report/page.ts';
import { type Results, summariesOf } from '../results.ts';
import {
  type Difference,
  describeDifference,
  type Measure,
  measureOf,
  percentiles,
  type SettingFigures,
} from './figures.ts';
import { formats, kindsOf, notesOf, percentilesIn } from './tables.ts';

interface Details {
  readonly tables: readonly ReportTable[];
  /** A phrase that describes the rounds of a comparison. */
  readonly rounds?: string;
  /** The description of the CPU time, which is empty if it was not measured. */
  readonly cpuTime: string;
}

export function drawFigures(
  plan: BenchPlan,
  settings: readonly SettingFigures[],
  { tables, rounds = '', cpuTime }: Details,
): Results['page'] {
  const counts = settings.map(({ operations }) => operations);
  const [min, max] = [Math.min(...counts), Math.max(...counts)].map(formats.opsPerSecond);
  return {
    headline: headline(plan, settings),
    sections: [
      drawMeasure(settings, measureOf(plan)),
      ...drawAllLatencies(plan, settings),
      drawTables('Results', tables),
    ],
    conditions: [
      ['Operations', `${min === max ? min : `${min} to ${max}`}${rounds}`],
      ...(cpuTime === '' ? [] : [['CPU time', cpuTime] as const]),
    ],
  };
}

/**
 * Returns the report's headline: the largest significant difference, or the throughput if there is
 * only one setting.
 */
function headline(plan: BenchPlan, settings: readonly SettingFigures[]): string {
  const measure = measureOf(plan);
  const [first, ...others] = settings;
  if (others.length === 0) {
    return `Throughput: ${formats.opsPerSecond(first!.opsPerSecond.median)} ops/s`;
  }
  const all = others.map((setting) => ({ setting, ...setting, what: 'overall', measure }));
  const byKind = others.flatMap((setting) =>
    Object.entries(setting.byOperation).map(([kind, { difference }]) => {
      return { setting, difference, what: `for ${pluralOf(plan, kind)}`, measure: 'p50' as const };
    }),
  );
  // A difference over all operations takes precedence over a difference in one operation type.
  const [most] = [all, byKind].flatMap((some) =>
    some
      .filter(({ difference }) => difference?.isClear)
      .toSorted((a, b) => sizeOf(b.difference!) - sizeOf(a.difference!))
      .slice(0, 1),
  );
  if (most === undefined) return 'No clear difference between the sides';
  const text = describeDifference(most.difference, most.measure);
  const scope = most.measure === 'p50' ? ` latency ${most.what}` : '';
  return `${most.setting.label} has ${text}${scope} than ${first!.label}`;
}

function sizeOf({ ratio }: Difference): number {
  return Math.abs(Math.log(ratio));
}

function pluralOf({ module }: BenchPlan, kind: string): string {
  return module === null ? `${kind.toLowerCase()}s` : kind;
}

/**
 * Returns the text that a chart shows above the row of one side: its label, and a
 * note on its difference from the first setting.
 */
function textsOf(setting: SettingFigures, difference: Difference | null, measure: Measure) {
  const note = describeDifference(difference, measure);
  return { label: setting.label, note, isNoteStrong: difference?.isClear === true };
}

function drawMeasure(settings: readonly SettingFigures[], measure: Measure): Markup {
  const title = measure === 'p50' ? 'Median (p50) latency (ms)' : 'Throughput (ops/s)';
  const rows = settings.flatMap((setting) => {
    const spread = setting[measure];
    const texts = textsOf(setting, setting.difference, measure);
    return spread === null ? [] : [{ ...texts, spread }];
  });
  const hasRange = rows.some(({ spread: { q1, q3 } }) => q1 < q3);
  const legend = markup`<p><span><svg width="24" height="10" aria-hidden="true">${drawRange('1', '23', 5)}</svg>interquartile range of the rounds</span></p>`;
  return markup`<figure>
<figcaption><h2>${title}</h2>${hasRange ? legend : ''}</figcaption>
${drawBars(title, rows, formats[measure])}
${notesOf(settings).map((note) => markup`<p class="problem">${note}</p>\n`)}</figure>`;
}

/** Draws one latency chart for each operation type. All charts use the same scale. */
function drawAllLatencies(plan: BenchPlan, settings: readonly SettingFigures[]): Markup[] {
  const kinds = kindsOf(plan, settings);
  const names = percentilesIn(settings, kinds);
  const all = settings
    .flatMap(({ byOperation }) => Object.values(byOperation))
    .flatMap((figures) => names.flatMap((name) => figures[name]?.median ?? []));
  if (all.length === 0) return [];
  const legend = names.map(
    (name) =>
      markup`<span><svg class="mark" width="14" height="14" viewBox="-7 -7 14 14" aria-hidden="true"><path d="${percentileMarks[name].outline}"/></svg>${percentiles[name].label}</span>\n`,
  );
  return kinds.map((kind) => {
    const title = `Latency of ${pluralOf(plan, kind)} (ms)`;
    const rows = settings.flatMap((setting) => {
      const [figures] = summariesOf(setting, kind);
      if (figures === undefined) return [];
      return [{ ...textsOf(setting, figures.difference, 'p50'), figures }];
    });
    return markup`<figure>
<figcaption><h2>${title}</h2><p>${legend}<span>logarithmic scale</span></p></figcaption>
${drawLatencies(title, rows, all, formatMs)}
</figure>
`;
  });
}

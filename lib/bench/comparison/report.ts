/** Renders the HTML report of a single run or of a comparison. */

import { type Markup, markup } from '../../charts/markup.ts';
import type { ClusterConfig } from '../../index.ts';
import { formatMs } from '../../terminal/output.ts';
import { type BenchPlan, describeClients } from '../plan.ts';
import { drawBars, drawLatencies, drawRange, percentileMarks } from '../report/charts.ts';
import { reproducingCommand } from '../report/command.ts';
import { type Condition, drawPage, drawTables } from '../report/page.ts';
import {
  type Difference,
  describeDifference,
  type Measure,
  percentiles,
  type SettingFigures,
} from './figures.ts';
import { formats, kindsOf, notesOf, percentilesIn, tablesOf } from './tables.ts';

export interface Report {
  readonly plan: BenchPlan;
  readonly config: ClusterConfig;
  readonly measure: Measure;
  readonly settings: readonly SettingFigures[];
  /** A phrase that describes the rounds of a comparison. It is empty for a single run. */
  readonly rounds: string;
  /** Warnings about the results, such as a notice that the run was too short. */
  readonly problems?: readonly string[];
  /** Additional rows of the "Setup" section. */
  readonly conditions?: readonly Condition[];
  /** True if the "Setup" section describes each side instead of one cluster. */
  readonly describesSides?: boolean;
  /** The shell-quoted words of the command that repeats a comparison. */
  readonly command?: readonly string[];
}

export function drawReport(report: Report): string {
  const { plan, config, settings, measure } = report;
  return drawPage({
    plan,
    config,
    headline: headline(report),
    sections: [
      drawMeasure(report),
      ...drawAllLatencies(settings),
      drawTables('Results', tablesOf(settings, measure)),
    ],
    problems: report.problems ?? [],
    conditions: [...conditionsOf(report), ...(report.conditions ?? [])],
    omitsCluster: report.describesSides ?? false,
    command: report.command ?? reproducingCommand(plan, config),
  });
}

/**
 * Returns the report's headline: the largest significant difference, or the throughput if there is
 * only one setting.
 */
function headline({ settings, measure }: Report): string {
  const [first, ...others] = settings;
  if (others.length === 0) {
    return `Throughput: ${formats.opsPerSecond(first!.opsPerSecond.median)} ops/s`;
  }
  const all = others.map((setting) => ({ setting, ...setting, what: 'overall', measure }));
  const byKind = others.flatMap((setting) =>
    Object.entries(setting.byOperation).map(([kind, { difference }]) => {
      return { setting, difference, what: `for ${pluralOf(kind)}`, measure: 'p50' as const };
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

function pluralOf(kind: string): string {
  return `${kind.toLowerCase()}s`;
}

/**
 * Returns the text that a chart shows above the row of one side: its label, and a
 * note on its difference from the first setting.
 */
function textsOf(setting: SettingFigures, difference: Difference | null, measure: Measure) {
  const note = describeDifference(difference, measure);
  return { label: setting.label, note, isNoteStrong: difference?.isClear === true };
}

function drawMeasure({ settings, measure }: Report): Markup {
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
function drawAllLatencies(settings: readonly SettingFigures[]): Markup[] {
  const kinds = kindsOf(settings);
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
    const title = `Latency of ${pluralOf(kind)} (ms)`;
    const rows = settings.flatMap((setting) => {
      const figures = setting.byOperation[kind];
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

function conditionsOf({ plan, settings, rounds, describesSides }: Report): Condition[] {
  const counts = settings.map(({ operations }) => operations);
  const [min, max] = [Math.min(...counts), Math.max(...counts)].map(formats.opsPerSecond);
  return [
    ['Operations', `${min === max ? min : `${min} to ${max}`}${rounds}`],
    ['Clients', describeClients(plan)],
    ...(describesSides === true ? settings.map(sideCondition) : []),
  ];
}

function sideCondition({ label, durability, replicas, method }: SettingFigures): Condition {
  const use = method === undefined ? '' : ` Method: ${method}.`;
  return [label, `Durability: ${durability}. Replicas: ${replicas}.${use}`];
}

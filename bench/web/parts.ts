/**
 * The parts and goals of the standard suite that compare a web server's CPU time per request on
 * Ringlet and on SQLite.
 */
import { round } from '../../lib/terminal/output.ts';
import type { Goal } from '../harness/goals.ts';
import type { MetricName, Settings } from '../harness/measurement.ts';
import type { Part } from '../harness/suite.ts';
import type { WebOptions } from './cost.ts';

const REQUEST_COUNT = 2000;

const cases = [
  { name: 'normal', durability: 'normal', processes: 1, atMost: 1.5 },
  { name: 'full', durability: 'full', processes: 1, atMost: 1.5 },
  { name: 'sharedNormal', durability: 'normal', processes: 2, atMost: 1.6 },
  { name: 'sharedFull', durability: 'full', processes: 2, atMost: 1.55 },
] as const;

type Case = (typeof cases)[number];

/** The CPU time per web request relative to SQLite, for each configuration. */
export type WebSummary = Readonly<Record<Case['name'], number>>;

function describe({ durability, processes }: Case): string {
  return `durability ${durability}${processes > 1 ? ', two processes' : ''}`;
}

/**
 * Returns the web server benchmarks, with a SQLite trial and a cluster trial for each
 * configuration.
 * @param isBuilt True to measure the built package, false for the sources.
 */
export function webParts(
  scaled: (count: number) => number,
  isBuilt: boolean,
): (Part & { readonly names: readonly 'web'[] })[] {
  const requests = scaled(REQUEST_COUNT);
  return cases.flatMap((one) =>
    (['SQLite', 'cluster'] as const).map((store) => {
      const { durability, processes } = one;
      const options: WebOptions = { store, durability, processes, requests, isBuilt };
      const label = `web server, ${store}, ${describe(one)}`;
      return { names: ['web'], label, trial: { file: '../web/cost.ts', options } };
    }),
  );
}

/**
 * Summarizes the results of the web server benchmarks.
 * @param value Looks up the median of a metric.
 */
export function summarizeWeb(
  value: (name: string, metric: MetricName, settings?: Settings) => number,
): WebSummary {
  const ratios = cases.map(({ name, durability, processes }) => {
    const cpu = (store: string) =>
      value('web request', 'cpuMicros', { store, durability, processes });
    return [name, round(cpu('cluster') / cpu('SQLite'), 2)];
  });
  return Object.fromEntries(ratios);
}

export const webGoals: readonly Goal[] = cases.map((one) => ({
  name: `web.${one.name}`,
  atMost: one.atMost,
  what: `CPU time per web request relative to SQLite, ${describe(one)}`,
}));

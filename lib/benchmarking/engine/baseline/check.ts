/** Compares the settings and the metrics of a run with those of a baseline, and describes the outcome. */
import { isDeepStrictEqual } from 'node:util';
import { shorten, show } from '../../../core/base/check.ts';
import { quote } from '../../../core/errors.ts';
import { InputError } from '../../../terminal/exit.ts';
import { formatCount, formatMs, plural, round } from '../../../terminal/output.ts';
import { benchDefaults } from '../defaults.ts';
import { formatShare } from '../report/descriptions.ts';
import { environmentOf } from './environment.ts';
import { type Baseline, isFields } from './file.ts';
import { isLatency, type Metric, type MetricId, metricLabels } from './metric.ts';
import { isNoisyBaseline, type Judgment, judge } from './verdict.ts';

interface MetricCheck extends MetricId, Judgment {
  readonly baseline: number | null;
  readonly value: number | null;
}

export interface BaselineCheck {
  /** False if a metric has regressed or is missing. */
  readonly passed: boolean;
  /** A check that passes is inconclusive if a metric is too noisy to judge. */
  readonly outcome: 'passed' | 'failed' | 'inconclusive';
  readonly threshold: number;
  readonly metrics: readonly MetricCheck[];
  readonly environmentChanges: readonly string[];
}

/** @throws {InputError} that names each setting that differs from the baseline's */
export function checkSameSettings(baseline: Baseline, settings: Record<string, unknown>): void {
  const ignored = { seed: null, source: null };
  // The baseline went through JSON, which changes values such as Infinity.
  const current: unknown = JSON.parse(JSON.stringify({ ...settings, ...ignored }));
  const differences = differencesOf({ ...baseline.settings, ...ignored }, current);
  if (differences.length === 0) return;
  throw new InputError(
    `The baseline ${quote(baseline.file)} has different settings: ${differences.join('; ')}. Use the same settings, or create a new baseline with --save-baseline.`,
  );
}

/** An absent field equals `null`, so that a release can add a setting without invalidating baselines. */
function differencesOf(
  before: unknown = null,
  after: unknown = null,
  path: string[] = [],
): string[] {
  if (isDeepStrictEqual(before, after)) return [];
  if ([before, after].every(isFields) || [before, after].every(Array.isArray)) {
    const old = new Map(Object.entries(before as object));
    const current = new Map(Object.entries(after as object));
    return [...new Set([...old.keys(), ...current.keys()])].flatMap((key) =>
      differencesOf(old.get(key), current.get(key), [...path, key]),
    );
  }
  const [was, is] = [before, after].map((value) => {
    if (typeof value !== 'object') return show(value);
    return value === null ? 'not set' : 'set';
  });
  return [oneLine(`${shorten(path.join('.'))} was ${was} and is now ${is}`)];
}

/** @param threshold The tolerated slowdown as a fraction: 0.3 allows a ratio of 1.3. */
export function compareWithBaseline(
  baseline: Baseline,
  metrics: readonly Metric[],
  threshold: number = benchDefaults.threshold,
): BaselineCheck {
  const [old, current] = [byId(baseline.metrics), byId(metrics)];
  const judged = [...new Map([...old, ...current])].map(([id, { side, operation, name }]) => {
    const [before, after] = [old.get(id), current.get(id)];
    const values = { baseline: before?.value ?? null, value: after?.value ?? null };
    return { side, operation, name, ...values, ...judge(before, after, threshold) };
  });
  // Operations that fail leave more capacity for the others, which is no improvement.
  const newErrors = judged.filter((one) => one.name === 'errorShare' && hasFailed(one));
  const checks = judged.map(
    (one): MetricCheck =>
      one.verdict === 'improved' && newErrors.some(({ side }) => side === one.side)
        ? { ...one, verdict: 'ok' }
        : one,
  );
  const environmentChanges = differencesOf(
    { ...baseline.environment, date: null },
    { ...environmentOf(), date: null },
  );
  const passed = !checks.some(hasFailed);
  const outcome = !passed ? 'failed' : checks.some(isTooNoisy) ? 'inconclusive' : 'passed';
  return { passed, outcome, threshold, metrics: checks, environmentChanges };
}

function byId(metrics: readonly Metric[]): Map<string, Metric> {
  return new Map(metrics.map((one) => [JSON.stringify([one.side, one.operation, one.name]), one]));
}

export function hasFailed({ verdict }: MetricCheck): boolean {
  return verdict === 'regressed' || verdict === 'missing';
}

function isTooNoisy({ verdict }: MetricCheck): boolean {
  return verdict === 'too noisy';
}

/** Describes a check in plain text. The first row of the table is its header. */
export function describeCheck(check: BaselineCheck): {
  headline: string;
  table: string[][];
  notes: string[];
} {
  const { metrics, outcome } = check;
  const failed = metrics.filter(hasFailed);
  const noisy = metrics.filter(isTooNoisy);
  const headline = {
    passed: 'The baseline check passed: no slowdown or error rate exceeds its allowance.',
    failed: `The baseline check failed for ${plural(failed.length, 'metric')}: ${firstLabelsOf(failed)}.`,
    inconclusive: `The baseline check is inconclusive: it found no clear regression, but the runs are too noisy to judge ${firstLabelsOf(noisy)}.`,
  }[outcome];
  const rows = metrics.map((metric) => [
    labelsOf([metric]),
    formatValue(metric, metric.baseline),
    formatValue(metric, metric.value),
    metric.slowdown === null ? '-' : `${metric.slowdown.toFixed(2)}×`,
    formatAllowance(metric),
    metric.verdict,
  ]);
  const header = ['metric', 'baseline', 'this run', 'slowdown', 'allowed', 'result'];
  return { headline, table: [header, ...rows], notes: notesOf(check) };
}

function notesOf({ metrics, environmentChanges }: BaselineCheck): string[] {
  const notes: string[] = [];
  if (metrics.some(isTooNoisy)) {
    notes.push(
      'A metric is too noisy if it varies widely within either run, or comes from too few operations. Use a longer --warmup and --duration or a quieter machine, also for the baseline.',
    );
  }
  const absent = metrics.filter(
    ({ verdict }) => verdict === 'missing' || verdict === 'not compared',
  );
  if (absent.length > 0)
    notes.push(`At least one of the two runs has no measurement of ${labelsOf(absent)}.`);
  if (environmentChanges.length > 0) {
    notes.push(
      `The baseline is from a different machine or version: ${environmentChanges.join('; ')}.`,
    );
  }
  return notes;
}

/** Returns a warning if no unchanged run can get a conclusive result against a new baseline. */
export function baselineWarningOf(metrics: readonly Metric[]): string | null {
  const noisy = metrics.filter(isNoisyBaseline);
  if (noisy.length === 0) return null;
  return `This baseline is too noisy to judge ${firstLabelsOf(noisy)}, so a check of an unchanged run will be inconclusive. Save it again with a longer --warmup and --duration, or on a quieter machine.`;
}

const HEADLINE_LABELS_MAX = 3;

function firstLabelsOf(metrics: readonly MetricId[]): string {
  const omitted = metrics.length - HEADLINE_LABELS_MAX;
  return `${labelsOf(metrics.slice(0, HEADLINE_LABELS_MAX))}${omitted > 0 ? ` and ${omitted} more` : ''}`;
}

export function labelsOf(metrics: readonly MetricId[]): string {
  const labels = metrics.map(({ side, operation, name }) =>
    [operation, metricLabels[name], side && `(${side})`].filter(Boolean).join(' '),
  );
  return oneLine(labels.join(', '));
}

function formatAllowance({ name, allowed }: MetricCheck): string {
  if (allowed === null) return '-';
  return name === 'errorShare' ? formatShare(allowed) : `${allowed.toFixed(2)}×`;
}

function formatValue(metric: MetricId, value: number | null): string {
  if (value === null) return '-';
  if (metric.name === 'errorShare') return formatShare(value);
  if (isLatency(metric)) return `${formatMs(value)} ms`;
  return `${value < 100 ? round(value, 1) : formatCount(value)} ops/s`;
}

/** Keeps control characters in names from reaching the terminal. */
function oneLine(text: string): string {
  return text.replace(/\p{Cc}+/gu, ' ');
}

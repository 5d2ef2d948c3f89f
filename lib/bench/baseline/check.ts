/**
 * Compares a run with a baseline. A metric has regressed if its slowdown exceeds both the threshold
 * and the noise. A slowdown is a ratio: half the throughput and twice the latency both give 2.
 */
import { isDeepStrictEqual } from 'node:util';
import { shorten, show } from '../../core/base/check.ts';
import { quote } from '../../core/errors.ts';
import { InputError } from '../../terminal/exit.ts';
import { formatCount, formatMs, plural, round } from '../../terminal/output.ts';
import { benchDefaults } from '../defaults.ts';
import { environmentOf } from './environment.ts';
import { type Baseline, isFields } from './file.ts';
import { isLatency, type Metric, type MetricId, metricLabels } from './metric.ts';
import { noiseOf, ratioOf } from './noise.ts';

interface MetricCheck extends MetricId {
  readonly baseline: number | null;
  readonly value: number | null;
  /** The slowdown and the noise are ratios, or `null` if one of the runs has no measurement. */
  readonly slowdown: number | null;
  readonly noise: number | null;
  readonly verdict: 'ok' | 'improved' | 'regressed' | 'missing' | 'not compared';
}

export interface BaselineCheck {
  readonly passed: boolean;
  readonly threshold: number;
  readonly metrics: readonly MetricCheck[];
  readonly environmentChanges: readonly string[];
}

/** An operation that ran fewer times in the baseline can be absent from a run by chance. */
const EXPECTED_OPERATIONS_MIN = 10;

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
  const checks = [...new Map([...old, ...current])].map(([id, { side, operation, name }]) => {
    const [before, after] = [old.get(id), current.get(id)];
    const values = { baseline: before?.value ?? null, value: after?.value ?? null };
    return { side, operation, name, ...values, ...compare(before, after, threshold) };
  });
  const environmentChanges = differencesOf(
    { ...baseline.environment, date: null },
    { ...environmentOf(), date: null },
  );
  return { passed: !checks.some(hasFailed), threshold, metrics: checks, environmentChanges };
}

function byId(metrics: readonly Metric[]): Map<string, Metric> {
  return new Map(metrics.map((one) => [JSON.stringify([one.side, one.operation, one.name]), one]));
}

function compare(
  before: Metric | undefined,
  after: Metric | undefined,
  threshold: number,
): Pick<MetricCheck, 'slowdown' | 'noise' | 'verdict'> {
  const unknown = { slowdown: null, noise: null };
  if (before === undefined || !isMeasured(before)) return { ...unknown, verdict: 'not compared' };
  if (after === undefined || !isMeasured(after)) {
    const isRare = before.operation !== null && before.operations < EXPECTED_OPERATIONS_MIN;
    if (isRare) return { ...unknown, verdict: 'not compared' };
    return {
      ...unknown,
      verdict: after?.value === 0 && !isLatency(after) ? 'regressed' : 'missing',
    };
  }
  const ratio = ratioOf(after.value, before.value);
  const slowdown = isLatency(before) ? ratio : 1 / ratio;
  const noise = noiseOf(before, after);
  const figures = { slowdown: round(slowdown, 3), noise: round(noise, 3) };
  if (slowdown > Math.max(1 + threshold, noise)) return { ...figures, verdict: 'regressed' };
  const isFaster = 1 / slowdown > Math.max(1 + threshold, noiseOf(after, before));
  return { ...figures, verdict: isFaster ? 'improved' : 'ok' };
}

function isMeasured(metric: Metric): boolean {
  return (
    Number.isFinite(metric.value) && (isLatency(metric) ? metric.operations : metric.value) > 0
  );
}

function hasFailed({ verdict }: MetricCheck): boolean {
  return verdict === 'regressed' || verdict === 'missing';
}

/** Describes a check in plain text. The first row of the table is its header. */
export function describeCheck(check: BaselineCheck): {
  headline: string;
  table: string[][];
  notes: string[];
} {
  const { metrics, threshold } = check;
  const failed = metrics.filter(hasFailed);
  const headline = check.passed
    ? `The baseline check passed: no slowdown exceeds both the threshold of ${round(threshold * 100, 1)}% and the noise.`
    : `The baseline check failed for ${plural(failed.length, 'metric')}: ${labelsOf(failed)}.`;
  const rows = metrics.map((metric) => [
    labelsOf([metric]),
    formatValue(metric, metric.baseline),
    formatValue(metric, metric.value),
    metric.slowdown === null ? '-' : `${metric.slowdown.toFixed(2)}×`,
    metric.noise === null ? '-' : `${Math.max(1 + threshold, metric.noise).toFixed(2)}×`,
    metric.verdict,
  ]);
  const header = ['metric', 'baseline', 'this run', 'slowdown', 'allowed', 'result'];
  return { headline, table: [header, ...rows], notes: notesOf(check) };
}

function notesOf({ metrics, environmentChanges }: BaselineCheck): string[] {
  const notes: string[] = [];
  // The noise of p99 is always this high, so a note about it would appear in every report.
  const noisy = metrics.filter(
    ({ name, noise, verdict }) => name !== 'p99' && verdict === 'ok' && noise! >= 2,
  );
  if (noisy.length > 0) {
    notes.push(
      `The noise is too high to detect a twofold slowdown of ${labelsOf(noisy)}. A longer run or a quieter machine reduces it, except for latencies of microseconds.`,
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

function labelsOf(metrics: readonly MetricId[]): string {
  const labels = metrics.map(({ side, operation, name }) =>
    [operation, metricLabels[name], side && `(${side})`].filter(Boolean).join(' '),
  );
  return oneLine(labels.join(', '));
}

function formatValue(metric: MetricId, value: number | null): string {
  if (value === null) return '-';
  if (isLatency(metric)) return `${formatMs(value)} ms`;
  return `${value < 100 ? round(value, 1) : formatCount(value)} ops/s`;
}

/** Keeps control characters in names from reaching the terminal. */
function oneLine(text: string): string {
  return text.replace(/\p{Cc}+/gu, ' ');
}

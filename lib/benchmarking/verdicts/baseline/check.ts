/** Compares the metrics of a run with those of a baseline, and describes the outcome. */
import { formatCount, formatMs, plural, round } from '../../../terminal/output.ts';
import { benchDefaults } from '../../options/defaults.ts';
import { formatShare } from '../../plan/descriptions.ts';
import {
  isLatency,
  isSampledWork,
  isShare,
  isWork,
  type Metric,
  type MetricId,
  type MetricName,
  metricLabels,
  oneLine,
  shortList,
} from '../../run/metric.ts';
import { type Environment, environmentOf } from './environment.ts';
import type { Baseline } from './file.ts';
import { differencesOf } from './settings.ts';
import { type Judgment, judge, SAMPLES_MIN } from './verdict.ts';
import type { WorkFigures } from './work.ts';

export interface MetricCheck extends MetricId, Judgment {
  readonly baseline: number | null;
  readonly value: number | null;
}

export interface BaselineCheck {
  /** False if a metric has regressed or is missing, or with `--fail-on-inconclusive`, cannot be judged. */
  readonly passed: boolean;
  /** A check without a regression is inconclusive if a metric is too noisy or has too few samples. */
  readonly outcome: 'passed' | 'failed' | 'inconclusive';
  readonly threshold: number;
  readonly metrics: readonly MetricCheck[];
  readonly environmentChanges: readonly string[];
}

interface CheckOptions {
  /** The tolerated slowdown as a fraction: 0.3 allows a ratio of 1.3. */
  readonly threshold?: number;
  readonly failOnInconclusive?: boolean;
  /** True for runs in virtual time, whose only noise is their sampling error. */
  readonly simulated?: boolean;
  readonly environment?: Partial<Environment>;
}

export function compareWithBaseline(
  baseline: Baseline,
  metrics: readonly Metric[],
  options: CheckOptions = {},
): BaselineCheck {
  const { simulated = false, environment = environmentOf() } = options;
  const { threshold = benchDefaults[simulated ? 'simulatedThreshold' : 'threshold'] } = options;
  const [old, current] = [byId(baseline.metrics), byId(metrics)];
  const [oldWork, currentWork] = [baseline.metrics.filter(isWork), metrics.filter(isWork)];
  const judged = [...new Map([...old, ...current])].map(([id, metric]) => {
    const { side, operation, name } = metric;
    const [before, after] = [old.get(id), current.get(id)];
    const values = { baseline: before?.value ?? null, value: after?.value ?? null };
    const related = [workOf(oldWork, metric), workOf(currentWork, metric)] as const;
    const judgment = judge(before, after, threshold, simulated, related);
    return { side, operation, name, ...values, ...judgment };
  });
  const verified = judged.map(
    (one): MetricCheck => (hasStoppedWorking(one, judged) ? { ...one, verdict: 'regressed' } : one),
  );
  // Operations that fail or do nothing leave more capacity for the others, which is no improvement.
  const shortfalls = verified.filter(
    (one) => hasFailed(one) && (isShare(one) || isLostWork(one) || one.verdict === 'missing'),
  );
  const checks = verified.map(
    (one): MetricCheck =>
      one.verdict === 'improved' && shortfalls.some(({ side }) => side === one.side)
        ? { ...one, verdict: 'ok' }
        : one,
  );
  // The baseline of an earlier release describes less of its environment. Virtual time ignores the machine.
  const environmentChanges = Object.entries(environment)
    .filter(
      ([name]) => (simulated ? name === 'node' : name !== 'date') && name in baseline.environment,
    )
    .flatMap(([name, value]) => differencesOf(baseline.environment[name], value, [name]));
  const isConclusive = !checks.some(isInconclusive);
  const outcome = checks.some(hasFailed) ? 'failed' : isConclusive ? 'passed' : 'inconclusive';
  const passed = options.failOnInconclusive ? outcome === 'passed' : outcome !== 'failed';
  return { passed, outcome, threshold, metrics: checks, environmentChanges };
}

/**
 * The baseline of an earlier release has no counts of work. An operation that now makes no call and
 * has become clearly faster is assumed to have made some.
 */
function hasStoppedWorking(metric: MetricCheck, all: readonly MetricCheck[]): boolean {
  if (metric.name !== 'reads' || metric.baseline !== null || metric.value !== 0) return false;
  const side = all.filter((one) => one.side === metric.side);
  const own = side.filter((one) => one.operation === metric.operation);
  const isIdleAndFaster = (scope: readonly MetricCheck[], speed: MetricName): boolean =>
    scope.every((one) => !isWork(one) || one.value === 0) &&
    scope.some(({ name, verdict }) => name === speed && verdict === 'improved');
  return isIdleAndFaster(own, 'p50') || isIdleAndFaster(side, 'opsPerSecond');
}

function workOf(work: readonly Metric[], { side, operation }: MetricId): WorkFigures {
  const own = work.filter((one) => one.side === side && one.operation === operation);
  return Object.fromEntries(own.map(({ name, value }) => [name, value]));
}

function isLostWork(metric: MetricCheck): boolean {
  return isWork(metric) && metric.value === 0;
}

function byId(metrics: readonly Metric[]): Map<string, Metric> {
  return new Map(metrics.map((one) => [JSON.stringify([one.side, one.operation, one.name]), one]));
}

export function hasFailed({ verdict }: MetricCheck): boolean {
  return verdict === 'regressed' || verdict === 'missing';
}

export function isInconclusive({ verdict }: Judgment): boolean {
  return verdict === 'too noisy' || verdict === 'too few samples';
}

/** Describes a check in plain text. The first row of the table is its header. */
export function describeCheck(check: BaselineCheck): {
  headline: string;
  table: string[][];
  notes: string[];
} {
  const { metrics, outcome } = check;
  const failed = metrics.filter(hasFailed);
  const headline = {
    passed: 'The baseline check passed: it found no regression in any figure that both runs have.',
    failed: `The baseline check failed for ${plural(failed.length, 'metric')}: ${firstLabelsOf(failed)}.`,
    inconclusive: `The baseline check is inconclusive: it found no clear regression, but the runs ${describeDoubts(metrics)}.`,
  }[outcome];
  const rows = metrics
    .filter(isListed)
    .map((metric) => [
      labelOf(metric),
      formatValue(metric, metric.baseline),
      formatValue(metric, metric.value),
      metric.slowdown === null ? '-' : `${metric.slowdown.toFixed(2)}×`,
      formatAllowance(metric),
      metric.verdict,
    ]);
  const header = ['metric', 'baseline', 'this run', 'slowdown', 'allowed', 'result'];
  return { headline, table: [header, ...rows], notes: notesOf(check) };
}

/** The table omits what only one run has measured, work that neither has done, and unchanged counters. */
function isListed(metric: MetricCheck): boolean {
  if (metric.verdict === 'not compared') return false;
  if (isSampledWork(metric)) return metric.verdict !== 'ok';
  return !isWork(metric) || metric.baseline !== 0 || metric.value !== 0;
}

/** Completes a sentence whose subject is the runs. */
function describeDoubts(metrics: readonly (MetricId & Judgment)[]): string {
  const few = metrics.filter(({ verdict }) => verdict === 'too few samples');
  return few.length > 0
    ? `have too few samples to judge ${firstLabelsOf(few)}`
    : `are too noisy to judge ${firstLabelsOf(metrics.filter(isInconclusive))}`;
}

function notesOf({ metrics, environmentChanges }: BaselineCheck): string[] {
  const notes: string[] = [];
  const having = (...verdicts: Judgment['verdict'][]) =>
    metrics.filter(({ verdict }) => verdicts.includes(verdict));
  if (having('regressed').some(isLostWork)) {
    notes.push(
      'An operation no longer reads, writes or finds anything, so its speed is not comparable. If that is intended, save a new baseline.',
    );
  }
  if (having('regressed').some((one) => isWork(one) && !isLostWork(one)))
    notes.push(
      'An operation did more work than in the baseline. If that is intended, save a new baseline.',
    );
  if (having('improved').some(isWork))
    notes.push(
      `There is less work than in the baseline: ${firstLabelsOf(having('improved').filter(isWork))}.`,
    );
  if (having('too few samples').length > 0) {
    notes.push(
      `Both runs need ${SAMPLES_MIN.total} successful operations, and ${SAMPLES_MIN.operation} of each type. Use a longer --duration, also for the baseline.`,
    );
  }
  if (having('too noisy').length > 0) {
    notes.push(
      'A metric is too noisy if it varies widely within either run, or comes from too few operations. Use a longer --warmup and --duration or a quieter machine, also for the baseline.',
    );
  }
  if (having('transient').length > 0)
    notes.push('A transient slowdown occurred in too few periods of the run to fail the check.');
  const absent = having('missing', 'not compared');
  if (absent.length > 0)
    notes.push(`At least one of the two runs has no measurement of ${firstLabelsOf(absent)}.`);
  if (environmentChanges.length > 0)
    notes.push(`The baseline is from a different environment: ${environmentChanges.join('; ')}.`);
  return notes;
}

/** Returns a warning if no unchanged run can get a conclusive result against a new baseline. */
export function baselineWarningOf(metrics: readonly Metric[], isSimulated = false): string | null {
  const judged = metrics.map((metric) => ({ ...metric, ...judge(metric, metric, 0, isSimulated) }));
  if (!judged.some(isInconclusive)) return null;
  return `The measurements ${describeDoubts(judged)}, so a check of an unchanged run would be inconclusive. Save the baseline again with a longer --warmup and --duration, or on a quieter machine.`;
}

function firstLabelsOf(metrics: readonly MetricId[]): string {
  return shortList(metrics.map(labelOf));
}

export function labelOf({ side, operation, name }: MetricId): string {
  return oneLine([operation, metricLabels[name], side && `(${side})`].filter(Boolean).join(' '));
}

function formatAllowance(metric: MetricCheck): string {
  const { allowed } = metric;
  if (allowed === null) return '-';
  if (isWork(metric)) return `≤ ${formatValue(metric, allowed)}`;
  return isShare(metric) ? formatShare(allowed) : `${allowed.toFixed(2)}×`;
}

function formatValue(metric: MetricId, value: number | null): string {
  if (value === null) return '-';
  if (isShare(metric)) return formatShare(value);
  if (isLatency(metric)) return `${formatMs(value)} ms`;
  if (isWork(metric)) return `${round(value, 2)} per op`;
  const unit = metric.name === 'cpuMicrosPerOperation' ? 'µs' : 'ops/s';
  return `${value < 100 ? round(value, 1) : formatCount(value)} ${unit}`;
}

/**
 * Reads and saves baselines. A baseline is the JSON result of a benchmark.
 *
 * Invariant: saving replaces only an empty file or another result, and only with a usable baseline.
 */

import fs from 'node:fs';
import { isInteger, isNumber } from '../../../core/base/check.ts';
import { checkJsonLimits } from '../../../core/base/json-limits.ts';
import { quote } from '../../../core/errors.ts';
import { asInput, InputError } from '../../../terminal/exit.ts';
import { readText } from '../../../terminal/input/text-input.ts';
import { checkOutputFile, writeOutputFile } from '../../../terminal/output-file.ts';
import {
  type ErrorCounts,
  errorMetricsOf,
  isSampledWork,
  type Metric,
  metricLabels,
} from '../../run/metric.ts';

/**
 * Format 2 added the metrics `errorShare` and `stall`, and the setting `arrivals`. Format 3 added
 * more percentiles, the mean, the CPU time, the work done and further settings. Format 4 added the
 * counters of calls, rows, bytes and replica writes, in the member `workMetrics`. Format 5 added the
 * settings `simulated`, `requests` and `inFlightMax`. Metrics and settings are compared only if the baseline has them.
 */
export const RESULT_FORMAT = 5;

export type Fields = Readonly<Record<string, unknown>>;

export interface Baseline {
  readonly file: string;
  readonly environment: Fields;
  readonly settings: Fields;
  readonly metrics: readonly Metric[];
}

const BYTES_MAX = 64 * 1024 * 1024;
const ADVICE = 'Create a baseline with --save-baseline.';
const TEXT_FORMAT = { what: 'the baseline', advice: ADVICE, lineBytesMax: BYTES_MAX };

/**
 * Returns the members of a result that hold its metrics. The counters have their own member, because
 * existing scripts may treat every entry of `metrics` as a speed.
 */
export function metricMembersOf(
  all: readonly Metric[],
): Record<'metrics' | 'workMetrics', Metric[]> {
  return {
    // Only the current run needs its lower bounds, so the format does not have them.
    metrics: all.filter((one) => !isSampledWork(one)).map(({ lowerBound: _, ...rest }) => rest),
    workMetrics: all.filter(isSampledWork),
  };
}

/** @throws {InputError} unless the file holds the result of a complete run */
export async function readBaseline(file: string): Promise<Baseline> {
  if (!fs.existsSync(file)) {
    throw new InputError(`The baseline ${quote(file)} does not exist. ${ADVICE}`);
  }
  const text = await readText(file, TEXT_FORMAT, BYTES_MAX);
  return { file, ...asInput(`Cannot use the baseline ${quote(file)}`, () => parse(text), ADVICE) };
}

/**
 * Checks that a baseline can be saved, and creates its directory. Call this before the benchmark.
 * @throws {InputError} if the path is not writable, or names a file that is not a benchmark result
 */
export function checkBaselineTarget(file: string): void {
  checkOutputFile(file);
  asInput(
    `Cannot save the baseline to ${quote(file)}`,
    () => {
      const found = fs.statSync(file, { throwIfNoEntry: false });
      if (found?.isFile() !== true || found.size === 0) return;
      fs.accessSync(file, fs.constants.W_OK);
      if (found.size > BYTES_MAX || !holdsResult(file)) {
        throw new Error('the file exists and is not an intact benchmark result');
      }
    },
    'Choose another name, or delete the file first.',
  );
}

/** @throws {InputError} if the result is incomplete, or the file cannot be replaced */
export function saveBaseline(file: string, result: object): void {
  const text = `${JSON.stringify(result, null, 2)}\n`;
  asInput(`Cannot save the baseline to ${quote(file)}`, () => parse(text));
  checkBaselineTarget(file);
  writeOutputFile(file, text, { isPublic: true });
}

function holdsResult(file: string): boolean {
  return isResult(jsonOf(new TextDecoder().decode(fs.readFileSync(file))));
}

function parse(text: string): Omit<Baseline, 'file'> {
  if (text.trim() === '') throw new Error('the file is empty');
  const result = jsonOf(text);
  if (result === undefined) throw new Error('the file is not JSON, or is truncated or damaged');
  if (!isResult(result)) throw new Error('the file is not a result of "ringlet bench"');
  const { format, environment, settings, metrics = [], workMetrics = [], interrupted } = result;
  if (format === undefined)
    throw new Error('it is from an earlier release, which recorded no samples');
  checkFormat(format, RESULT_FORMAT);
  if (interrupted === true) throw new Error('the run was interrupted');
  if (typeof result.failure === 'string')
    throw new Error('the run failed, so its results are invalid');
  if (!isFields(environment)) throw invalidField('environment');
  if (!isFields(settings)) throw invalidField('settings');
  if (!Array.isArray(metrics) || !metrics.every(isMetric)) throw invalidField('metrics');
  if (!Array.isArray(workMetrics) || !workMetrics.every(isMetric))
    throw invalidField('workMetrics');
  if (!metrics.some(({ value }) => value > 0)) throw new Error('the run has no measurements');
  const all = [...metrics, ...workMetrics];
  if (format > 1)
    return { environment, settings: { ...budgetIn(result), ...settings }, metrics: all };
  const hasFixedRate = typeof settings.target === 'number';
  const isOpenLoop = hasFixedRate || settings.slo !== undefined;
  return {
    environment,
    settings: isOpenLoop ? { arrivals: 'uniform', ...settings } : settings,
    metrics: [...metrics, ...errorMetricsIn(result, hasFixedRate)],
  };
}

/** Results of format 2 state their memory budget only in their command. */
function budgetIn({ command }: Fields): Fields {
  if (typeof command !== 'string') return {};
  const bytes = / --memory-budget (\d+)/.exec(command)?.[1];
  return { memoryBudget: bytes === undefined ? null : Number(bytes) };
}

/** Derives the error rates of a result of format 1 from its counts of operations. */
function errorMetricsIn(result: Fields, hasFixedRate: boolean): Metric[] {
  const sides = result.comparison ?? result.sides;
  return (Array.isArray(sides) ? sides : [result])
    .filter(isFields)
    .flatMap(({ label = '', byOperation, slo }) => {
      const steps = hasFixedRate && isFields(slo) && Array.isArray(slo.steps) ? slo.steps : [];
      const counts = byOperation ?? steps.findLast(isFields)?.byOperation;
      return typeof label === 'string' && hasErrorCounts(counts)
        ? errorMetricsOf(label, counts)
        : [];
    });
}

function hasErrorCounts(byOperation: unknown): byOperation is Record<string, ErrorCounts> {
  return (
    isFields(byOperation) &&
    Object.values(byOperation).every(
      (one) => isFields(one) && isCount(one.operations) && isCount(one.errors),
    )
  );
}

export function checkFormat(format: unknown, latest: number): asserts format is number {
  if (isCount(format) && format > latest)
    throw new Error(`it has format ${format}, which requires a newer release of Ringlet`);
  if (!isInteger(format, 1, latest)) throw invalidField('format');
}

export function isCount(value: unknown): value is number {
  return isInteger(value, 0, Number.MAX_SAFE_INTEGER);
}

export function invalidField(name: string): Error {
  return new Error(`the field "${name}" is missing or damaged`);
}

/** Returns `undefined` if the text is not JSON. */
export function jsonOf(text: string): unknown {
  checkJsonLimits('the file', text);
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

/** Recognizes the results of all releases, including those that had no `format`. */
function isResult(value: unknown): value is Fields {
  if (!isFields(value)) return false;
  const { environment, settings } = value;
  if ('format' in value && isFields(environment) && 'ringlet' in environment) return true;
  return (
    isFields(settings) && ['workload', 'recordcount', 'clients'].every((name) => name in settings)
  );
}

function isMetric(metric: unknown): metric is Metric {
  if (!isFields(metric)) return false;
  const { side, operation, name, value, operations, samples, stepRatio = 1 } = metric;
  return (
    typeof side === 'string' &&
    (operation === null || typeof operation === 'string') &&
    typeof name === 'string' &&
    Object.hasOwn(metricLabels, name) &&
    Array.isArray(samples) &&
    [value, operations, stepRatio, ...samples].every((number) =>
      isNumber(number, 0, Number.MAX_SAFE_INTEGER),
    )
  );
}

export function isFields(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

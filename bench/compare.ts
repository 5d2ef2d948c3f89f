/**
 * The tool `npm run bench -- compare OLD NEW`, which compares two result files metric by metric.
 *
 * A difference is significant if the medians differ by more than the sum of the two ranges (maximum
 * minus minimum of the trials). With three trials on each side, this test has one false positive in
 * 70, and it misses a third of the differences of four standard deviations.
 */
import { Command } from 'commander';
import { exitStatuses } from '../lib/terminal/help-format.ts';
import { createOutput, formatTable, plural, round } from '../lib/terminal/output.ts';
import { runCommand } from './harness/command.ts';
import {
  formatFigure,
  gatherRows,
  labelRows,
  type MetricName,
  median,
  metrics,
  rowKey,
} from './harness/measurement.ts';
import { type Environment, type Result, readResults } from './harness/results.ts';

/** The comparison of one metric of one benchmark between the old and the new results. */
interface Difference {
  readonly what: string;
  readonly metric: MetricName;
  readonly before: number;
  readonly after: number;
  /** `after` divided by `before`, or `null` if `before` is 0. */
  readonly ratio: number | null;
  /** The outcome of the comparison. It is `unknown` if either file has only one trial. */
  readonly verdict: 'better' | 'worse' | 'within the noise' | 'unknown';
}

/** Compares every metric that was measured in both sets of results. */
export function compareResults(before: readonly Result[], after: readonly Result[]): Difference[] {
  const earlier = new Map(gatherRows(before).map((row) => [rowKey(row), row]));
  const rows = gatherRows(after).filter((row) => earlier.has(rowKey(row)));
  const labels = labelRows(rows);
  return rows.flatMap((row, index) => {
    const names = Object.keys(row.figures) as MetricName[];
    return names.flatMap((metric) => {
      const [old, now] = [earlier.get(rowKey(row))!.figures[metric], row.figures[metric]!];
      if (old === undefined || metrics[metric].better === null) return [];
      return [compareFigure(labels[index]!, metric, old, now)];
    });
  });
}

function compareFigure(
  what: string,
  metric: MetricName,
  old: readonly number[],
  now: readonly number[],
): Difference {
  const [before, after] = [median(old), median(now)];
  const ratio = before === 0 ? null : round(after / before, 3);
  return { what, metric, before, after, ratio, verdict: verdictOf(metric, old, now) };
}

function verdictOf(
  metric: MetricName,
  old: readonly number[],
  now: readonly number[],
): Difference['verdict'] {
  if (Math.min(old.length, now.length) < 2) return 'unknown';
  const change = median(now) - median(old);
  if (Math.abs(change) <= rangeOf(old) + rangeOf(now)) return 'within the noise';
  return change > 0 === (metrics[metric].better === 'more') ? 'better' : 'worse';
}

function rangeOf(values: readonly number[]): number {
  return Math.max(...values) - Math.min(...values);
}

/**
 * Returns a warning for each difference in Node.js version or hardware, which could explain a
 * change in the results.
 */
function remarksOn(before: readonly Result[], after: readonly Result[]): string[] {
  const list = (results: readonly Result[], name: keyof Environment) =>
    [...new Set(results.map((result) => result[name]))].join(', ');
  const labels = { node: 'Node.js version', cpu: 'CPU model', cores: 'number of cores' };
  return (['node', 'cpu', 'cores'] as const).flatMap((name) => {
    const [old, now] = [list(before, name), list(after, name)];
    return old === now
      ? []
      : [`The ${labels[name]} differs between the files: ${old} (old), ${now} (new).`];
  });
}

function compare(oldFile: string, newFile: string, { json = false }: { json?: boolean }): void {
  const output = createOutput(json);
  const [before, after] = [readResults(oldFile), readResults(newFile)];
  const differences = compareResults(before, after);
  const remarks = remarksOn(before, after);
  const table = differences.map(({ what, metric, before, after, ratio, verdict }) => [
    what,
    metrics[metric].label,
    formatFigure(before),
    formatFigure(after),
    ratio === null ? '' : ratio.toFixed(3),
    verdict,
  ]);
  if (differences.length === 0)
    remarks.push(
      'The files have no measurement in common. Run both benchmarks with the same options.',
    );
  else
    for (const line of formatTable([
      ['benchmark', 'metric', 'old', 'new', 'new/old', 'result'],
      ...table,
    ]))
      output.say(line);
  const clear = differences.filter(({ verdict }) => verdict === 'better' || verdict === 'worse');
  output.say();
  output.say(`${plural(clear.length, 'difference')} larger than the noise between trials`);
  for (const { what, metric, ratio, verdict } of clear) {
    output.say(
      `  ${verdict}: ${what}, ${metrics[metric].label}${ratio === null ? '' : `, ${ratio}× the old value`}`,
    );
  }
  for (const remark of remarks) output.say(remark);
  output.result({ differences, remarks });
}

const help = `
A figure is reported as better or worse only if its two medians differ by more
than the sum of the two ranges (maximum minus minimum of the trials). Smaller
differences count as noise. Each file needs at least two trials.

${exitStatuses({ 0: 'the files were compared, even if a figure is worse', 1: 'an unexpected error occurred', 130: null })}`;

if (import.meta.main) {
  await runCommand(() =>
    new Command('npm run bench -- compare')
      .description('Compare two result files written by `npm run bench -- --out`.')
      .argument('<old>', 'the baseline results')
      .argument('<new>', 'the results to compare with the baseline')
      .option('--json', 'print the result as one JSON object')
      .addHelpText('after', help)
      .action(compare),
  );
}

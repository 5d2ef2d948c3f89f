/** Describes the result of `ringlet bench --counts` for the terminal. */
import { quote } from '../../core/errors.ts';
import { formatCount, type Output, plural } from '../../terminal/output.ts';
import { printSection } from '../report/summary.ts';
import { formatMean } from '../report/work-tables.ts';
import { metricLabels, oneLine, shortList } from '../run/metric.ts';
import { type CountChange, isRegression } from './changes.ts';
import { type CountedRun, type CountName, rowsOf } from './counts.ts';

export interface CountCheck {
  readonly outcome: 'passed' | 'saved' | 'failed' | 'not repeatable';
  readonly run: CountedRun;
  /** The differences from the baseline, except in the operations that are not repeatable. */
  readonly changes: readonly CountChange[];
  /** The differences between two runs of the same code. */
  readonly instabilities: readonly CountChange[];
}

const labels: Readonly<Record<CountName, string>> = {
  ...metricLabels,
  errors: 'errors',
  notFound: 'found nothing',
};

const tableColumns: readonly (readonly CountName[])[] = [
  ['calls', 'rowsExamined', 'rowsReturned', 'bytesRead', 'notFound'],
  ['rowsWritten', 'bytesWritten', 'replicaWrites', 'errors'],
];

export function printCheck(check: CountCheck, file: string, output: Output): void {
  const { run, changes, instabilities } = check;
  const { records, executions, seed, replicas } = run.settings;
  // Four decimals show a difference of one in the largest number of executions.
  const format = (operation: string | null, total: number | null): string =>
    total === null ? '-' : formatMean(operation === null ? total : total / executions, 4);
  const tableOf = (head: string[], rows: readonly CountChange[]): string[][] => [
    ['operation', 'counter', ...head, 'result'],
    ...rows.map(({ operation, counter, baseline, value, verdict }) => [
      ...[nameOf(operation), labels[counter]],
      ...[format(operation, baseline), format(operation, value), verdict],
    ]),
  ];
  output.say(
    `Each operation ran ${plural(executions, 'time')} with ${formatCount(records)} records, N=${replicas} and seed ${seed}.`,
  );
  const tables = [
    ...tableColumns.map((columns) => [
      ['per execution', ...columns.map((name) => labels[name])],
      ...[...rowsOf(run)].map(([operation, totals]) => [
        nameOf(operation),
        ...columns.map((name) => format(operation, totals[name])),
      ]),
    ]),
    ...(changes.length > 0 ? [tableOf(['baseline', 'this run'], changes)] : []),
    ...(instabilities.length > 0 ? [tableOf(['first run', 'second run'], instabilities)] : []),
  ];
  printSection({ tables, notes: notesOf(check) }, output);
  output.say(`\n${headlineOf(check, file)}`);
}

function notesOf({ outcome, run, changes, instabilities }: CountCheck): string[] {
  const notes = [...run.operations]
    .filter(([, { calls }]) => calls === 0)
    .map(
      ([name]) => `The operation ${quote(name)} made no call, so the check cannot see its work.`,
    );
  if (run.scope === 'direct' && outcome !== 'not repeatable') {
    const remedy =
      outcome === 'saved'
        ? 'That work differed between two runs. To include it, stop the timers that make calls, and use --accept again.'
        : 'To include that work, run the same command with --accept.';
    notes.push(
      `The baseline omits indirect work, such as that of HTTP routes and job handlers. ${remedy}`,
    );
  }
  if (instabilities.length > 0) {
    notes.push(
      'Two runs of the same code did different work. Make the operations independent of the clock, of the order of random keys and of races between concurrent calls, await all calls, and stop the timers that make calls.',
    );
  }
  if (outcome === 'failed' && changes.some(isRegression))
    notes.push(
      'If the changes are intended, run the same command with --accept, and commit the file.',
    );
  if (outcome === 'passed' && changes.length > 0)
    notes.push('Run the same command with --accept, so that a return to the earlier counts fails.');
  return notes;
}

/** Returns the result in one sentence, followed by the reason for an invalid run. */
export function headlineOf(
  { outcome, run, changes, instabilities }: CountCheck,
  file: string,
): string {
  switch (outcome) {
    case 'saved':
      return `The counts were saved to ${quote(file)}. Commit that file.`;
    case 'passed':
      return changes.length === 0
        ? 'The count check passed: every operation does the same work as in the baseline.'
        : `The count check passed with improvements: ${listOf(changes.filter(({ verdict }) => verdict !== 'offset by savings'))}.`;
    case 'not repeatable':
      return `The workload is not repeatable, so its counts were neither judged nor saved: ${listOf(instabilities, false)}.`;
    case 'failed': {
      const regressions = changes.filter(isRegression);
      const reasons = regressions.length > 0 ? `: ${listOf(regressions)}` : '';
      return `The count check failed${reasons}.${run.failure === null ? '' : ` ${run.failure}`}`;
    }
  }
}

function listOf(changes: readonly CountChange[], hasVerdicts = true): string {
  const texts = changes.map(({ operation, counter, verdict }) => {
    if (verdict.endsWith('operation')) return `${nameOf(operation)} (${verdict})`;
    if (verdict.endsWith('more often')) return `${nameOf(operation)} ${verdict}`;
    return `${nameOf(operation)} ${labels[counter]}${hasVerdicts ? ` (${verdict})` : ''}`;
  });
  return shortList(texts);
}

function nameOf(operation: string | null): string {
  return operation === null ? '(setup)' : oneLine(operation);
}

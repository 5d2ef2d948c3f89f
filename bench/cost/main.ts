/**
 * `npm run bench -- cost`: runs selected cases of the cost benchmark, optionally with other
 * checkouts as additional sides.
 */
import path from 'node:path';
import { Argument, Command, Option } from 'commander';
import { ExitStatus } from '../../lib/terminal/exit.ts';
import { exitStatuses } from '../../lib/terminal/help-format.ts';
import { integer } from '../../lib/terminal/options.ts';
import { createOutput, formatTable } from '../../lib/terminal/output.ts';
import { runCommand } from '../harness/command.ts';
import { describeEnvironment } from '../harness/environment.ts';
import {
  formatFigure,
  gatherRows,
  type MetricName,
  median,
  metrics,
  type Row,
  summarizeRow,
} from '../harness/measurement.ts';
import {
  addCheckoutOptions,
  type CheckoutArguments,
  prepareCheckouts,
} from '../stages/arguments.ts';
import { type Case, type CaseName, caseNames, cases, groups, scaleCase } from './cases.ts';
import type { TrialOptions } from './sides.ts';
import { runSuite } from './suite.ts';
import { remarksOnRows, summarizeCost, verdictOf } from './summary.ts';

const ROUND_COUNT = 12;
const SMOKE_ROUND_COUNT = 2;

interface CostArguments extends CheckoutArguments {
  readonly steps?: boolean;
  readonly profile?: string;
  readonly trials: number;
  readonly rounds?: number;
  readonly durability?: Case['durability'];
  readonly inFlight?: number;
  readonly floor: boolean;
}

/** The metrics of the two tables that the command prints. */
const tables = {
  cpu: ['opsPerSecond', 'cpuMicros', 'coldCpuRatio', 'cpuRatio'],
  steps: [
    'nodeTurns',
    'nodeMessages',
    'postMessages',
    'fileReads',
    'fileWrites',
    'fsyncs',
    'threadWakes',
    'socketWrites',
  ],
} as const satisfies Readonly<Record<string, readonly MetricName[]>>;

const help = `
The sides of a case are SQLite, the floor (a minimal store with three replicas),
each --checkout and this checkout. They take short turns in alternation. Ratios
are CPU time relative to SQLite. Each figure is the median of the trials. Without
a name, the command runs the cases that have a goal relative to SQLite.

Cases:
${formatTable(caseNames.map((name) => [name, cases[name].group]))
  .map((line, index) => `  ${line}  ${cases[caseNames[index]!].title.replaceAll('`', '')}`)
  .join('\n')}

Examples:
  npm run bench -- cost
  npm run bench -- cost web-normal jobs --checkout ../before --steps --trials 1

${exitStatuses({ 0: 'all trials ran, even if a goal was missed', 1: 'a trial failed' })}`;

function selectCases(names: readonly string[]): CaseName[] {
  return caseNames.filter((name) => {
    const { group, goal, baselineSize } = cases[name];
    if (names.length === 0) return goal !== undefined && baselineSize === undefined;
    return names.includes(name) || names.includes(group);
  });
}

function trialOf(
  name: CaseName,
  given: CostArguments,
  checkouts: TrialOptions['checkouts'],
): TrialOptions {
  const { durability, inFlight, scale } = given;
  const overrides = { ...(durability && { durability }), ...(inFlight && { inFlight }) };
  const isSmoke = scale < 1;
  return {
    name,
    definition: scaleCase({ ...cases[name], ...overrides }, scale),
    checkouts,
    clusterOptions: given.options,
    hasFloor: given.floor,
    rounds: given.rounds ?? (isSmoke ? SMOKE_ROUND_COUNT : ROUND_COUNT),
    countsSteps: given.steps ?? false,
    profileDirectory: given.profile && path.resolve(given.profile),
  };
}

async function measure(names: string[], given: CostArguments, signal: AbortSignal): Promise<void> {
  const { durability, inFlight, trials, scale } = given;
  const output = createOutput(given.json ?? false);
  const say = (text: string): void => {
    if (!output.isJson) process.stderr.write(text);
  };
  const environment = describeEnvironment();
  if (given.build && scale === 1) say('Building the package.\n');
  const checkouts = [...(await prepareCheckouts(given, signal))];
  const selected = selectCases(names).map((name) => trialOf(name, given, checkouts));
  const { results, failures } = await runSuite(selected, { trials, say, signal });
  if (failures.length > 0) process.exitCode = ExitStatus.Failed;

  // The goals and the published summary apply only to the cases as they are defined.
  const isAsDefined =
    scale === 1 &&
    (durability ?? inFlight) === undefined &&
    Object.keys(given.options).length === 0;
  const rows = gatherRows(results);
  const remarks = remarksOnRows(rows);
  for (const line of [...formatRows(rows, isAsDefined), ...remarks]) output.say(line);
  output.result({
    ...(isAsDefined && summarizeCost(rows)),
    remarks,
    failures,
    ...environment,
    trials,
    rows: rows.map(summarizeRow),
  });
}

function formatRows(rows: readonly Row[], hasGoals: boolean): string[] {
  const having = (metric: MetricName) => rows.filter(({ figures }) => metric in figures);
  const cpuNotes = (row: Row) => [rangeOf(row, 'cpuRatio'), hasGoals ? verdictOf(row) : ''];
  return [
    ...formatMetrics(having('cpuRatio'), tables.cpu, cpuNotes),
    ...formatMetrics(having('threadWakes'), tables.steps, () => []),
  ];
}

/** Formats a table of medians, in which each row ends with the cells that `notesOf` returns. */
function formatMetrics(
  rows: readonly Row[],
  names: readonly MetricName[],
  notesOf: (row: Row) => string[],
): string[] {
  if (rows.length === 0) return [];
  const head = ['', ...names.map((name) => metrics[name])];
  const body = rows.map((row) => [
    `${row.name}, ${row.settings.store}`,
    ...names.map((name) => (name in row.figures ? formatFigure(median(row.figures[name]!)) : '')),
    ...notesOf(row),
  ]);
  return ['', ...formatTable([head, ...body])];
}

function rangeOf({ figures }: Row, metric: MetricName): string {
  const [min, max] = [Math.min(...figures[metric]!), Math.max(...figures[metric]!)];
  return min === max ? '' : `(${formatFigure(min)} to ${formatFigure(max)})`;
}

await runCommand((signal) =>
  addCheckoutOptions(new Command('npm run bench -- cost'))
    .description('Compare the CPU time per operation with that of SQLite and of other checkouts.')
    .addArgument(
      new Argument('[names...]', 'the cases or groups to run').choices([...groups, ...caseNames]),
    )
    .option('--steps', 'count turns, messages, system calls and wakeups per operation')
    .option('--profile <dir>', 'write a CPU profile of each thread of this checkout')
    .option('--trials <count>', 'number of times to run each case', integer(1, 100), 3)
    .option(
      '--rounds <count>',
      `number of measured turns of each side (default: ${ROUND_COUNT})`,
      integer(1, 1000),
    )
    .addOption(
      new Option('--durability <mode>', "replace the cases' durability").choices([
        'full',
        'normal',
      ]),
    )
    .option('--in-flight <count>', "replace the cases' concurrency", integer(1, 256))
    .option('--no-floor', 'do not measure the floor')
    .addHelpText('after', help)
    .action((names: string[], given: CostArguments) => measure(names, given, signal)),
);

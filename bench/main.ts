/**
 * The main benchmark command, `npm run bench`. It runs the standard suite, or the macro suite with
 * the user's settings. Trials run sequentially, each in its own process.
 *
 * With `--json`, the command prints one JSON object to stdout and nothing to stderr.
 */
import { Command, InvalidArgumentError, Option } from 'commander';
import { NODE_COUNT_MAX } from '../lib/core/base/address.ts';
import { THREAD_COUNT_MAX } from '../lib/core/config/cluster-config.ts';
import { ExitStatus, InputError } from '../lib/terminal/exit.ts';
import { exitStatuses } from '../lib/terminal/help-format.ts';
import { integer } from '../lib/terminal/options.ts';
import { createOutput, formatTable, type Output } from '../lib/terminal/output.ts';
import { positive, runCommand } from './harness/command.ts';
import { goalTable } from './harness/goals.ts';
import { base, matrixPoints, type Picked, trialOf, usualValues } from './harness/matrix.ts';
import {
  commonSettings,
  formatFigure,
  formatSettings,
  gatherRows,
  labelRows,
  type MetricName,
  median,
  metrics,
  type Row,
  summarizeRow,
} from './harness/measurement.ts';
import { checkWritable } from './harness/results.ts';
import {
  checkGoals,
  LARGE_KEY_COUNT,
  partNames,
  remarksOnOptions,
  remarksOnRows,
  standardParts,
  summarize,
} from './harness/standard.ts';
import { type Part, runSuite, type SuiteRun } from './harness/suite.ts';

interface BenchArguments extends Picked {
  readonly suite: 'standard' | 'macro';
  readonly json?: boolean;
  readonly out?: string;
  readonly trials: number;
  readonly seconds: number;
  readonly largeKeys?: number;
  readonly scale?: number;
  readonly only?: readonly string[];
  readonly load?: readonly number[];
}

/** By default, the macro suite measures latency at these percentages of peak throughput. */
const LOADS_DEFAULT = [50, 80];

const help = `
The standard suite compares a cluster with plain SQLite and with clusters of
other sizes, and prints each figure next to the project's goal for it. It takes
about 30 minutes on two idle cores. Each figure is the median of the trials.

Parts of the standard suite, for --only:
  cost     the next five parts, which \`npm run bench -- cost --help\` describes
  web      CPU time of a web request relative to SQLite
  jobs     CPU time of a job relative to a minimal queue on SQLite
  reads    CPU time of gets, group scans and index queries relative to SQLite
  writes   CPU time of updates and transactions relative to SQLite
  latency  latency of web requests and map updates at half the peak rate
  sqlite   puts and gets on plain SQLite, the baseline for full and normal
  full     puts and gets on a cluster with durability full
  normal   puts and gets on a cluster with durability normal
  maps     map updates, indexes, watches, transactions and bulk inserts
  open     startup time with 5 and 100 nodes
  nodes    throughput with 100 nodes relative to 6
  keys     throughput with 1 and 5 million keys relative to 100,000
  sim      speed of the simulator
  buffer   tail latency of writes with the Dynamo paper's object buffer
  memory   memory per key and per process
  host     overhead for the application: rest, rates, process memory and startup
  rest     CPU usage of an idle cluster
  rates    CPU time at 500 and 2,000 requests/s, compared with SQLite and LMDB
  growth   bytes written per put as the data grows (writes 3 million values)
  disks    puts on two disks relative to one

The macro suite measures clusters with the settings that you choose. Its options
take comma-separated values, such as --in-flight 16,256 --workload a,b, and it
measures every combination. If you give no settings, it varies one at a time,
starting from these defaults:
  ${formatSettings(base)}

The workloads a to f are the YCSB core workloads. put, get and mixed choose keys
uniformly. memory measures bytes per key and per node instead of speed.

Examples:
  npm run -s bench -- --json > result.json
  npm run bench -- --only sqlite,full --trials 1
  npm run bench -- --suite macro --workload put,get --nodes 3,100 --out new.jsonl
  npm run bench -- report new.jsonl
  npm run bench -- compare old.jsonl new.jsonl

${exitStatuses({ 0: 'all trials ran, even if a goal was missed', 1: 'a trial failed' })}`;

/** Creates an option parser for comma-separated lists. */
function listOf<T>(parse: (text: string) => T): (text: string) => readonly T[] {
  return (text) => text.split(',').map((item) => parse(item.trim()));
}

function oneOf(names: readonly string[]): (text: string) => string {
  return (text) => {
    if (names.includes(text)) return text;
    throw new InvalidArgumentError(`Expected one or more of ${names.join(', ')}.`);
  };
}

/** The command-line options that apply only to the macro suite. */
const macroOptions = [
  new Option('--workload <names>', 'workloads to run (see below)').argParser(
    listOf(oneOf([...usualValues.workload, 'mixed'])),
  ),
  new Option('--value-bytes <counts>', 'value size in bytes').argParser(
    listOf(integer(9, 1_048_576)),
  ),
  new Option('--in-flight <counts>', 'number of concurrent requests').argParser(
    listOf(integer(1, 8192)),
  ),
  new Option('--keys <counts>', 'number of keys').argParser(listOf(integer(10, 100_000_000))),
  new Option('--nodes <counts>', 'number of nodes').argParser(listOf(integer(3, NODE_COUNT_MAX))),
  new Option('--threads <counts>', 'number of threads that run the nodes').argParser(
    listOf(integer(1, THREAD_COUNT_MAX)),
  ),
  new Option('--durability <modes>', 'full, normal or memory').argParser(
    listOf(oneOf(usualValues.durability)),
  ),
  new Option(
    '--link-ms <counts>',
    'added latency of each message between nodes, in milliseconds',
  ).argParser(listOf(integer(0, 10_000))),
  new Option(
    '--load <percents>',
    'measure latency at these percentages of the peak throughput (default: 50,80)',
  ).argParser(listOf(integer(1, 100))),
];

const standardOptions = [
  new Option('--only <parts>', 'run only these comma-separated parts (see below)').argParser(
    listOf(oneOf(partNames)),
  ),
  new Option(
    '--large-keys <count>',
    `number of keys in the largest data set, reported as ratio.keys5M (default: ${LARGE_KEY_COUNT})`,
  ).argParser(integer(200_000, 100_000_000)),
  new Option(
    '--scale <fraction>',
    'use this fraction of the keys and nodes, as a smoke test',
  ).argParser(positive(1)),
];

await runCommand((signal) => {
  const command = new Command('npm run bench --')
    .description("Measure Ringlet's throughput, latency, CPU time and memory.")
    .addOption(
      new Option('--suite <name>', 'the suite to run')
        .choices(['standard', 'macro'])
        .default('standard'),
    )
    .option('--json', 'print the result as one JSON object')
    .option('--out <file>', 'append each measurement to this file as a line of JSON')
    .option('--trials <count>', 'number of times to measure each part', integer(1, 100), 3)
    .option('--seconds <count>', 'duration of each measured phase, in seconds', positive(3600), 3);
  for (const option of standardOptions) command.addOption(option.helpGroup('Standard suite:'));
  for (const option of macroOptions) command.addOption(option.helpGroup('Macro suite:'));
  return command.addHelpText('after', help).action((given: BenchArguments) => bench(given, signal));
});

async function bench(given: BenchArguments, signal: AbortSignal): Promise<void> {
  const { suite } = given;
  rejectOptions(suite === 'macro' ? standardOptions : macroOptions, given);
  if (given.out !== undefined) checkWritable(given.out);
  const output = createOutput(given.json ?? false);
  const run = async (parts: readonly Part[]) => {
    const done = await runSuite(parts, {
      // A scaled run gets a different suite name, so that the HTML report does not check it against
      // the goals.
      suite: (given.scale ?? 1) < 1 ? `${suite}, scaled` : suite,
      rounds: given.trials,
      file: given.out ?? null,
      say: (text) => {
        if (!output.isJson) process.stderr.write(text);
      },
      signal,
    });
    if (done.failures.length > 0) process.exitCode = ExitStatus.Failed;
    return done;
  };
  await (suite === 'macro' ? benchMacro(given, run, output) : benchStandard(given, run, output));
}

/**
 * Rejects options that belong to the other suite, because they would have no effect.
 * @throws {InputError} if any of `options` was given
 */
function rejectOptions(options: readonly Option[], given: BenchArguments): void {
  const stray = options.find((option) => option.attributeName() in given);
  if (stray === undefined) return;
  const other = given.suite === 'macro' ? 'standard' : 'macro';
  throw new InputError(
    `${stray.long} applies only to --suite ${other}. Select that suite, or omit the option.`,
  );
}

type Run = (parts: readonly Part[]) => Promise<SuiteRun>;

async function benchStandard(given: BenchArguments, run: Run, output: Output): Promise<void> {
  const { seconds, largeKeys = LARGE_KEY_COUNT, scale = 1, only } = given;
  const options = { seconds, largeKeys, scale, only };
  const { results, failures, partSeconds, environment } = await run(standardParts(options));
  const rows = gatherRows(results);
  const summary = summarize(rows);
  // The goals apply only to full-size data sets, so a scaled run skips them.
  const goals = scale < 1 ? [] : checkGoals(summary);
  // With `--only`, the table omits the goals of the parts that were not selected.
  const shown = only === undefined ? goals : goals.filter(({ value }) => !Number.isNaN(value));
  const remarks = [...remarksOnOptions(options), ...remarksOnRows(rows)];
  sayRows(rows, output);
  output.say();
  if (shown.length > 0) {
    for (const line of formatTable(goalTable(shown))) output.say(line);
    output.say();
  }
  for (const remark of remarks) output.say(remark);
  output.result({
    ...summary,
    goals,
    remarks,
    failures,
    ...environment,
    trials: given.trials,
    partSeconds,
    rows: rows.map(summarizeRow),
  });
}

async function benchMacro(given: BenchArguments, run: Run, output: Output): Promise<void> {
  const { seconds, load = LOADS_DEFAULT } = given;
  const points = matrixPoints(given);
  const labels = labelRows(points.map((settings) => ({ name: '', settings })));
  const parts = points.map((point, index) => ({
    label: labels[index]! || formatSettings({ workload: point.workload }),
    trial: trialOf(point, seconds, load),
  }));
  const { results, failures, partSeconds, environment } = await run(parts);
  const rows = gatherRows(results);
  sayRows(rows, output);
  const remarks = remarksOnRows(rows);
  for (const remark of remarks) output.say(remark);
  output.result({
    remarks,
    failures,
    ...environment,
    trials: given.trials,
    partSeconds,
    rows: rows.map(summarizeRow),
  });
}

function sayRows(rows: readonly Row[], output: Output): void {
  for (const line of formatTable(rowTable(rows))) output.say(line);
  output.say(`Settings, unless a row says otherwise: ${formatSettings(commonSettings(rows))}`);
}

/** Returns a table of each row's medians, omitting metrics that no row has. */
function rowTable(rows: readonly Row[]): string[][] {
  const names = (Object.keys(metrics) as MetricName[]).filter((metric) =>
    rows.some(({ figures }) => figures[metric] !== undefined),
  );
  const labels = labelRows(rows);
  const cell = (values: readonly number[] | undefined) =>
    values === undefined ? '' : formatFigure(median(values));
  return [
    ['', ...names.map((metric) => metrics[metric].label)],
    ...rows.map(({ figures }, index) => [
      labels[index]!,
      ...names.map((metric) => cell(figures[metric])),
    ]),
  ];
}

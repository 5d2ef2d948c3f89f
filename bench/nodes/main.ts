/** `npm run bench -- nodes`: measures how the cost of a cluster grows with its number of nodes. */
import { Argument, Command } from 'commander';
import { NODE_COUNT_MAX } from '../../lib/core/base/address.ts';
import { ExitStatus } from '../../lib/terminal/exit.ts';
import { integer } from '../../lib/terminal/options.ts';
import { createOutput, formatCount, formatTable } from '../../lib/terminal/output.ts';
import { bundleProgram } from '../harness/bundle.ts';
import { integers, positive, readArguments } from '../harness/command.ts';
import { formatFigure, median } from '../harness/measurement.ts';
import { markdownTable } from '../harness/page.ts';
import { runProgram } from '../harness/run-program.ts';
import {
  addCheckoutOptions,
  type CheckoutArguments,
  listPhases,
  prepareCheckouts,
} from '../stages/arguments.ts';
import { createRoot } from '../stages/comparison.ts';
import { profilingFlags } from '../stages/run-stage.ts';
import { labels } from '../stages/sides.ts';
import {
  type ClusterSetup,
  type FigureName,
  figureLabels,
  type NodeFigures,
  type Step,
  stepDescriptions,
} from './catalog.ts';

interface NodeArguments extends CheckoutArguments {
  readonly sizes: readonly number[];
  readonly requests: number;
  readonly trials: number;
  readonly timeout: number;
  readonly profile?: string;
  readonly markdown?: boolean;
}

/** The long timeout keeps a busy machine from failing the run. */
const DEFAULT_OPTIONS = { durability: 'memory', readCache: false, requestTimeoutMs: 60_000 };

const stepNames = Object.keys(stepDescriptions) as Step[];
const figureNames = Object.keys(figureLabels) as FigureName[];

const help = `
Each cluster runs in memory, in a new process. Times are the CPU time of all threads.

Steps (open always runs, and queries and repair also run requests):
${listPhases(stepDescriptions)}

Examples:
  npm run bench -- nodes requests --sizes 3,100 --checkout ../before
  npm run bench -- nodes open --sizes 1024 --options '{"durability":"full"}'`;

/** Measures one cluster. If a step fails, the result has the figures of the steps before it. */
async function runCluster(
  label: string,
  nodes: number,
  steps: readonly Step[],
): Promise<NodeFigures> {
  const options = { ...DEFAULT_OPTIONS, ...given.options, nodes };
  const setup: ClusterSetup = { ...given, checkout: checkouts.get(label)!, steps, options };
  const { status, wasKilled, messages } = await runProgram<NodeFigures>(
    program,
    [JSON.stringify(setup)],
    {
      execArgv: label === labels.own ? profilingFlags(given.profile) : [],
      env: { TMPDIR: root, TEMP: root },
      timeoutMs: Math.ceil(1000 * given.timeout),
      messages: 'all',
    },
  );
  if (status !== 0) {
    const step = steps[messages.length] ?? 'close';
    const outcome = wasKilled ? 'exceeded --timeout' : `exited with ${status}`;
    output.remark(`${label} with ${formatCount(nodes)} nodes ${outcome} in the step "${step}".`);
    process.exitCode = ExitStatus.Failed;
  }
  return Object.assign({}, ...messages);
}

/** The largest cluster cannot grow, so its join is measured on a cluster with one node fewer. */
async function measureSize(label: string, nodes: number): Promise<NodeFigures> {
  if (nodes < NODE_COUNT_MAX || !wanted.includes('join')) return runCluster(label, nodes, wanted);
  const without = (...names: Step[]) => wanted.filter((name) => !names.includes(name));
  const figures = await runCluster(label, nodes, without('join'));
  const { joinSeconds, peakMiB } = await runCluster(
    label,
    nodes - 1,
    without('idle', 'queries', 'repair', 'ring'),
  );
  if (joinSeconds) figures.joinSeconds = joinSeconds;
  if (peakMiB) figures.peakMiB &&= Math.max(figures.peakMiB, peakMiB);
  return figures;
}

/** Returns the median of each figure that all trials have. */
function mediansOf(trials: readonly NodeFigures[]): NodeFigures {
  const names = figureNames.filter((name) => trials.every((trial) => name in trial));
  return Object.fromEntries(names.map((name) => [name, median(trials.map((one) => one[name]!))]));
}

function formatSide(columns: readonly NodeFigures[]): string[] {
  const head = ['Nodes', ...given.sizes.map(formatCount)];
  const rows = figureNames
    .filter((name) => columns.some((column) => name in column))
    .map((name) => [
      figureLabels[name],
      ...columns.map((column) => (name in column ? formatFigure(column[name]!) : '-')),
    ]);
  return given.markdown ? markdownTable(head, rows) : formatTable([head, ...rows]);
}

const command = addCheckoutOptions(new Command('npm run bench -- nodes'))
  .description('Measure how the cost of a cluster grows with its number of nodes.')
  .addArgument(new Argument('[steps...]', 'the steps to run (default: all)').choices(stepNames))
  .option(
    '--sizes <list>',
    'numbers of nodes',
    integers(3, NODE_COUNT_MAX),
    [3, 30, 100, 300, 1024],
  )
  .option('--requests <count>', 'number of measured sets, and of gets', integer(1, 1e7), 4000)
  .option('--trials <count>', 'report the median of this many runs', integer(1, 100), 1)
  .option('--timeout <seconds>', 'time limit of each run', positive(86_400), 600)
  .option('--profile <dir>', 'write a CPU profile of each thread of this checkout')
  .option('--markdown', 'print the tables as Markdown')
  .addHelpText('after', help);
const given = readArguments<NodeArguments>(command);
const named = new Set(['open', ...(command.args.length > 0 ? command.args : stepNames)]);
if (named.has('queries') || named.has('repair')) named.add('requests');
const wanted = stepNames.filter((name) => named.has(name));
const output = createOutput(given.json ?? false);
const checkouts = await prepareCheckouts(given);

const root = createRoot('nodes');
process.on('SIGINT', () => process.exit(ExitStatus.Interrupted));
const program = await bundleProgram(new URL('cluster-process.ts', import.meta.url), root);

// Sizes and checkouts take turns, so that a change in the machine's speed affects all of them.
const runs: { label: string; nodes: number; figures: NodeFigures }[] = [];
for (let trial = 0; trial < given.trials; trial++) {
  for (const nodes of given.sizes) {
    output.remark(`Measuring ${formatCount(nodes)} nodes...`);
    for (const label of checkouts.keys()) {
      runs.push({ label, nodes, figures: await measureSize(label, nodes) });
    }
  }
}

const sides: Record<string, NodeFigures[]> = {};
for (const [label, sideRuns] of Map.groupBy(runs, (run) => run.label)) {
  const columns = given.sizes.map((nodes) => ({
    nodes,
    ...mediansOf(sideRuns.filter((run) => run.nodes === nodes).map((run) => run.figures)),
  }));
  const baseMicros = columns[0]!.setMicros;
  for (const column of columns) {
    if (column.setMicros && baseMicros) column.setRatio = column.setMicros / baseMicros;
  }
  sides[label] = columns;
  for (const line of ['', `${label} (times are CPU time)`, ...formatSide(columns)])
    output.say(line);
}
output.result({ sides });

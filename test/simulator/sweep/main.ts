/** `npm run verify -- simulator`: runs many seeds of Ringlet's own suite on all cores, or one seed in detail. */
import { availableParallelism } from 'node:os';
import { statusAfter } from '../../../lib/cli/program.ts';
import { checkLastSeed, checkSeedOptions, rejectOptions } from '../../../lib/cli/seed-options.ts';
import { ExitStatus, finishCommand, listenForInterrupts } from '../../../lib/terminal/exit.ts';
import { addValue, integer, JSON_DESCRIPTION } from '../../../lib/terminal/options.ts';
import { createOutput } from '../../../lib/terminal/output.ts';
import { RingletCommand } from '../../../lib/terminal/ringlet-command.ts';
import type { Terminal } from '../../../lib/terminal/with-cluster.ts';
import { parseChanges, planOf } from '../plan/plan-changes.ts';
import { suiteHelp } from './help.ts';
import { replay } from './replay.ts';
import { sweep } from './sweep.ts';

interface SuiteArguments {
  readonly seeds?: number;
  readonly from?: number;
  readonly jobs?: number;
  readonly lastWriterWins?: boolean;
  readonly seed?: number;
  /** The filter of `--trace`, or `true` if the option was given without one. */
  readonly trace?: string | true;
  readonly breakAtStep?: number;
  readonly shrink?: boolean;
  readonly off: readonly string[];
  readonly set: readonly string[];
  readonly json?: boolean;
}

const DEFAULT_SEED_COUNT = 8;
const SEED_MAX = Number.MAX_SAFE_INTEGER;
const seed = integer(0, SEED_MAX);

async function runSuite(given: SuiteArguments, terminal: Terminal): Promise<ExitStatus> {
  checkSeedOptions(given, ['from', 'jobs', 'lastWriterWins']);
  const changes = parseChanges(given.off, given.set);
  if (given.seed !== undefined) {
    const { trace, breakAtStep, shrink } = given;
    const options = {
      plan: planOf(given.seed, changes),
      trace: trace === undefined ? null : trace === true ? '' : trace,
      breakAtStep: breakAtStep ?? null,
      shrink: shrink ?? false,
    };
    return replay(options, terminal);
  }
  rejectOptions(given, ['trace', 'breakAtStep', 'shrink'], '--seed');
  const {
    seeds = DEFAULT_SEED_COUNT,
    from = 0,
    jobs = availableParallelism(),
    lastWriterWins = false,
  } = given;
  checkLastSeed(from, seeds);
  if (given.seeds === undefined) {
    terminal.output.say(
      `Running a short sweep of ${seeds} seeds. Pass --seeds 200 for a thorough search.`,
    );
  }
  return sweep({ seeds, from, jobs: Math.min(jobs, seeds), changes, lastWriterWins }, terminal);
}

const command = new RingletCommand('npm run verify -- simulator')
  .description(
    "Run simulated clusters with random faults, and check that Ringlet's guarantees hold. A seed determines the plan of a run: its cluster, workload and faults.",
  )
  .option(
    '--off <kinds>',
    'disable these comma-separated faults, such as loss,crash; repeatable',
    addValue,
    [],
  )
  .option(
    '--set <name=value>',
    "override a field of each seed's plan, such as nodes=3; repeatable",
    addValue,
    [],
  )
  .option('--json', JSON_DESCRIPTION)
  .optionsGroup('Options for many seeds:')
  .option(
    '--seeds <count>',
    `run this many consecutive seeds (default: ${DEFAULT_SEED_COUNT})`,
    integer(1, SEED_MAX),
  )
  .option('--from <seed>', 'first seed (default: 0)', seed)
  .option('--jobs <count>', 'number of threads (default: one per core)', integer(1, 256))
  .option(
    '--last-writer-wins',
    'also run each seed with last-writer-wins and skewed clocks, to show how many writes that mode loses',
  )
  .optionsGroup('Options for one seed:')
  .option('--seed <number>', 'run this seed, and print its plan and results', seed)
  .option(
    '--trace [filter]',
    'print messages, node activity, faults and requests; a filter such as get,crash keeps only the lines that contain one of its words',
  )
  .option(
    '--break-at-step <number>',
    'stop before this step (as numbered by --trace), print the state of every node, and break into an attached debugger',
    integer(1, SEED_MAX),
  )
  .option('--shrink', 'search for the smallest run that fails in the same way')
  .addHelpText('after', suiteHelp)
  .exitOverride();

const signal = listenForInterrupts();
let status: ExitStatus = ExitStatus.Ok;
try {
  const given = command.parse().opts<SuiteArguments>();
  status = await runSuite(given, { output: createOutput(given.json ?? false), signal });
} catch (error) {
  status = statusAfter(error);
}
await finishCommand(status);

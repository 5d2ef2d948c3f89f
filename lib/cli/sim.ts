/**
 * `ringlet sim`: validates the options and runs the deterministic simulator. By default, it runs
 * many seeds on all cores (`lib/cli/seed-runner/sweep.ts`), and `--seed` runs one seed in detail
 * (`lib/cli/seed-runner/replay.ts`). With `--workload`, it runs a user's module instead.
 */
import { availableParallelism } from 'node:os';
import type { BenchArguments } from '../benchmarking/engine/options/arguments.ts';
import { checkReportFile } from '../benchmarking/engine/report/file.ts';
import { parseChanges, planOf } from '../sim/internal.ts';
import { type ExitStatus, InputError } from '../terminal/exit.ts';
import type { Terminal } from '../terminal/with-cluster.ts';
import { simDefaults } from './bench-options.ts';
import { DEFAULT_SEED_COUNT } from './help.ts';

/** The options of `ringlet sim`, as parsed by Commander. */
export interface SimArguments
  extends Partial<Pick<BenchArguments, (typeof workloadOptions)[number]>> {
  readonly workload?: string;
  readonly seeds?: number;
  readonly from?: number;
  readonly jobs?: number;
  readonly lastWriterWins?: boolean;
  readonly seed?: number;
  /** The filter of `--trace`, or `true` if the option was given without one. */
  readonly trace?: string | true;
  readonly breakAtStep?: number;
  readonly shrink?: boolean;
  readonly shrinkTime?: number;
  readonly off: readonly string[];
  readonly set: readonly string[];
  readonly json?: boolean;
}

type OptionName = keyof SimArguments;

const sweepOptions: readonly OptionName[] = ['from', 'jobs', 'lastWriterWins'];
const replayOptions: readonly OptionName[] = ['trace', 'breakAtStep', 'shrink'];

const workloadOptions = [
  ...(['at', 'timeline', 'duration', 'clients', 'target', 'records', 'out'] as const),
  ...(['nodes', 'replication', 'durability', 'zones', 'zoneLatency'] as const),
] as const;

export async function sim(given: SimArguments, terminal: Terminal): Promise<ExitStatus> {
  if (given.seed !== undefined) {
    if (given.seeds !== undefined) throw new InputError('Pass either --seed or --seeds, not both.');
    rejectOptions(given, sweepOptions, '--seeds');
  }
  if (given.workload !== undefined) return searchModule(given, terminal);
  rejectOptions(given, [...workloadOptions, 'shrinkTime'], '--workload');
  const changes = parseChanges(given.off, given.set);
  if (given.seed !== undefined) {
    const { replay } = await import('./seed-runner/replay.ts');
    const { trace, breakAtStep, shrink } = given;
    const options = {
      plan: planOf(given.seed, changes),
      trace: trace === undefined ? null : trace === true ? '' : trace,
      breakAtStep: breakAtStep ?? null,
      shrink: shrink ?? false,
    };
    return replay(options, terminal);
  }
  rejectOptions(given, replayOptions, '--seed');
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
  const { sweep } = await import('./seed-runner/sweep.ts');
  return sweep({ seeds, from, jobs: Math.min(jobs, seeds), changes, lastWriterWins }, terminal);
}

async function searchModule(given: SimArguments, terminal: Terminal): Promise<ExitStatus> {
  const { workload, seed, out, timeline, target, at = [], jobs = availableParallelism() } = given;
  const { seeds = seed === undefined ? simDefaults.seeds : 1, from = seed ?? 0 } = given;
  const { trace, breakAtStep, lastWriterWins, off, set } = given;
  if ((trace ?? breakAtStep ?? lastWriterWins) !== undefined || off.length + set.length > 0) {
    throw new InputError(
      '--workload cannot be used with --off, --set, --trace, --break-at-step or --last-writer-wins, which apply to the built-in workload. To choose faults, use --at "0s chaos kill,partition".',
    );
  }
  checkLastSeed(from, seeds);
  if (out !== undefined)
    checkReportFile(out, '# npx ringlet sim ', 'the timeline of an earlier failure');
  const { readTimeline } = await import('../benchmarking/engine/plan/events.ts');
  const events = (await readTimeline({ at, ...(timeline !== undefined && { timeline }) })) ?? [];
  const hasRate = events.some(({ rate, atSeconds }) => rate !== undefined && atSeconds === 0);
  const own = workloadOptions.filter(
    (name) => !['timeline', 'target', 'out'].includes(name) && given[name] !== undefined,
  );
  const run = {
    ...{
      workload,
      properties: [],
      property: [],
      load: true,
      simulated: true,
      warmup: 0,
      arrivals: 'bursts',
    },
    ...{ records: simDefaults.records, clients: simDefaults.clients, durability: 'full' },
    ...(events.length === 0 && { duration: simDefaults.seconds }),
    ...Object.fromEntries(own.map((name) => [name, given[name]])),
    at: [
      ...(hasRate ? [] : [`0s rate ${target ?? simDefaults.target}`]),
      ...(events.length === 0
        ? ['0s chaos']
        : events.map((one) => `${one.atSeconds}s ${one.command}`)),
    ],
  } as BenchArguments;
  const { searchWorkload } = await import('./seed-runner/workload-search.ts');
  const shrinks = given.shrink ?? (seed === undefined || given.shrinkTime !== undefined);
  const shrinkSeconds = shrinks ? (given.shrinkTime ?? simDefaults.shrinkSeconds) : 0;
  return searchWorkload(
    { given: run, seeds, from, jobs: Math.min(jobs, seeds), shrinkSeconds, out },
    terminal,
  );
}

function checkLastSeed(from: number, seeds: number): void {
  if (seeds - 1 <= Number.MAX_SAFE_INTEGER - from) return;
  throw new InputError(
    `--from ${from} with --seeds ${seeds} goes past the largest seed, ${Number.MAX_SAFE_INTEGER}. Lower one of them.`,
  );
}

const purposes = {
  '--seed': 'a single simulation',
  '--seeds': 'many simulations',
  '--workload': 'your own module',
} as const;

/**
 * @throws {InputError} if any option in `names` was given, because these require the option
 * `needed`
 */
function rejectOptions(
  given: SimArguments,
  names: readonly OptionName[],
  needed: keyof typeof purposes,
): void {
  const name = names.find((candidate) => given[candidate] !== undefined);
  if (name === undefined) return;
  const option = name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
  throw new InputError(
    `--${option} can only be used with ${needed}, which runs ${purposes[needed]}.`,
  );
}

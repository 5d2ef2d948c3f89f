/**
 * `ringlet sim`: validates the options and runs the deterministic simulator. By default, it runs
 * many seeds on all cores (`lib/cli/seed-runner/sweep.ts`), and `--seed` runs one seed in detail
 * (`lib/cli/seed-runner/replay.ts`).
 */
import { availableParallelism } from 'node:os';
import { parseChanges, planOf } from '../sim/internal.ts';
import { type ExitStatus, InputError } from '../terminal/exit.ts';
import type { Terminal } from '../terminal/with-cluster.ts';
import { DEFAULT_SEED_COUNT } from './help.ts';

/** The options of `ringlet sim`, as parsed by Commander. */
export interface SimArguments {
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

type OptionName = keyof SimArguments;

const sweepOptions: readonly OptionName[] = ['from', 'jobs', 'lastWriterWins'];
const replayOptions: readonly OptionName[] = ['trace', 'breakAtStep', 'shrink'];

export async function sim(given: SimArguments, terminal: Terminal): Promise<ExitStatus> {
  const changes = parseChanges(given.off, given.set);
  if (given.seed !== undefined) {
    if (given.seeds !== undefined) throw new InputError('Pass either --seed or --seeds, not both.');
    rejectOptions(given, sweepOptions, '--seeds');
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
  if (seeds - 1 > Number.MAX_SAFE_INTEGER - from) {
    throw new InputError(
      `--from ${from} with --seeds ${seeds} goes past the largest seed, ${Number.MAX_SAFE_INTEGER}. Lower one of them.`,
    );
  }
  if (given.seeds === undefined) {
    terminal.output.say(
      `Running a short sweep of ${seeds} seeds. Pass --seeds 200 for a thorough search.`,
    );
  }
  const { sweep } = await import('./seed-runner/sweep.ts');
  return sweep({ seeds, from, jobs: Math.min(jobs, seeds), changes, lastWriterWins }, terminal);
}

/**
 * @throws {InputError} if any option in `names` was given, because these require the option
 * `needed`
 */
function rejectOptions(given: SimArguments, names: readonly OptionName[], needed: string): void {
  const name = names.find((candidate) => given[candidate] !== undefined);
  if (name === undefined) return;
  const option = name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
  throw new InputError(
    `--${option} can only be used with ${needed}, which runs ${needed === '--seed' ? 'a single simulation' : 'many simulations'}.`,
  );
}

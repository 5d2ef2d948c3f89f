/**
 * `ringlet sim --workload`: runs a user's module under random faults, one seed after another on all threads,
 * and shrinks the first failure.
 *
 * Invariant: the failure that is reported has the lowest seed, whatever the number of threads.
 */
import { Piscina } from 'piscina';
import { threadOptions } from '../../../workers/system/node-options.ts';
import type { BenchArguments } from '../../benchmarking/engine/arguments.ts';
import type { TrialOutcome } from '../../benchmarking/engine/trial/trial.ts';
import { inParallel } from '../../core/base/parallel.ts';
import { isSameProblem, shrink } from '../../core/base/shrink.ts';
import { messageOf } from '../../core/errors.ts';
import { type RunCase, timelineMoves } from '../../scenarios/timeline-moves.ts';
import { ExitStatus, InputError } from '../../terminal/exit.ts';
import { formatCount, plural } from '../../terminal/output.ts';
import { showProgress } from '../../terminal/progress.ts';
import type { Terminal } from '../../terminal/with-cluster.ts';
import { RunTimeouts } from './run-timeouts.ts';
import type { SearchOptions, Totals } from './workload-report.ts';
import { argumentsOf, reportFailure } from './workload-report.ts';
import type { TrialTask } from './workload-worker.ts';

const SHRINK_RUNS_MAX = 200;

/** A run normally takes less than a second, so these limits only end a module that blocks its thread. */
const runLimits = { cpuMsMax: 120_000, elapsedMsMax: 900_000 };

type Run = (given: BenchArguments, task?: Partial<TrialTask>) => Promise<TrialOutcome>;

export async function searchWorkload(
  options: SearchOptions,
  terminal: Terminal,
): Promise<ExitStatus> {
  const { given, seeds, from, jobs, shrinks } = options;
  const { output, signal } = terminal;
  output.say(`workload  ${given.workload}`);
  output.say(
    seeds === 1
      ? `seed      ${from}`
      : `seeds     ${from} to ${from + seeds - 1}, on ${plural(jobs, 'thread')}`,
  );
  output.say();
  await using threads = openThreads(jobs, signal);
  const { totals, failure } = await findFailure(options, threads.run);
  if (failure === null) {
    output.say(
      `${totals.seeds === 1 ? 'The seed' : `All ${formatCount(totals.seeds)} seeds`} passed: ${plural(totals.operations, 'operation')} ran under ${plural(totals.events, 'event')}, and ${formatCount(totals.errors)} of them failed with a RingletError.`,
    );
    output.result({ ...totals, failure: null });
    return ExitStatus.Ok;
  }
  const { seed, outcome } = failure;
  const isRate = ({ command }: RunCase['rates'][number]): boolean => command.startsWith('rate ');
  const [rates, faults] = [
    outcome.events.filter(isRate),
    outcome.events.filter((one) => !isRate(one)),
  ];
  const first: RunCase = { rates, faults, clients: given.clients!, seconds: outcome.seconds };
  const state = { best: first, found: outcome, tried: 0 };
  if (shrinks) {
    output.say(
      `Seed ${seed} failed, and is being shrunk. Ctrl-C reports the smallest run so far.\n`,
    );
    using _progress = showProgress(
      'shrink',
      SHRINK_RUNS_MAX,
      () => state.tried,
      () => [plural(state.best.faults.length, 'event')],
    );
    await shrink<RunCase, TrialOutcome>(
      state,
      timelineMoves,
      SHRINK_RUNS_MAX,
      async (candidate) => {
        // A timeline without some of its events can be invalid.
        const found = await threads
          .run(argumentsOf(given, seed, candidate))
          .catch((error: unknown) => {
            if (!(error instanceof InputError)) throw error;
          });
        return found && isSameFailure(found, outcome) ? found : null;
      },
    ).catch((error: unknown) => {
      if (signal.aborted)
        reportFailure(options, { seed, first, shrunk: state, told: state.found, totals }, output);
      throw error;
    });
  }
  // The story comes from a new thread, as the run of the printed command will.
  await using fresh = openThreads(1, signal);
  const told = await fresh.run(argumentsOf(given, seed, state.best), {
    tellsStory: true,
    isHeard: false,
  });
  reportFailure(options, { seed, first, shrunk: state, told, totals }, output);
  return ExitStatus.Failed;
}

async function findFailure({ given, seeds, from, jobs }: SearchOptions, run: Run) {
  const totals: Totals = { seeds: 0, operations: 0, errors: 0, events: 0 };
  const failures: { seed: number; outcome: TrialOutcome }[] = [];
  using _progress = showProgress(
    'sim',
    seeds,
    () => totals.seeds,
    () => [plural(totals.operations, 'operation'), plural(totals.events, 'event')],
  );
  function* seedsToRun(): Generator<number> {
    for (let seed = from; seed < from + seeds && failures.length === 0; seed++) yield seed;
  }
  await inParallel(seedsToRun(), jobs, async (seed) => {
    const outcome = await run({ ...given, seed }, { isHeard: seeds === 1 });
    totals.seeds += 1;
    totals.operations += outcome.operations;
    totals.errors += outcome.errors;
    totals.events += outcome.events.filter(({ command }) => !command.startsWith('rate ')).length;
    if (outcome.problem !== null) failures.push({ seed, outcome });
  });
  return { totals, failure: failures.sort((a, b) => a.seed - b.seed)[0] ?? null };
}

function isSameFailure({ problem }: TrialOutcome, original: TrialOutcome): boolean {
  if (problem?.kind !== original.problem!.kind) return false;
  const [one, other] = [problem, original.problem!].map(
    ({ message }) => /^.*? failed( at .*?:\d+)?: (.*)/s.exec(message) ?? ['', '', message],
  );
  // An error from the same line is the same problem, whatever its message.
  return one![1] === other![1] && (Boolean(one![1]) || isSameProblem(one![2]!, other![2]!));
}

function openThreads(count: number, signal: AbortSignal): { run: Run } & AsyncDisposable {
  const pool: Piscina<TrialTask, TrialOutcome | string> = new Piscina({
    filename: new URL('./workload-worker.ts', import.meta.url).href,
    ...threadOptions(),
    minThreads: count,
    maxThreads: count,
    atomics: 'disabled',
  });
  const timeouts = new RunTimeouts(runLimits);
  return {
    async run(given, task) {
      using timeout = timeouts.start();
      const outcome = await pool
        .run(
          { given, tellsStory: false, isHeard: false, ...task },
          { signal: AbortSignal.any([signal, timeout.signal]) },
        )
        .catch((error: unknown) => {
          signal.throwIfAborted();
          if (!timeout.signal.aborted) throw error;
          return `Seed ${given.seed}: ${messageOf(timeout.signal.reason)}. Check the module for an endless loop, or shorten --duration.`;
        });
      if (typeof outcome === 'string') throw new InputError(outcome);
      return outcome;
    },
    [Symbol.asyncDispose]: () => pool.destroy(),
  };
}

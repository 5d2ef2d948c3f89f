/**
 * `ringlet sim`: runs a user's module under random faults, one seed after another on all threads,
 * and shrinks the first failure.
 *
 * Invariant: the failure that is reported has the lowest seed, whatever the number of threads.
 */

import { inParallel } from '../core/base/parallel.ts';
import { type RunCase, timelineMoves } from '../faults/timeline-moves.ts';
import { type Shrunk, shrinkSteps } from '../simulator/internal.ts';
import { ExitStatus, InputError } from '../terminal/exit.ts';
import { formatCount, plural } from '../terminal/output.ts';
import { showProgress } from '../terminal/progress.ts';
import type { Terminal } from '../terminal/with-cluster.ts';
import { isSameFailure } from './trial/same-failure.ts';
import type { TrialOutcome } from './trial/trial.ts';
import { TrialThreads } from './trial-threads.ts';
import type { SearchOptions, Totals } from './workload-report.ts';
import { argumentsOf, reportFailure } from './workload-report.ts';

const SHRINK_RUNS_MAX = 200;

export async function searchWorkload(
  options: SearchOptions,
  terminal: Terminal,
): Promise<ExitStatus> {
  const { given, seeds, from, jobs, shrinkSeconds } = options;
  const { output, signal } = terminal;
  output.say(`workload  ${given.workload}`);
  output.say(
    seeds === 1
      ? `seed      ${from}`
      : `seeds     ${from} to ${from + seeds - 1}, on ${plural(jobs, 'thread')}`,
  );
  output.say();
  await using threads = new TrialThreads(signal);
  const { totals, failure, hasRequests, hasInstances } = await findFailure(options, threads);
  if (failure === null) {
    if (!hasRequests) {
      throw new InputError(
        'The search has tested nothing, because no operation used its cluster. Use the `cluster` that the workload receives, or import the application with `load()` in `start`.',
      );
    }
    output.say(
      `${totals.seeds === 1 ? 'The seed' : `All ${formatCount(totals.seeds)} seeds`} passed: ${plural(totals.operations, 'operation')} ran under ${plural(totals.events, 'event')}, and ${formatCount(totals.errors)} of them failed with a RingletError${hasInstances ? ' or with their instance' : ''}.`,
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
  const tell = async (): Promise<TrialOutcome> => {
    // These threads also run after an interrupt. A second one ends the process.
    await using own = new TrialThreads(new AbortController().signal);
    return await own.run(argumentsOf(given, seed, state.best), { tellsStory: true });
  };
  // A failure that does not repeat cannot be shrunk.
  let told = await tell();
  if (shrinkSeconds > 0 && told.problem !== null && !signal.aborted) {
    output.say(
      `Seed ${seed} failed, and is being shrunk. Ctrl-C reports the smallest run so far.\n`,
    );
    const isComplete = await shrinkRun(state, seed, options, threads, signal);
    if (!isComplete && !signal.aborted)
      output.remark(
        `Shrinking has stopped after ${shrinkSeconds} s. For a smaller run, raise --shrink-time.`,
      );
    if (state.best !== first) told = await tell();
  }
  reportFailure(options, { seed, first, shrunk: state, told, totals }, output);
  signal.throwIfAborted();
  return ExitStatus.Failed;
}

/** Updates `state` with each smaller run that fails in the same way. It resolves to false if it was cut short. */
async function shrinkRun(
  state: Shrunk<RunCase, TrialOutcome>,
  seed: number,
  { given, shrinkSeconds }: SearchOptions,
  threads: TrialThreads,
  signal: AbortSignal,
): Promise<boolean> {
  using _progress = showProgress(
    'shrink',
    SHRINK_RUNS_MAX,
    () => state.tried,
    () => [plural(state.best.faults.length, 'event')],
  );
  const [problem, before] = [state.found.problem!, process.cpuUsage()];
  const steps = shrinkSteps(state, timelineMoves, SHRINK_RUNS_MAX);
  for (let step = steps.next(); !step.done; ) {
    const found = await threads
      .run(argumentsOf(given, seed, step.value))
      .catch((error: unknown) => {
        // A timeline without some of its events can be invalid.
        if (!(error instanceof InputError) && !signal.aborted) throw error;
      });
    step = steps.next(found?.problem && isSameFailure(found.problem, problem) ? found : null);
    const { user, system } = process.cpuUsage(before);
    if (signal.aborted || user + system > 1e6 * shrinkSeconds) return false;
  }
  return true;
}

async function findFailure({ given, seeds, from, jobs }: SearchOptions, threads: TrialThreads) {
  const totals: Totals = { seeds: 0, operations: 0, errors: 0, events: 0 };
  const failures: { seed: number; outcome: TrialOutcome }[] = [];
  let [hasRequests, hasInstances] = [false, false];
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
    const outcome = await threads.run({ ...given, seed }, { isHeard: seeds === 1 });
    hasRequests ||= outcome.hasRequests;
    hasInstances = outcome.hasInstances;
    totals.seeds += 1;
    totals.operations += outcome.operations;
    totals.errors += outcome.errors;
    totals.events += outcome.events.filter(({ command }) => !command.startsWith('rate ')).length;
    if (outcome.problem !== null) failures.push({ seed, outcome });
  });
  return {
    totals,
    hasRequests,
    hasInstances,
    failure: failures.sort((a, b) => a.seed - b.seed)[0] ?? null,
  };
}

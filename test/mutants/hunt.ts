/**
 * Runs the simulator against mutants, with one worker thread per core. One such search for a
 * violation is called a hunt. Each hunt needs a new thread, because a thread caches the mutated
 * modules that it has loaded.
 */
import { availableParallelism } from 'node:os';
import { Worker } from 'node:worker_threads';
import { inParallel } from '../../lib/core/base/parallel.ts';
import type { Plan } from '../../lib/sim/plan/plan.ts';
import { seedsOf } from './known-seeds.ts';
import type { Change } from './loader.ts';
import type { Mutant, NamedTest } from './mutant.ts';

/** One run of the simulator. */
interface HuntRun {
  readonly seed: number;
  readonly plan: Partial<Plan>;
  readonly isTwice: boolean;
  readonly isBulk: boolean;
}

/**
 * The input of a worker thread: the source changes, and the seeds, scenario or test to
 * run against them.
 */
export interface Hunt {
  readonly changes: readonly Change[];
  readonly runs: readonly HuntRun[];
  readonly scenario: string | null;
  readonly powerCuts: Mutant['powerCuts'] | null;
  readonly test: NamedTest | null;
}

/** The first violation that was detected in a mutant. */
export interface Found {
  /** The failing seed, or `null` if a scenario or a test detected the bug. */
  readonly seed: number | null;
  readonly checker: string;
  readonly message: string;
  /** The simulation step or the scenario's line number at which the bug was detected. */
  readonly step: number;
}

export interface HuntResult {
  /** The number of seeds that were run, including the one that detected the bug. */
  readonly seedCount: number;
  readonly found: Found | null;
  readonly wallMs: number;
}

export interface Outcome extends HuntResult {
  readonly mutant: Mutant;
  /** True if the mutant was detected by one of its expected checkers. */
  readonly isCaught: boolean;
}

/**
 * The default plan overrides. Many short runs find more bugs than a few long ones in the same time.
 */
const short: Partial<Plan> = {
  rounds: 1,
  durationMs: 2_000,
  operationsPerSecond: 300,
  scanShare: 0,
};

/** Returns the number of the violated invariant, such as `I4` for `I4 convergence`. */
function invariantOf({ checker }: Found): string {
  return checker.split(' ')[0]!;
}

/**
 * Runs the simulator against each mutant, and calls `onOutcome` as each one finishes.
 * @returns the outcomes in the order of `mutants`
 */
export async function huntMutants(
  mutants: readonly Mutant[],
  onOutcome: (outcome: Outcome) => void = () => {},
): Promise<Outcome[]> {
  return huntEach(mutants, async (mutant) => {
    const { changes, scenario = null, powerCuts = null, test = null } = mutant;
    const runs = seedsOf(mutant).map((seed) => runOf(mutant, seed));
    const result = await hunt({ changes, runs, scenario, powerCuts, test });
    const isCaught = result.found !== null && mutant.checkers.includes(invariantOf(result.found));
    const outcome = { ...result, mutant, isCaught };
    onOutcome(outcome);
    return outcome;
  });
}

/**
 * Runs the unmodified code with the seeds and tests that detected mutants. A violation there is a real
 * bug, and may be the actual reason why a mutant seemed to be detected.
 * @returns at most one violation per core and per test
 */
export async function huntSound(outcomes: readonly Outcome[]): Promise<Found[]> {
  const runs = outcomes.flatMap(({ mutant, found }) =>
    found === null || found.seed === null ? [] : [runOf(mutant, found.seed)],
  );
  const shares = Array.from({ length: availableParallelism() }, (_, core) =>
    runs.filter((_run, index) => index % availableParallelism() === core),
  );
  const tests = new Set(outcomes.flatMap(({ mutant }) => mutant.test ?? []));
  const unmodified: Hunt = { changes: [], runs: [], scenario: null, powerCuts: null, test: null };
  const hunts = [
    ...shares.map((share) => ({ ...unmodified, runs: share })),
    ...[...tests].map((test) => ({ ...unmodified, test })),
  ];
  const results = await huntEach(hunts, hunt);
  return results.flatMap(({ found }) => found ?? []);
}

function runOf({ plan, isRunTwice = false, isBulk = false }: Mutant, seed: number): HuntRun {
  return { seed, plan: { ...short, ...plan }, isTwice: isRunTwice, isBulk };
}

function hunt(workerData: Hunt): Promise<HuntResult> {
  const worker = new Worker(new URL('./worker.ts', import.meta.url), { workerData });
  return new Promise((resolve, reject) => {
    worker.once('message', resolve);
    worker.once('error', reject);
    worker.once('exit', () =>
      reject(new Error('The worker thread that runs the simulator exited without a result')),
    );
  });
}

/**
 * Calls `run` for each item, one per core at a time, and returns the results in the order of the
 * items.
 */
async function huntEach<T, U>(items: readonly T[], run: (item: T) => Promise<U>): Promise<U[]> {
  const results: U[] = [];
  await inParallel(items, availableParallelism(), async (item, index) => {
    results[index] = await run(item);
  });
  return results;
}

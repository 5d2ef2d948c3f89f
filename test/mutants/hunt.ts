/**
 * Hunts: the simulator against mutants, each in a fresh thread, as many at a time as there are
 * cores. A thread loads modules once, so one that was used for a mutant is of no use for another.
 */
import { availableParallelism } from 'node:os';
import { Worker } from 'node:worker_threads';
import { inParallel } from '../../lib/core/base/parallel.ts';
import type { Plan } from '../../lib/sim/plan/plan.ts';
import type { Change } from './loader.ts';
import type { Mutant } from './mutant.ts';

/** One run of the simulator. */
interface HuntRun {
  readonly seed: number;
  readonly plan: Partial<Plan>;
  readonly isTwice: boolean;
}

/** The task of a thread: runs until there is a violation, or a script of `test/scenario/`. */
export interface Hunt {
  readonly changes: readonly Change[];
  readonly runs: readonly HuntRun[];
  readonly scenario: string | null;
  readonly powerCuts: Mutant['powerCuts'] | null;
}

/** The first violation of a hunt. */
export interface Found {
  /** `null` if a script or cut power found it. */
  readonly seed: number | null;
  readonly checker: string;
  readonly message: string;
  /** The step of the run, or the line of the script. */
  readonly step: number;
}

export interface HuntResult {
  /** Seeds that were run, including the one that found the bug. */
  readonly seedCount: number;
  readonly found: Found | null;
  readonly wallMs: number;
}

export interface Outcome extends HuntResult {
  readonly mutant: Mutant;
  /** The mutant was found, and by an invariant that it lists. */
  readonly isCaught: boolean;
}

/** Many short runs find more than a few long ones in the same time. */
const short: Partial<Plan> = { rounds: 1, durationMs: 2_000, operationsPerSecond: 300 };

/** `I4` for a finding of `I4 convergence`. */
function invariantOf({ checker }: Found): string {
  return checker.split(' ')[0]!;
}

/**
 * Hunts all mutants.
 *
 * @returns the outcomes in the order of `mutants`; `onOutcome` is called with each as it comes.
 */
export async function huntMutants(
  mutants: readonly Mutant[],
  onOutcome: (outcome: Outcome) => void = () => {},
): Promise<Outcome[]> {
  return huntEach(mutants, async (mutant) => {
    const { changes, seedCountMax, scenario = null, powerCuts = null } = mutant;
    const runs = Array.from({ length: seedCountMax }, (_, index) => runOf(mutant, index + 1));
    const result = await hunt({ changes, runs, scenario, powerCuts });
    const isCaught = result.found !== null && mutant.checkers.includes(invariantOf(result.found));
    const outcome = { ...result, mutant, isCaught };
    onOutcome(outcome);
    return outcome;
  });
}

/**
 * Runs the unchanged code with the seeds that found mutants. A violation there is a real bug, and
 * may be why a mutant was "found".
 *
 * @returns at most one violation for each core
 */
export async function huntSound(outcomes: readonly Outcome[]): Promise<Found[]> {
  const runs = outcomes.flatMap(({ mutant, found }) =>
    found === null || found.seed === null ? [] : [runOf(mutant, found.seed)],
  );
  const shares = Array.from({ length: availableParallelism() }, (_, core) =>
    runs.filter((_run, index) => index % availableParallelism() === core),
  );
  const results = await huntEach(shares, (share) =>
    hunt({ changes: [], runs: share, scenario: null, powerCuts: null }),
  );
  return results.flatMap(({ found }) => found ?? []);
}

function runOf({ plan, isRunTwice = false }: Mutant, seed: number): HuntRun {
  return { seed, plan: { ...short, ...plan }, isTwice: isRunTwice };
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

/** Runs a hunt for each item. @returns the results, in the order of the items */
async function huntEach<T, U>(items: readonly T[], run: (item: T) => Promise<U>): Promise<U[]> {
  const results: U[] = [];
  await inParallel(items, availableParallelism(), async (item, index) => {
    results[index] = await run(item);
  });
  return results;
}

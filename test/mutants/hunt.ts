/**
 * Runs the simulator against mutants. One such search for a violation is called a hunt. Each hunt
 * needs a new thread or process, because those cache the mutated modules that they have loaded.
 */
import { Worker } from 'node:worker_threads';
import type { Change } from '../../bench/harness/source-changes.ts';
import { inParallel } from '../../lib/core/base/parallel.ts';
import type { Plan } from '../../lib/simulator/model-host/plan/plan.ts';
import { invariantOf, type Mutant, type NamedTest } from './mutant.ts';
import { runTest } from './run-test.ts';

/**
 * The number of seeds within which every mutant must be detected. Any change to the protocol gives
 * each seed a new schedule, so no particular seed can be relied on. If half of all seeds detect a
 * mutant, it survives this many once in a million changes.
 */
export const SEED_COUNT = 20;
/** A bug in the real host usually needs a process to fail at a certain moment, so it gets more seeds. */
const HOST_SEED_FACTOR = 10;

/** The seeds to run against each mutant. */
export interface Search {
  readonly firstSeed: number;
  readonly seedCount: number;
  /** If true, the search continues after the first detection, to count the seeds that detect it. */
  readonly isExhaustive: boolean;
  /** The number of concurrent hunts. */
  readonly jobs: number;
}

/** One run of the simulator. */
export interface HuntRun {
  readonly seed: number;
  readonly plan: Partial<Plan>;
  readonly isTwice: boolean;
  /** The invariants whose workloads of the bulk run replace the main run, or `null`. */
  readonly bulkInvariants: readonly string[] | null;
  readonly hostPlan: Mutant['hostPlan'];
}

/**
 * The input of a hunt: the source changes, and the seeds, scenario or test to
 * run against them.
 */
export interface Hunt {
  readonly changes: readonly Change[];
  readonly runs: readonly HuntRun[];
  /** The checkers whose findings end the search. */
  readonly checkers: readonly string[];
  readonly scenario: string | null;
  readonly powerCuts: Mutant['powerCuts'] | null;
  readonly test: NamedTest | null;
}

/** A violation that was detected in a mutant. */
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
  readonly findings: readonly Found[];
  readonly wallMs: number;
}

export interface Outcome extends HuntResult {
  readonly mutant: Mutant;
  /** The findings of the mutant's expected checkers. It has survived if there are none. */
  readonly detections: readonly Found[];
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

/**
 * Runs the simulator against each mutant, and calls `onOutcome` as each one finishes.
 * @returns the outcomes in the order of `mutants`
 */
export async function huntMutants(
  mutants: readonly Mutant[],
  { firstSeed, seedCount, isExhaustive, jobs }: Search,
  onOutcome: (outcome: Outcome) => void,
): Promise<Outcome[]> {
  return huntEach(mutants, jobs, async (mutant) => {
    const { changes, scenario = null, powerCuts = null, test = null } = mutant;
    const length = mutant.hostPlan === undefined ? seedCount : HOST_SEED_FACTOR * seedCount;
    const runs = Array.from({ length }, (_, index) => runOf(mutant, firstSeed + index));
    const checkers = isExhaustive ? [] : mutant.checkers;
    const result = await hunt({ changes, runs, checkers, scenario, powerCuts, test });
    const detections = result.findings.filter(({ checker }) =>
      mutant.checkers.includes(invariantOf(checker)),
    );
    const outcome = { ...result, mutant, detections };
    onOutcome(outcome);
    return outcome;
  });
}

/**
 * Runs the unmodified code with the seeds and tests that detected mutants. A violation there is a real
 * bug, and may be the actual reason why a mutant seemed to be detected.
 */
export async function huntSound(outcomes: readonly Outcome[], jobs: number): Promise<Found[]> {
  const runs = outcomes.flatMap(({ mutant, findings }) =>
    findings.flatMap(({ seed }) => (seed === null ? [] : [runOf(mutant, seed)])),
  );
  const shares = Array.from({ length: Math.min(jobs, runs.length) }, (_, core) =>
    runs.filter((_run, index) => index % jobs === core),
  );
  const tests = new Set(outcomes.flatMap(({ mutant }) => mutant.test ?? []));
  const unmodified: Hunt = {
    changes: [],
    runs: [],
    checkers: [],
    scenario: null,
    powerCuts: null,
    test: null,
  };
  const hunts = [
    ...shares.map((share) => ({ ...unmodified, runs: share })),
    ...[...tests].map((test) => ({ ...unmodified, test })),
  ];
  const results = await huntEach(hunts, jobs, hunt);
  return results.flatMap(({ findings }) => findings);
}

function runOf(
  { plan, checkers, isRunTwice = false, isBulk, hostPlan }: Mutant,
  seed: number,
): HuntRun {
  return {
    seed,
    plan: { ...short, ...plan },
    isTwice: isRunTwice,
    bulkInvariants: isBulk || hostPlan ? checkers : null,
    hostPlan,
  };
}

async function huntWithTest(test: NamedTest, changes: readonly Change[]): Promise<HuntResult> {
  const startedMs = performance.now();
  const message = await runTest(test, changes);
  const findings = message === null ? [] : [{ seed: null, checker: 'test', message, step: 0 }];
  return { findings, seedCount: 0, wallMs: performance.now() - startedMs };
}

function hunt(workerData: Hunt): Promise<HuntResult> {
  if (workerData.test !== null) return huntWithTest(workerData.test, workerData.changes);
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
 * Calls `run` for each item, `jobs` at a time, and returns the results in the order of the
 * items.
 */
async function huntEach<T, U>(
  items: readonly T[],
  jobs: number,
  run: (item: T) => Promise<U>,
): Promise<U[]> {
  const results: U[] = [];
  await inParallel(items, jobs, async (item, index) => {
    results[index] = await run(item);
  });
  return results;
}

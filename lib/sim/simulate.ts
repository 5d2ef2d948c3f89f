/**
 * Implements `simulate`, which runs a user's workload and check over many seeds. Each seed gets a
 * new cluster, into which faults are injected while the workload runs. The faults are then healed,
 * the replicas are repaired, and the check verifies the final state.
 *
 * Invariant: the run of a seed depends only on the options, provided that the workload and the
 * check wait only for the cluster and take random numbers only from their scope.
 */

import type { Bucket } from '../client/bucket/bucket.ts';
import type { BucketOptions } from '../client/bucket/options.ts';
import { runIsolated } from '../core/base/async-context.ts';
import {
  checkBoolean,
  checkFunction,
  checkInteger,
  checkOneOf,
  invalidOption,
} from '../core/base/check.ts';
import type { Prng } from '../core/base/prng.ts';
import { isRingletError, messageOf } from '../core/errors.ts';
import type { FaultKind } from './plan/plan.ts';
import { shrinkFailure } from './shrink-failure.ts';
import type { SimulatedCluster, SimulatedClusterOptions } from './simulated-cluster.ts';
import { SeedRun } from './simulated-run.ts';

/** One simulated user in a workload. By default, each session has its own client. */
export interface SimulatedSession {
  /** The number of this session, starting at 0. */
  readonly index: number;
  /** The seeded random number generator for this session. Use it instead of `Math.random()`. */
  readonly random: Prng;
  /** Opens a bucket as `cluster.bucket` does. Its requests go through this session's client. */
  bucket<T = Uint8Array>(name: string, options?: BucketOptions<T>): Bucket<T>;
  /** Returns a promise that resolves after this many milliseconds of virtual time. */
  sleep(durationMs: number): Promise<void>;
}

/** The second argument of a workload: the seed, a random number generator and the sessions. */
export interface SimulateScope {
  /** The seed of this run. */
  readonly seed: number;
  /** The seeded random number generator for choices that do not belong to a session. */
  readonly random: Prng;
  /** The simulated users. The `sessions` option sets how many there are. */
  readonly sessions: readonly SimulatedSession[];
}

/**
 * Options for {@link simulate}. If you omit `threads`, `scheduler` or `syncMs`, each seed picks its
 * own random value.
 */
export interface SimulateOptions<Result = void> extends Omit<SimulatedClusterOptions, 'seed'> {
  /** The number of consecutive seeds to run. */
  readonly seeds: number;
  /** The first seed to run. @default 0 */
  readonly from?: number | undefined;
  /** The number of simulated users that the workload receives in `scope.sessions`. @default 3 */
  readonly sessions?: number | undefined;
  /**
   * The kinds of faults to inject in every run. Pass `[]` for none.
   *
   * @default a random subset for each seed
   */
  readonly faults?: readonly FaultKind[] | undefined;
  /**
   * The number of faults injected per second of virtual time.
   *
   * @default 1 to 32, depending on the seed
   */
  readonly faultsPerSecond?: number | undefined;
  /**
   * Injects only these of a seed's faults, which are numbered from 1. Faults of single messages, such as loss,
   * have no numbers. {@link ShrunkFailure.options} sets this option.
   *
   * @default all faults
   */
  readonly faultNumbers?: readonly number[] | undefined;
  /**
   * What to shrink after the first failure, which runs the workload and the check up to 100 more times. `all`
   * also lowers the number of sessions, so the workload must work with any number.
   *
   * @default 'faults'
   */
  readonly shrink?: 'faults' | 'all' | 'none' | undefined;
  /**
   * Whether to also check Ringlet's own guarantees, for example that no acknowledged write is lost
   * and that no overwritten value reappears.
   *
   * @default true
   */
  readonly oracle?: boolean | undefined;
  /** Whether to stop after the first seed that fails. @default true */
  readonly stopAtFirst?: boolean | undefined;
  /**
   * The timeout for each phase of a run (the workload, the recovery after it, and the check), in
   * milliseconds of virtual time.
   *
   * @default 600000
   */
  readonly limitMs?: number | undefined;
  /**
   * Called after each seed with its failure, or with `null` if it passed. The return value is
   * awaited, so a web page can use it to render progress.
   */
  readonly onSeed?: ((seed: number, failure: SimulateFailure | null) => unknown) | undefined;
  /**
   * Runs your application's requests while faults are injected. Its return value is passed to
   * `check`.
   *
   * Requests can fail because of the faults, so catch their errors. If the workload throws, the
   * seed fails.
   */
  readonly workload: (cluster: SimulatedCluster, scope: SimulateScope) => Promise<Result> | Result;
  /**
   * Verifies the final state, and throws if it is wrong. It runs after all faults have ended and
   * the replicas have converged.
   */
  readonly check?:
    | ((cluster: SimulatedCluster, result: Result) => Promise<void> | void)
    | undefined;
}

/** Describes a seed that failed. Pass it to {@link describeFailure} to print it. */
export interface SimulateFailure {
  /** The seed that failed. To rerun only this seed, set `from` to it and `seeds` to 1. */
  readonly seed: number;
  /**
   * The phase in which the run failed.
   *
   * - `workload` or `check`: that callback threw an error or timed out.
   * - `rest`: the replicas did not converge in time.
   * - `node`: a node stopped without an injected fault, which is a bug in Ringlet.
   * - `oracle`: one of Ringlet's guarantees was violated, which is a bug in Ringlet.
   */
  readonly phase: 'workload' | 'rest' | 'check' | 'node' | 'oracle';
  /** The simulation step at which the run failed. */
  readonly step: number;
  /** The virtual time at which the run failed, in milliseconds since its start. */
  readonly timeMs: number;
  /** The error that was thrown, or an error that describes the violated guarantee. */
  readonly error: unknown;
  /**
   * The timeline of reads and writes of the affected key, one event per line. It is empty unless
   * `phase` is `oracle`.
   */
  readonly story: readonly string[];
  /** A hash of everything that happened in the run. Identical runs have the same fingerprint. */
  readonly fingerprint: string;
  /**
   * True if a second run of the seed had the same fingerprint. False means that the workload or the
   * check is not deterministic: it depends on something other than the seed.
   */
  readonly isReproducible: boolean;
  /** The smallest run that fails in the same way. Only the first failure has it, and only if it is reproducible. */
  readonly shrunk?: ShrunkFailure;
}

/** A failure with the fewest faults and sessions. */
export interface ShrunkFailure {
  /** The options that repeat it, together with your own. */
  readonly options: {
    readonly from: number;
    readonly seeds: 1;
    readonly sessions: number;
    readonly faults: readonly FaultKind[];
    readonly faultNumbers: readonly number[];
  };
  /** The lines of its story: the faults in order, the requests that failed, and the problem. */
  readonly story: readonly string[];
}

/** The result of {@link simulate}: the failures, and totals over all seeds. */
export interface SimulateReport {
  /** The number of seeds that were run. */
  readonly seeds: number;
  /** The seeds that failed, in ascending order. With `stopAtFirst`, there is at most one. */
  readonly failures: readonly SimulateFailure[];
  /**
   * The total number of simulation steps. In one step, a thread processes a batch of messages and
   * timers, or the network delivers one message.
   */
  readonly steps: number;
  /** The total number of messages that the simulated network let through. */
  readonly messages: number;
  /** The total virtual time of all runs, in milliseconds. */
  readonly simulatedMs: number;
  /** The number of injected faults of each kind, over all runs. */
  readonly faults: Readonly<Partial<Record<FaultKind, number>>>;
}

/**
 * The number of stack trace lines to print, which is enough to locate an error in the workload or
 * check.
 */
const STACK_LINE_COUNT = 4;

const SEED_COUNT_MAX = 1_000_000_000;

/**
 * Tests a workload under fault injection. For each seed, it runs the workload on a new simulated
 * cluster while faults are injected, then heals the cluster and runs your check.
 *
 * A run is reproducible if the workload and the check wait only for the cluster and `sleep`, and
 * take random numbers only from the scope that they are given.
 *
 * @returns a report. An error from the workload or the check is reported as a failure, and does not
 * make `simulate` reject.
 * @throws {RingletError} if an option is invalid
 * @example
 * const { failures } = await simulate({
 *   seeds: 100,
 *   workload: async (cluster, { sessions }) => {
 *     const counts = sessions.map(async (session) => {
 *       const bucket = session.bucket('b', { codec: json<number>() });
 *       await session.sleep(session.random.int(100));
 *       return bucket.put('k', session.index).then(() => 1, () => 0);
 *     });
 *     return (await Promise.all(counts)).reduce<number>((sum, count) => sum + count, 0);
 *   },
 *   check: async (cluster, acknowledged) => {
 *     const { siblings } = await cluster.bucket('b', { codec: json<number>() }).get('k');
 *     if (siblings.length < acknowledged) throw new Error('a write is lost');
 *   },
 * });
 */
export async function simulate<Result = void>(
  options: SimulateOptions<Result>,
): Promise<SimulateReport> {
  const {
    seeds,
    from = 0,
    stopAtFirst = true,
    shrink = 'faults',
    faultNumbers = [],
    onSeed,
  } = options ?? {};
  checkInteger('seeds', seeds, 1, SEED_COUNT_MAX);
  checkFunction('workload', options.workload);
  for (const name of ['check', 'onSeed', 'trace'] as const) {
    if (options[name] !== undefined) checkFunction(name, options[name]);
  }
  checkInteger('from', from, 0, Number.MAX_SAFE_INTEGER - seeds);
  checkBoolean('stopAtFirst', stopAtFirst);
  checkOneOf('shrink', shrink, ['faults', 'all', 'none']);
  if (!Array.isArray(faultNumbers) || !faultNumbers.every(Number.isInteger))
    throw invalidOption('faultNumbers', faultNumbers, 'an array of integers');
  const failures: SimulateFailure[] = [];
  const faults: Partial<Record<FaultKind, number>> = {};
  const report = { seeds: 0, failures, steps: 0, messages: 0, simulatedMs: 0, faults };
  for (let seed = from; seed < from + seeds; seed++) {
    const run = new SeedRun<Result>(options, seed);
    const found = await run.execute();
    const failure =
      found === null
        ? null
        : await confirm(options, found, shrink !== 'none' && failures.length === 0);
    const { cluster, faultCounts } = run;
    report.seeds++;
    report.steps += cluster.step;
    report.messages += cluster.world.messageCount;
    report.simulatedMs += cluster.nowMs;
    for (const [kind, count] of faultCounts) faults[kind] = (faults[kind] ?? 0) + count;
    if (failure !== null) failures.push(failure);
    await runIsolated(() => onSeed?.(seed, failure));
    if (failure !== null && stopAtFirst) break;
  }
  return report;
}

/**
 * Reruns a failed seed without the trace and the observer, to determine whether the failure is
 * reproducible, and to shrink it.
 */
async function confirm<Result>(
  options: SimulateOptions<Result>,
  failure: SimulateFailure,
  shrinks: boolean,
): Promise<SimulateFailure> {
  const { trace: _trace, observer: _observer, ...unseen } = options;
  const run = new SeedRun<Result>(unseen, failure.seed);
  const isReproducible = (await run.execute())?.fingerprint === failure.fingerprint;
  if (!isReproducible || !shrinks) return { ...failure, isReproducible };
  return { ...failure, shrunk: await shrinkFailure(unseen, run, failure) };
}

/**
 * Formats a failure from {@link simulate} as a few lines of text, including the call that
 * reproduces it.
 *
 * @example for (const failure of report.failures) console.log(describeFailure(failure));
 */
export function describeFailure(failure: SimulateFailure): string {
  const { seed, phase, step, timeMs, error, story, fingerprint, isReproducible, shrunk } = failure;
  const lines = [
    `FAIL  ${phase}  seed=${seed}  step=${step}  time=${timeMs.toFixed(3)} ms`,
    ...linesOf(error).map((line) => `      ${line}`),
    ...story.map((line) => `      ${line}`),
    `      fingerprint=${fingerprint}`,
    `      reproduce: simulate({ ...options, from: ${seed}, seeds: 1, trace: console.log })`,
  ];
  if (shrunk !== undefined) {
    const call = `simulate({ ...options, ...${JSON.stringify(shrunk.options)} })`;
    lines.push(...[`shrunk: ${call}`, ...shrunk.story].map((line) => `      ${line}`));
  }
  if (!isReproducible)
    lines.push(
      '      Not reproducible: a second run of this seed differed. Make the workload and the check depend only on the seed.',
    );
  return lines.join('\n');
}

/**
 * Returns the message of an error, with the top of its stack trace unless it is a `RingletError`.
 */
function linesOf(error: unknown): string[] {
  if (!(error instanceof Error) || isRingletError(error)) return [messageOf(error)];
  return (error.stack ?? messageOf(error)).split('\n').slice(0, STACK_LINE_COUNT);
}

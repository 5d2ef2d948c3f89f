/**
 * Implements `simulate`, which runs a user's workload and check over many seeds. Each seed gets a
 * new cluster, into which faults are injected while the workload runs. The faults are then healed,
 * the replicas are repaired, and the check verifies the final state.
 *
 * Invariant: the run of a seed depends only on the options, provided that the workload and the
 * check wait only for the cluster and take random numbers only from their scope.
 */

import { runIsolated } from '../../core/base/async-context.ts';
import {
  checkBoolean,
  checkFunction,
  checkInteger,
  checkOneOf,
  invalidOption,
} from '../../core/base/check.ts';
import { isRingletError, messageOf } from '../../core/errors.ts';
import type { FaultKind } from './plan/plan.ts';
import { shrinkFailure } from './shrink-failure.ts';
import type { SimulateFailure, SimulateOptions } from './simulate-options.ts';
import { SeedRun } from './simulated-run.ts';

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
 * If a second run of a failed seed differs, the failure has `isReproducible: false`. A job worker
 * stores the name of the real process, so its run can differ in another process.
 *
 * The simulator does not check a bucket key for lost writes or stale reads once your workload
 * writes it with a TTL, with a lower W than the cluster's, or with a context that is not among the
 * last 10,000 that the run returned for it. The same applies if requests use different values of N
 * for the key.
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

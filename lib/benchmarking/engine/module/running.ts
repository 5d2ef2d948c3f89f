/**
 * Runs a workload module on one cluster.
 *
 * Invariant: if `setup` has succeeded, `teardown` runs once, and its error never hides an earlier one.
 */
import { setMaxListeners } from 'node:events';
import { setImmediate } from 'node:timers/promises';
import { Prng } from '../../../core/base/prng.ts';
import { untilAborted } from '../../../core/base/until-aborted.ts';
import { asSentence, quote } from '../../../core/errors.ts';
import type { Cluster } from '../../../index.ts';
import { untilInterrupted } from '../../../terminal/with-cluster.ts';
import type { WorkloadContext } from '../../define-workload.ts';
import type { Task } from '../run/task.ts';
import { CallSampler, Calls, instrumentApi } from './calls.ts';
import { complete, IdleDetector, ringletErrorIn } from './completion.ts';
import type { Definition } from './definition.ts';
import type { Step, Supervisor } from './supervisor.ts';

/** How long an interrupted command waits for `teardown`. */
const TEARDOWN_GRACE_MS = 1000;

export interface StartOptions {
  readonly seed: number;
  readonly records: number;
  /** True with `--no-load`. */
  readonly isLoaded: boolean;
  /** True if each operation runs once after `setup`, so that a broken one fails before the measurement. */
  readonly hasTrials: boolean;
  readonly signal: AbortSignal;
}

export interface RunningWorkload {
  /**
   * Draws an operation. Its `run` rejects with a `RingletError`, which counts as a failed operation,
   * or with an `InputError`, which must end the benchmark.
   */
  next(): Task;
  /** Returns one execution of the named operation, which draws from `random`. */
  taskOf(name: string, random: Prng): Task;
  /** Returns the names of the operations that have never waited for a request. */
  idleOperations(): string[];
  /** The module's check after the run, if it has one. It resolves to the problem, or to `null`. */
  readonly verify: (() => Promise<string | null>) | null;
  /** Runs `teardown`. Call it before the cluster closes. */
  close(): Promise<void>;
}

/** Runs `setup`, and then the trials of the operations. */
export async function startWorkload(
  { hooks, operations }: Definition,
  supervisor: Supervisor,
  cluster: Cluster,
  { seed, records, isLoaded, hasTrials, signal }: StartOptions,
): Promise<RunningWorkload> {
  const call: Supervisor['call'] = (step, work, expectedOf) => {
    signal.throwIfAborted();
    supervisor.throwIfFailed();
    return untilAborted(supervisor.call(step, work, expectedOf), signal);
  };
  supervisor.followSimulation();
  instrumentApi(cluster);
  const random = new Prng(seed);
  const mix = random.split('mix');
  const stop = new AbortController();
  setMaxListeners(0, stop.signal);
  const base = { cluster, records, isLoaded, signal: stop.signal, random: random.split('setup') };
  const state = await call(hookStep('setup'), () => hooks.setup?.(base)).catch((error: unknown) => {
    stop.abort();
    throw error;
  });
  const context: WorkloadContext<unknown> = { ...base, state, random };

  let weightSum = 0;
  const choices = operations.map(({ name, weight, run }) => {
    const step: Step = { label: `operation ${quote(name)}`, limit: 'operationTimeoutMs' };
    const detector = new IdleDetector();
    const sampler = new CallSampler();
    const work = () => detector.observe(complete(run(context)));
    weightSum += weight;
    return {
      kind: name,
      detector,
      upperBound: weightSum,
      // A RingletError may be transient, so it is fatal only if the second attempt fails too.
      trial: () => call(step, work, ringletErrorIn).catch(() => call(step, work)),
      next(own = context): Task {
        const [calls, isCounted] = [new Calls(), sampler.isNextCounted()];
        calls.name = name;
        const start = () => complete(run(own), calls);
        const counted = () => detector.observe(isCounted ? calls.record(start) : start());
        return {
          kind: name,
          work: isCounted ? calls : undefined,
          async run(): Promise<undefined> {
            supervisor.throwIfFailed();
            await supervisor.call(step, counted, ringletErrorIn);
            sampler.observe(calls);
            if (calls.failure !== undefined) throw calls.failure;
          },
        };
      },
    };
  });

  async function check(): Promise<string | null> {
    try {
      const result = await hooks.verify?.(context);
      if (result === false) return 'verify() returned false.';
      if (typeof result !== 'string' || result === '') return null;
      return asSentence(`verify() failed${supervisor.source.describe(result)}`);
    } catch (error) {
      return asSentence(`verify() failed${supervisor.source.describe(error)}`);
    }
  }

  async function close(): Promise<void> {
    if (stop.signal.aborted) return;
    stop.abort();
    const { isFailureReported } = supervisor;
    const teardown = supervisor.call(hookStep('teardown'), () => hooks.teardown?.(context));
    // The supervisor records an error of the teardown as its failure.
    await untilInterrupted(teardown, signal, TEARDOWN_GRACE_MS).catch(() => {});
    if (!isFailureReported && !signal.aborted) supervisor.throwIfFailed();
  }

  try {
    for (const { detector, trial } of hasTrials ? choices : [])
      await detector.observeAlone(cluster, trial);
    // Node.js reports unhandled rejections before the next turn of the event loop.
    await setImmediate();
    supervisor.throwIfFailed();
  } catch (error) {
    await close();
    throw error;
  }
  return {
    next() {
      const draw = mix.float();
      return (choices.find(({ upperBound }) => draw < upperBound) ?? choices.at(-1)!).next();
    },
    taskOf: (name, own) =>
      choices.find(({ kind }) => kind === name)!.next({ ...context, random: own }),
    idleOperations: () => choices.filter(({ detector }) => detector.isIdle).map(({ kind }) => kind),
    verify: hooks.verify === undefined ? null : async () => call(hookStep('verify'), check),
    close,
  };
}

function hookStep(name: keyof Definition['hooks']): Step {
  return { label: `${name}()`, limit: 'hookTimeoutMs' };
}

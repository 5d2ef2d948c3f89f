/**
 * Runs a workload module on one cluster.
 *
 * Invariant: if `setup` has succeeded, `teardown` runs once, and its error never hides an earlier one.
 */
import { setMaxListeners } from 'node:events';
import { setImmediate } from 'node:timers/promises';
import { Prng } from '../../core/base/prng.ts';
import { untilAborted } from '../../core/base/until-aborted.ts';
import { asSentence, quote } from '../../core/errors.ts';
import type { Cluster } from '../../index.ts';
import { untilInterrupted } from '../../terminal/with-cluster.ts';
import type { StartContext, WorkloadContext } from '../define-workload.ts';
import { simulation } from './current-simulation.ts';
import { hostedClusters } from './hosted-clusters.ts';
import { type InstancesOptions, instancesOnThreads } from './instances/instances.ts';
import { CallSampler, Calls, instrumentApi, startedCallCount, withCalls } from './module/calls.ts';
import { complete, IdleDetector, ringletErrorIn } from './module/completion.ts';
import type { Definition } from './module/definition.ts';
import { checkRecovery, isOutage } from './module/recovery.ts';
import type { Step, Supervisor } from './module/supervisor.ts';
import type { Task } from './task.ts';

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
  readonly supervisor: Supervisor;
  /**
   * Draws an operation. Its `run` rejects with a `RingletError`, which counts as a failed operation,
   * or with an `InputError`, which must end the benchmark.
   */
  next(): Task;
  /** Returns one execution of the named operation, which draws from `random`. */
  taskOf(name: string, random: Prng): Task;
  /** Returns the names of the operations that have never waited for a request. */
  idleOperations(): string[];
  /** Returns the number of calls of the API since `setup`. */
  callCount(): number;
  /**
   * Runs the module's check, if it has one, once all instances are up. A simulation first checks that the
   * application has recovered. It resolves to the problem, or to `null`.
   */
  verify(): Promise<string | null>;
  /** Runs `teardown`. Call it before the cluster closes. */
  close(): Promise<void>;
}

/** Runs `setup`, starts the instances, and then runs the trials of the operations. */
export async function startWorkload(
  { hooks, operations, instances: names }: Definition,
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
  simulation?.io?.services.useCluster(cluster);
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
  const setupCallCount = startedCallCount;
  let startCount = 0;
  const options: InstancesOptions = {
    names,
    supervisor,
    start(name, resources) {
      const load = supervisor.source.createLoader() as StartContext<unknown>['load'];
      const own = new Prng(seed).split(`start ${startCount++}`);
      return hooks.start!({ ...context, ...resources, random: own, name, load });
    },
  };
  const instances =
    names.length === 0
      ? null
      : (hostedClusters.get(cluster)?.createInstances(options) ??
        instancesOnThreads(options, { cluster, signal: stop.signal }));
  if (instances !== null) Object.assign(context, { state: instances.share(state, cluster) });
  /** Runs `work` with the context of the next instance, if the module has any. */
  const dispatch = (
    own: typeof context,
    work: (own: typeof context) => Promise<void>,
    instance?: string,
  ) => instances?.run((started) => work({ ...own, ...started }), instance) ?? work(own);

  /** The names of the operations that an outage has failed. */
  const interrupted = new Set<string>();
  let weightSum = 0;
  const choices = operations.map(({ name, weight, run }) => {
    const step: Step = { label: `operation ${quote(name)}`, limit: 'operationTimeoutMs' };
    const detector = new IdleDetector();
    const sampler = new CallSampler();
    const work = () => detector.observe(dispatch(context, (own) => completeAlone(() => run(own))));
    weightSum += weight;
    return {
      kind: name,
      detector,
      upperBound: weightSum,
      // A RingletError may be transient, so it is fatal only if the second attempt fails too.
      trial: () => call(step, work, ringletErrorIn).catch(() => call(step, work)),
      next(own = context, instance?: string): Task {
        const [calls, isCounted] = [new Calls(), sampler.isNextCounted()];
        calls.name = name;
        const start = (given: typeof context): Promise<void> =>
          isCounted ? calls.record(() => complete(run(given), calls)) : complete(run(given), calls);
        const counted = () => detector.observe(dispatch(own, start, instance));
        // The error page of a server is not the JSON that an operation expects.
        const expectedOf = (error: unknown) =>
          ringletErrorIn(error) ?? (error instanceof SyntaxError ? (calls.failure ?? null) : null);
        return {
          kind: name,
          work: isCounted ? calls : undefined,
          async run(): Promise<undefined> {
            supervisor.throwIfFailed();
            try {
              await supervisor.call(step, counted, expectedOf);
              sampler.observe(calls);
              if (calls.failure !== undefined) throw calls.failure;
            } catch (error) {
              if (simulation !== null && isOutage(error)) interrupted.add(name);
              throw error;
            }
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
    await instances?.abort();
    const { isFailureReported } = supervisor;
    const teardown = supervisor.call(hookStep('teardown'), () => hooks.teardown?.(context));
    // The supervisor records an error of the teardown as its failure.
    await untilInterrupted(teardown, signal, TEARDOWN_GRACE_MS).catch(() => {});
    if (!isFailureReported && !signal.aborted) supervisor.throwIfFailed();
  }

  try {
    if (instances !== null) await untilAborted(instances.start(), signal);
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
    callCount: () => startedCallCount - setupCallCount,
    supervisor,
    async verify() {
      if (instances !== null) await untilAborted(instances.ready(), signal);
      const stuck = await checkRecovery([...interrupted], names, (name, instance) =>
        choices
          .find(({ kind }) => kind === name)!
          .next(context, instance)
          .run(),
      );
      return stuck ?? (hooks.verify === undefined ? null : call(hookStep('verify'), check));
    },
    close,
  };
}

/** Completes an operation before the measurement. An error response of its own server is thrown, as it is later. */
async function completeAlone(run: () => unknown): Promise<void> {
  if (!simulation?.io?.network.hasServers) return complete(run());
  const calls = new Calls();
  await withCalls(calls, () => complete(run()));
  if (calls.failure !== undefined) throw calls.failure;
}

function hookStep(name: keyof Definition['hooks']): Step {
  return { label: `${name}()`, limit: 'hookTimeoutMs' };
}

/** The instances of a workload module with `start`. This file runs them on threads, where they cannot have faults. */
import { AsyncLocalStorage } from 'node:async_hooks';
import type { Cluster } from '../../../index.ts';
import type { Supervisor } from '../module/supervisor.ts';
import { redirectOpening } from './cluster-opening.ts';

/** Each start of an instance gets its own set of these resources. */
export interface InstanceResources {
  readonly cluster: Cluster;
  readonly signal: AbortSignal;
}

export interface StartedInstance extends InstanceResources {
  /** The value that `start` has returned. */
  readonly instance: unknown;
}

export interface InstancesOptions {
  readonly names: readonly string[];
  /** Calls the module's `start`. */
  start(name: string, resources: InstanceResources): unknown;
  readonly supervisor: Supervisor;
}

export interface Instances {
  /** Returns the state that the instances receive. */
  share(state: unknown, cluster: Cluster): unknown;
  /** Starts the instances one after another. */
  start(): Promise<void>;
  /** Runs an operation in the next instance that is up. In a simulation, `name` can choose the instance. */
  run(work: (own: StartedInstance) => Promise<void>, name?: string): Promise<void>;
  /** Resolves when all instances that are starting have started. */
  ready(): Promise<void>;
  /** Aborts the signals of the instances. */
  abort(): Promise<void>;
}

export const START_STEP = { label: 'start()', limit: 'hookTimeoutMs' } as const;

const current = new AsyncLocalStorage<Cluster>();

const openInInstance = () => {
  const cluster = current.getStore();
  return cluster && Promise.resolve(cluster);
};

/** All instances share the benchmark's cluster, which they cannot close. */
export function instancesOnThreads(
  { names, start, supervisor }: InstancesOptions,
  resources: InstanceResources,
): Instances {
  const close = { value: async (): Promise<void> => {} };
  const cluster: Cluster = Object.create(resources.cluster, {
    close,
    [Symbol.asyncDispose]: close,
  });
  const own = { ...resources, cluster };
  const started: StartedInstance[] = [];
  let count = 0;
  redirectOpening(openInInstance);
  return {
    share: (state) => state,
    async start() {
      for (const name of names) {
        const work = () => current.run(cluster, start, name, own);
        started.push({ ...own, instance: await supervisor.call(START_STEP, work) });
      }
    },
    run: (work) => current.run(cluster, work, started[count++ % started.length]!),
    ready: async () => {},
    abort: async () => {},
  };
}

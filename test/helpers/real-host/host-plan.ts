/** Draws the cluster, the processes and the faults with which a seed runs a workload on the real host. */
import type { Prng } from '../../../lib/core/base/prng.ts';
import type { ClusterOptions } from '../../../lib/index.ts';
import { drawRunningCountMax } from '../../simulator/bulk/client-limits.ts';

export const FAULT_KINDS = [
  ...['kill node', 'freeze node', 'slow disk', 'partition', 'lossy links', 'kill thread'],
  ...['wipe node', 'change ring', 'kill client', 'close client', 'pause process', 'kill host'],
  ...['close host', 'hand over', 'lose power'],
] as const;

export type FaultKind = (typeof FAULT_KINDS)[number];

export interface HostPlan {
  readonly cluster: ClusterOptions & { readonly requestTimeoutMs: number };
  /** The number of processes that have the directory open, including the host. */
  readonly processCount: number;
  /** True if each process that becomes the host also starts a thread with a client. */
  readonly hasThreadClient: boolean;
  /** The longest duration of a message or an fsync. */
  readonly maxMs: Readonly<Record<'port' | 'socket' | 'fsync', number>>;
  readonly faults: readonly FaultKind[];
  /** The mean time between two faults. */
  readonly faultIntervalMs: number;
  /** The size of the sequencer's caches. */
  readonly cacheBytes: number;
  /** True if the sequencer uses its caches even during the faults that normally rule them out. */
  readonly ignoresFaults: boolean;
  /** True if all delays are constant, and clients have their default page sizes and windows. */
  readonly isCalm: boolean;
}

export function drawHostPlan(random: Prng, seed: number, timeoutFactor: number): HostPlan {
  const share = random.pick([0.2, 0.4, 0.8]);
  const cacheBytes = random.pick([0, 4096, 2 ** 25, 2 ** 25, 2 ** 25]);
  return {
    cluster: {
      seed,
      nodes: random.pick([3, 3, 4, 5]),
      threads: random.pick([0, 1, 2, 3]),
      partitions: random.pick([8, 16]),
      requestTimeoutMs: timeoutFactor * random.pick([300, 1000]),
      readCache: cacheBytes > 0,
      limits: { clientRunningCountMax: drawRunningCountMax(random) },
    },
    processCount: random.pick([2, 3, 3]),
    hasThreadClient: random.chance(0.4),
    maxMs: {
      port: random.pick([0.05, 0.5, 2]),
      socket: random.pick([0.1, 1, 5]),
      fsync: random.pick([0.5, 2, 5]),
    },
    faults: FAULT_KINDS.filter(() => random.chance(share)),
    faultIntervalMs: random.pick([200, 400, 1000]),
    cacheBytes,
    ignoresFaults: random.chance(0.5),
    isCalm: false,
  };
}

/** Returns a plan with two processes and no random faults. */
export function calmPlanOf(options: ClusterOptions, syncMs: number): HostPlan {
  return {
    cluster: { requestTimeoutMs: 5000, ...options } as HostPlan['cluster'],
    processCount: 2,
    hasThreadClient: false,
    maxMs: { port: 0.05, socket: 0.1, fsync: syncMs },
    cacheBytes: options.readCache === false ? 0 : 2 ** 25,
    ...{ faults: [], faultIntervalMs: 0, ignoresFaults: false, isCalm: true },
  };
}

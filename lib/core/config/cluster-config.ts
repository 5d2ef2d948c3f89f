/**
 * The resolved configuration of a cluster. The rest of the code reads this configuration, never the
 * options that the application passed.
 */

import type { Steward } from '../ring/steward.ts';
import type { Background } from './background.ts';
import type { Durability } from './durability.ts';
import type { Limits } from './limits.ts';
import type { MemoryPlan } from './memory-plan.ts';
import type { NodeConfig } from './node-options.ts';
import type { Replication } from './replication.ts';

/**
 * The resolved configuration of a cluster: its {@link ClusterOptions}, validated and with all
 * defaults applied, as frozen plain data. `nodes` is an array of {@link NodeConfig}, whose racks
 * replace `zones`. `dataDir` is `null` for a temporary directory, `location` is `null` if there is
 * none, `hedgeAfterMs` is -1 for `'auto'`, and `onMigrationProgress` is omitted.
 */
export interface ClusterConfig {
  /** The path of the data directory, or `null` if the cluster uses a temporary one. */
  readonly dataDir: string | null;
  /** The cluster's nodes. There is at least one, and their IDs are unique. */
  readonly nodes: readonly NodeConfig[];
  /** The largest simulated one-way latency between nodes in different zones, in milliseconds. */
  readonly zoneLatencyMs: number;
  /** The latencies of individual zones and pairs, if the option `zoneLatencyMs` is an object. */
  readonly zoneLatencies?: Readonly<Record<string, number>> | undefined;
  /** The zone or node at which this client is located, or `null` if it has no location. */
  readonly location: string | null;
  /** The number of worker threads, or 0 if the nodes run on the application's thread. */
  readonly threads: number;
  /** The number of ring partitions. */
  readonly partitions: number;
  /**
   * The replication factor, and the quorums of buckets that do not set their own. A default R or W
   * that follows the ring is shown with its size for {@link nodes}.
   */
  readonly replication: Replication;
  /** For internal use. If R or W follows the ring, this is `replication` with their rules. */
  readonly quorums?: Replication;
  /** The durability level, which determines what a crash can lose. */
  readonly durability: Durability;
  /** The default request timeout in milliseconds. */
  readonly requestTimeoutMs: number;
  /** The timeout in milliseconds for a worker thread that starts, stops or reconfigures nodes. */
  readonly controlTimeoutMs: number;
  /** The time in milliseconds to wait for a data directory that is open elsewhere. */
  readonly lockTimeoutMs: number;
  /** The time limit in milliseconds for warming up a large cluster when it opens. */
  readonly warmUpMs: number;
  /** Whether closing the cluster flushes the write buffers by default. */
  readonly flushOnClose: boolean;
  /** Whether `replication.n` may differ from the N with which the data directory was created. */
  readonly allowReplicationChange: boolean;
  /** Whether a new cluster is created if the data directory does not contain one. */
  readonly create: boolean;
  /** Whether multiple processes can open the data directory at the same time. */
  readonly shared: boolean;
  /** Whether this process may run the nodes of a shared data directory. */
  readonly host: boolean;
  /** The random seed for key placement, coordinator selection and injected network faults. */
  readonly seed: number;
  /** Whether nodes are restarted automatically after their worker thread crashes. */
  readonly restartNodes: boolean;
  /** Whether reads may be served from caches, without a message to a node. */
  readonly readCache: boolean;
  /** The fraction of reads that query all replicas for read repair. */
  readonly readRepairSample: number;
  /**
   * The delay in milliseconds before a slow read is sent to another replica, or -1 for `'auto'`.
   */
  readonly hedgeAfterMs: number;
  /**
   * Which node announces membership changes to all other nodes: the first node that is up (`auto`),
   * always the first node (`pinned`), or none (`off`), which leaves it to gossip.
   */
  readonly steward: Steward;
  /** The timing of background tasks. */
  readonly background: Background;
  /** The limits on sizes, memory use and queue lengths. */
  readonly limits: Limits;
  /** The division of `limits.memoryBytesMax` among buffers, caches, queues and heaps. */
  readonly memory: MemoryPlan;
}

/** The most worker threads that a cluster can have. */
export const THREAD_COUNT_MAX = 64;

/**
 * Returns the number of threads that run nodes. With `threads: 0`, the application's thread counts
 * as one.
 */
export function threadCountOf({ threads }: Pick<ClusterConfig, 'threads'>): number {
  return Math.max(1, threads);
}

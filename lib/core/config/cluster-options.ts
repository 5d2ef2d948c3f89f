/**
 * The public options of `Cluster.open()`. `resolve-config.ts` validates them and applies the
 * defaults. The configuration page shows the description of each option, and the API reference its
 * remarks.
 */

import type { Steward } from '../ring/steward.ts';
import type { Background } from './background.ts';
import type { Durability } from './durability.ts';
import type { Limits } from './limits.ts';
import type { NodeOptions } from './node-options.ts';
import type { Given } from './option-group.ts';
import type { Replication } from './replication.ts';

export type { Steward } from '../ring/steward.ts';

/** The progress of migrating one node's store from the format of an earlier release. */
export interface MigrationProgress {
  /** The node's id. */
  readonly node: string;
  /** The number of bytes migrated so far. It equals `totalBytes` when the store is complete. */
  readonly migratedBytes: number;
  /** The size of the node's data in the old format, in bytes. */
  readonly totalBytes: number;
  /** True if the store is being rebuilt because it is corrupt. It is absent during an upgrade. */
  readonly isSalvage?: boolean;
}

/** The options of `Cluster.open()`. All of them are optional, and an unknown option is an error. */
export interface ClusterOptions {
  /**
   * The path of the data directory, which is created if it does not exist.
   *
   * @remarks It holds the files of all nodes that have no `folder`. If every node has a `folder`, it
   * defaults to that of the first node.
   *
   * @default a temporary directory that is deleted on close
   */
  readonly dataDir?: string | undefined;
  /** For internal use. It has no effect, because suspicious calls always fail. */
  readonly strictMode?: boolean | undefined;
  /**
   * The number of nodes, from 1 to 1024, or an array of node options such as
   * `[{ id: 'x' }, { id: 'y', weight: 2 }]`. An existing data directory keeps its nodes until you
   * [add or remove some](operating.md#add-and-remove-nodes).
   *
   * @default 5
   */
  readonly nodes?: number | readonly NodeOptions[] | undefined;
  /**
   * The [zones](local-clusters.md#zones) to spread the nodes across, at most one per node: a number, or
   * an array of names such as `['us', 'eu']`. An existing data directory keeps its zones.
   *
   * @default no zones
   */
  readonly zones?: number | readonly string[] | undefined;
  /**
   * The simulated one-way [latency between zones](local-clusters.md#set-the-latency), from 0 to 250
   * milliseconds, as a number or as an object such as `{ 'us:eu': 40, ap: 100, '*': 5 }`. It requires at
   * least two `zones`.
   *
   * @default 0
   */
  readonly zoneLatencyMs?: number | Readonly<Record<string, number>> | undefined;
  /**
   * The zone or node at which this client is [located](local-clusters.md#give-a-client-a-location).
   *
   * @default no location, so the client reaches every node
   */
  readonly location?: string | null | undefined;
  /**
   * The number of worker threads that run the nodes, from 0 to 64 and at most one per node. With 0,
   * the nodes run on the application's thread: the cluster opens faster, but nodes cannot respond while
   * the application is busy.
   *
   * @remarks With `durability: 'normal'`, two threads give higher write throughput than one, but use
   * more memory, and more CPU time per write at low load.
   * @default 1 per 8 nodes (at least 2 with durability `memory`), capped at 8 and at the number of
   * cores and nodes
   */
  readonly threads?: number | undefined;
  /**
   * The number of ring partitions (Q): a power of two from 8 to 65536, and at least the replication
   * factor. An existing data directory keeps its partition count, so
   * [allow for growth](operating.md#many-nodes).
   *
   * @remarks More partitions spread data more evenly. Fewer partitions make counts cheaper, and also
   * scans that need a coordinator.
   * @default 32 for up to 8 nodes, otherwise 4 per node rounded up to a power of two
   */
  readonly partitions?: number | undefined;
  /**
   * The [replication factor and quorums](buckets.md#choose-a-quorum). Buckets use them unless they are opened
   * with their own. Maps use the replication factor `n`, and always read and write a majority.
   *
   * @default { n: 3, r: 2, w: 2 }
   */
  readonly replication?: Given<Replication> | undefined;
  /**
   * The [durability level](guarantees.md#durability). Writes survive a power loss with `'full'`, and a
   * process crash with `'normal'`. `'memory'` writes nothing to disk.
   *
   * @default 'full'
   */
  readonly durability?: Durability | undefined;
  /**
   * The default [request timeout](errors.md#timeouts) in milliseconds, greater than 0 and at most one
   * hour. It starts when a call leaves the [queue](errors.md#backpressure).
   *
   * @default 5000
   */
  readonly requestTimeoutMs?: number | undefined;
  /**
   * The time in milliseconds that a worker thread may go without progress while it starts, stops or
   * reconfigures its nodes, after which it is terminated. Increase it for very slow disks.
   *
   * @remarks It must be greater than 0 and at most one hour. While a thread is loading on a busy
   * machine, the timeout counts the process's CPU time, and waits up to ten times this value in real
   * time. With `shared: true`, it also limits the wait for the host process to accept a connection.
   * @default 20000
   */
  readonly controlTimeoutMs?: number | undefined;
  /**
   * The time in milliseconds, up to one hour, to wait for a data directory that is still open elsewhere,
   * for example in a previous process that is shutting down.
   *
   * @default 0
   */
  readonly lockTimeoutMs?: number | undefined;
  /**
   * The longest time in milliseconds that `Cluster.open()` spends on a warm-up, which lowers the latency
   * of the first requests. A program that makes only a few requests finishes sooner with 0.
   *
   * @remarks The warm-up reads up to 256 records, which the statistics of the nodes count. It runs only
   * if a node's store is larger than `limits.bufferBytesMax`, and not with `shared: true`.
   * @default 1000
   */
  readonly warmUpMs?: number | undefined;
  /**
   * Whether closing the cluster flushes the write buffers. With `false`, it
   * [closes quickly](operating.md#close-quickly). No write is lost in either case. A host that
   * [has a successor](operating.md#failover) flushes only if you pass `true` explicitly.
   *
   * @default true
   */
  readonly flushOnClose?: boolean | undefined;
  /**
   * Confirms that `replication.n` may differ from the N with which the data directory was created, so
   * that you can [raise the N of buckets](buckets.md#raise-the-replication-factor).
   *
   * @default false
   */
  readonly allowReplicationChange?: boolean | undefined;
  /**
   * Called repeatedly while this process [migrates](upgrading.md#store-migration) or salvages a store.
   *
   * @remarks Stores are migrated one node at a time, before `Cluster.open()` resolves. A node can salvage
   * a corrupt store at any time.
   * @default none
   */
  readonly onMigrationProgress?: ((progress: MigrationProgress) => void) | undefined;
  /**
   * Whether to create a new cluster if the data directory does not contain one. Set it to `false`
   * where data must already exist, so that an unmounted disk causes an error instead of an empty
   * cluster.
   *
   * @default true
   */
  readonly create?: boolean | undefined;
  /**
   * Whether [multiple processes](operating.md#multiple-processes) of the same operating system user can open
   * the data directory at the same time. Every process must set it.
   *
   * @default false
   */
  readonly shared?: boolean | undefined;
  /**
   * Whether this process may become the [host](operating.md#choose-the-host) of a shared data directory.
   * `false` requires `shared: true`.
   *
   * @default true
   */
  readonly host?: boolean | undefined;
  /**
   * The random seed for key placement, coordinator selection and injected network faults, as a
   * non-negative integer. An existing data directory keeps its seed.
   *
   * @default random
   */
  readonly seed?: number | undefined;
  /** Whether to restart nodes automatically after their worker thread crashes. @default true */
  readonly restartNodes?: boolean | undefined;
  /**
   * Whether reads of maps and buckets may be served from [caches](maps.md#caching). Set it to `false` to
   * measure the nodes. Reads are then slower, and have the same guarantees.
   *
   * @default true
   */
  readonly readCache?: boolean | undefined;
  /**
   * The fraction of reads, from 0 to 1, that query all N replicas instead of R, so that read repair
   * finds stale replicas.
   *
   * @remarks It does not apply to cached reads, or to the batched reads of `getMany()`, scans and index
   * queries.
   * @default 0.01
   */
  readonly readRepairSample?: number | undefined;
  /**
   * The delay in milliseconds after which a slow read is also sent to another replica (a hedged
   * request), from 0.1 to one hour. `'auto'` adapts to recent response times.
   *
   * @remarks A read that waits for another zone also gets the round trip to that zone. The batched reads
   * of `getMany()`, scans, index queries and the commits of transactions instead wait 100 to 500 ms for
   * an unresponsive node, or longer in a large cluster, and then use a coordinator.
   * @default 'auto'
   */
  readonly hedgeAfterMs?: number | 'auto' | undefined;
  /**
   * Selects the steward, the node that immediately broadcasts ring changes to all others.
   *
   * @remarks `'auto'` uses the first node that is up. `'pinned'` always uses the first node, even while
   * it is down. `'off'` uses none, so that changes spread only by gossip.
   * @default 'auto'
   */
  readonly steward?: Steward | undefined;
  /**
   * The timing of background tasks such as failure detection, hinted handoff, anti-entropy and
   * gossip.
   */
  readonly background?: Given<Background> | undefined;
  /** Limits on the sizes of keys and values, on memory use and on queue lengths. */
  readonly limits?: Given<Limits> | undefined;
}

export const clusterOptionNames: Record<keyof ClusterOptions, true> = {
  dataDir: true,
  nodes: true,
  zones: true,
  zoneLatencyMs: true,
  location: true,
  threads: true,
  partitions: true,
  replication: true,
  durability: true,
  requestTimeoutMs: true,
  controlTimeoutMs: true,
  lockTimeoutMs: true,
  warmUpMs: true,
  flushOnClose: true,
  strictMode: true,
  allowReplicationChange: true,
  onMigrationProgress: true,
  create: true,
  shared: true,
  host: true,
  seed: true,
  restartNodes: true,
  readCache: true,
  readRepairSample: true,
  hedgeAfterMs: true,
  steward: true,
  background: true,
  limits: true,
};

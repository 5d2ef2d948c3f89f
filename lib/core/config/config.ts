/**
 * The options of a cluster. {@link ClusterOptions} is what a user writes, {@link ClusterConfig}
 * what the code reads: checked, complete and frozen.
 *
 * Invariant: all defaults and limits are in this file, and each option is checked once, here.
 */

import { NODE_COUNT_MAX } from '../base/address.ts';
import {
  checkBoolean,
  checkNumber,
  checkOneOf,
  checkWhole,
  invalidOption,
  isNumber,
  isWhole,
  readOptions,
  show,
} from '../base/check.ts';
import { RingletError } from '../errors.ts';
import { DISK_PREFIX, diskOf } from '../ring/disks.ts';
import type { Steward } from '../ring/steward.ts';

export type { Steward } from '../ring/steward.ts';

/**
 * The replication factor (N) and the read and write quorums (R and W).
 *
 * With `strict` and R + W > N, a read sees the last acknowledged write, unless a node has lost its
 * files. Without `strict`, quorums are sloppy: fallback nodes stand in for unreachable replica
 * nodes, and a read can miss the writes that they hold (Dynamo §4.6).
 *
 * R and W do not grow with N. Write `{ n: 5, r: 3, w: 3 }`, not `{ n: 5 }`, or reads can be stale.
 */
export interface Replication {
  /**
   * The replication factor (N): the number of nodes that store each key, from 1 to 16. If you set
   * it above 3, also raise `r` and `w` to a majority of N. N may exceed the number of nodes: every
   * node then stores a replica, and nodes that join later receive the remaining ones.
   *
   * @default 3, or the number of nodes if there are fewer
   */
  readonly n: number;
  /**
   * The read quorum (R): the number of replicas that must respond to a read, from 1 to N. A lower
   * value makes reads faster, and a higher value makes stale reads less likely.
   *
   * @default 2, or N if that is smaller
   */
  readonly r: number;
  /**
   * The write quorum (W): the number of nodes that must store a write before it is acknowledged,
   * from 1 to N. The `durability` option determines whether that includes an fsync.
   *
   * @default 2, or N if that is smaller
   */
  readonly w: number;
  /**
   * The primary read quorum: how many of the R responses must come from the key's own replica nodes
   * rather than fallback nodes, from 0 to R.
   *
   * @default 0
   */
  readonly pr: number;
  /**
   * The primary write quorum: how many of the W acknowledgments must come from the key's own
   * replica nodes rather than fallback nodes, from 0 to W.
   *
   * @default 0
   */
  readonly pw: number;
  /**
   * The durable write quorum: how many of the W nodes must fsync a write before it is acknowledged,
   * from 1 to W. It applies only with `durability: 'full'`. The other nodes fsync shortly
   * afterward, so a lower value makes writes faster. After a power loss, an acknowledged write
   * survives on at least DW nodes, and the others recover it from them.
   *
   * @default W
   */
  readonly dw?: number;
  /**
   * Whether to use strict quorums, in which only the key's own replica nodes count. With `false`,
   * quorums are sloppy: fallback nodes stand in for unreachable replica nodes, so requests keep
   * succeeding when more nodes are down.
   *
   * @default false
   */
  readonly strict: boolean;
}

/**
 * The durability level, which determines what a crash can lose.
 *
 * - `full`: Writes are fsynced before they are acknowledged. No acknowledged write is lost, even
 *   after a power loss.
 * - `normal`: Nothing is lost if the process crashes, but a power loss can lose the latest writes.
 * - `memory`: Nothing is written to disk. A node loses all its data when its thread exits.
 */
export type Durability = 'full' | 'normal' | 'memory';

export const durabilities: readonly Durability[] = ['full', 'normal', 'memory'];

/** The options of one node, as an element of the cluster's `nodes` option. */
export interface NodeOptions {
  /** The node's unique ID: 1 to 63 lowercase letters, digits or hyphens. */
  readonly id: string;
  /**
   * The node's capacity relative to other nodes, from 0.01 to 100. It determines the node's share
   * of partitions and requests.
   *
   * @default 1
   */
  readonly weight?: number | undefined;
  /**
   * The node's failure domain, named with 1 to 63 lowercase letters, digits or hyphens. Give the
   * same rack to nodes that can fail together, such as those on one disk. The replicas of a key are
   * placed in different racks if there are enough racks (Dynamo §4.6).
   *
   * @default a separate rack for each node
   */
  readonly rack?: string | null | undefined;
  /**
   * The directory for this node's files, for example on [a separate disk](disks.md). If you set it,
   * the directory's disk becomes the node's rack.
   *
   * @default `dataDir`
   */
  readonly folder?: string | undefined;
}

/**
 * Limits on the sizes of keys and values, on memory use and on queue lengths. Each is an integer of
 * at least 1, unless its description gives another range.
 */
export interface Limits {
  /**
   * The maximum size of a key in bytes, up to 65536. String keys are measured as UTF-8.
   *
   * @default 1024
   */
  readonly keyBytesMax: number;
  /** The maximum size of an encoded value in bytes, up to 1 GiB. @default 8388608 (8 MiB) */
  readonly valueBytesMax: number;
  /**
   * The maximum number of siblings (concurrent values) of one key in a bucket. A write that would
   * add another fails with RINGLET_TOO_MANY_SIBLINGS.
   *
   * @default 100
   */
  readonly siblingCountMax: number;
  /** The maximum size in bytes of the `context` that is passed to a bucket write. @default 16384 */
  readonly contextBytesMax: number;
  /**
   * The maximum number of messages in each of a node's queues of incoming messages. The queue for
   * internal control messages is exempt. Keep it well above the replication factor, or requests
   * that need a response from every replica can never succeed.
   *
   * @default 10000
   */
  readonly mailboxCountMax: number;
  /**
   * The maximum total size in bytes of the values and records in each of a node's mailbox queues,
   * except the control queue.
   *
   * @default 33554432 (32 MiB)
   */
  readonly mailboxBytesMax: number;
  /**
   * The maximum number of control messages, such as health probes and gossip, that can be queued at
   * a node.
   *
   * @default 1000
   */
  readonly controlCountMax: number;
  /**
   * The maximum number of messages that the nodes of one thread process in one batch (a turn),
   * although each node may always process 32. A higher value increases both throughput and latency.
   *
   * @default 512
   */
  readonly turnCountMax: number;
  /**
   * The maximum number of requests that one node coordinates concurrently. The node rejects further
   * requests as overloaded.
   *
   * @default 10000
   */
  readonly coordinatorCountMax: number;
  /**
   * The maximum number of pending requests of one client, both in flight and queued. Further
   * requests fail with RINGLET_OVERLOADED.
   *
   * @default 524288
   */
  readonly clientCountMax: number;
  /**
   * The maximum number of requests that one client has in flight. Further requests wait in the
   * client's queue (backpressure). The client sends fewer while nodes are overloaded.
   *
   * @default 1024
   */
  readonly clientSentCountMax: number;
  /**
   * The maximum number of requests in one client's queue. Further requests fail with
   * RINGLET_OVERLOADED. With 0, a request fails immediately if the nodes have no capacity for it.
   *
   * @default 262144
   */
  readonly clientHeldCountMax: number;
  /**
   * The maximum total size in bytes of the values in one client's queued requests.
   *
   * @default 268435456 (256 MiB)
   */
  readonly clientHeldBytesMax: number;
  /**
   * The flow control window between threads: the number of bytes that one thread can send to
   * another before it must wait for an acknowledgment.
   *
   * @default 8388608 (8 MiB)
   */
  readonly linkCreditBytes: number;
  /**
   * The maximum number of bytes that a thread queues while flow control stops it from sending to
   * another thread. Further messages are rejected.
   *
   * @default 33554432 (32 MiB)
   */
  readonly linkBacklogBytes: number;
  /**
   * The maximum number of messages per thread that injected network faults can hold or delay.
   * Beyond this limit, the newest messages are dropped.
   *
   * @default 100000
   */
  readonly networkHeldCountMax: number;
  /**
   * The maximum number of records in a node's in-memory write buffer, which is flushed to disk in
   * key order. A larger buffer makes writes cheaper.
   *
   * @default 262144
   */
  readonly bufferCountMax: number;
  /**
   * The maximum size in bytes of a node's write buffer, including overwritten records. Each of a
   * node's two log files grows to about this size, however little data the node holds, which adds
   * up to 640 MiB for five nodes by default. A smaller value makes writes more expensive.
   *
   * @default 67108864 (64 MiB)
   */
  readonly bufferBytesMax: number;
  /**
   * The maximum JavaScript heap size of each worker thread in bytes, at least 32 MiB. A thread that
   * exceeds it is restarted. The Node.js flag `--max-old-space-size` overrides this limit.
   *
   * @default 4294967296 (4 GiB)
   */
  readonly threadHeapBytesMax: number;
  /**
   * The maximum number of records that a node's store writes in the background after each batch of
   * messages. A higher value increases request latency.
   *
   * @default 64
   */
  readonly maintainCountMax: number;
  /**
   * The maximum number of hints (writes kept for an unreachable node) that one node stores. A node
   * at this limit does not act as a fallback for additional keys.
   *
   * @default 1000000
   */
  readonly hintCountMax: number;
  /**
   * The maximum total size in bytes of the hints that a node stores for each partition.
   *
   * @default 67108864 (64 MiB)
   */
  readonly hintBytesMax: number;
  /**
   * The maximum number of writes that a node has in flight while it forwards them to nodes that
   * missed them (hinted handoff).
   *
   * @default 64
   */
  readonly handoffCountMax: number;
  /**
   * The maximum number of keys in one message when two replicas compare their data in the
   * background (anti-entropy).
   *
   * @default 256
   */
  readonly syncCountMax: number;
  /**
   * The maximum number of deleted keys that a node removes permanently in one round of tombstone
   * garbage collection.
   *
   * @default 256
   */
  readonly collectCountMax: number;
  /**
   * The number of obsolete entries that a record's version vector (the metadata that tracks which
   * writes it has seen) can accumulate before they are removed. Each entry adds up to 16 bytes to
   * the record and to its contexts.
   *
   * @default 32
   */
  readonly spentCountMax: number;
  /**
   * The maximum size in bytes of the unread changes that are buffered for one `map.watch()`
   * iterator. An iterator that falls further behind fails with RINGLET_WATCH_BEHIND.
   *
   * @default 67108864 (64 MiB)
   */
  readonly watchBytesMax: number;
  /**
   * The maximum number of keys that one session tracks. A request for another key fails with
   * RINGLET_SESSION_FULL.
   *
   * @default 1024
   */
  readonly sessionKeyCountMax: number;
  /**
   * The total size in bytes of the shared-memory cache of recently read records, across all nodes,
   * up to 64 GiB. Clients read cached records without sending a message. 0 disables the cache.
   *
   * @default 134217728 (128 MiB)
   */
  readonly sharedBytesMax: number;
}

export const defaultLimits: Limits = Object.freeze({
  keyBytesMax: 1024,
  valueBytesMax: 8 * 1024 * 1024,
  siblingCountMax: 100,
  contextBytesMax: 16 * 1024,
  mailboxCountMax: 10_000,
  mailboxBytesMax: 32 * 1024 * 1024,
  controlCountMax: 1000,
  turnCountMax: 512,
  coordinatorCountMax: 10_000,
  clientCountMax: 524_288,
  clientSentCountMax: 1024,
  clientHeldCountMax: 262_144,
  clientHeldBytesMax: 256 * 1024 * 1024,
  linkCreditBytes: 8 * 1024 * 1024,
  linkBacklogBytes: 32 * 1024 * 1024,
  networkHeldCountMax: 100_000,
  bufferCountMax: 262_144,
  bufferBytesMax: 64 * 1024 * 1024,
  threadHeapBytesMax: 4 * 1024 * 1024 * 1024,
  maintainCountMax: 64,
  hintCountMax: 1_000_000,
  hintBytesMax: 64 * 1024 * 1024,
  handoffCountMax: 64,
  syncCountMax: 256,
  collectCountMax: 256,
  spentCountMax: 32,
  watchBytesMax: 64 * 1024 * 1024,
  sessionKeyCountMax: 1024,
  sharedBytesMax: 128 * 1024 * 1024,
});

/**
 * The timing of background tasks such as failure detection, hinted handoff, anti-entropy and
 * gossip. All values are in milliseconds and must be at least 1.
 *
 * Shorter intervals detect and repair problems sooner, but use more CPU time. An idle node checks
 * for due tasks once per second, or more often if an interval is shorter than that.
 */
export interface Background {
  /** The interval in milliseconds between health probes of an unresponsive node. @default 250 */
  readonly probeMs: number;
  /**
   * The time in milliseconds without any message from a node after which it gets a health probe.
   * Clusters of more than nine nodes wait longer.
   *
   * @default 1000
   */
  readonly idleProbeMs: number;
  /**
   * The time in milliseconds without a response after which the failure detector marks a node as
   * down. A node that is often slow gets more time. Increase it if busy nodes are wrongly marked as
   * down.
   *
   * @default 2000
   */
  readonly downMs: number;
  /**
   * The interval in milliseconds between attempts to deliver hints to nodes that have recovered
   * (hinted handoff).
   *
   * @default 100
   */
  readonly handoffMs: number;
  /**
   * The interval in milliseconds between anti-entropy rounds, in which a node compares its
   * partitions with another replica node and repairs the differences.
   *
   * @default 10000
   */
  readonly antiEntropyMs: number;
  /**
   * The duration in milliseconds of one scrub pass, in which a node reads all its data to find
   * corruption while other nodes still have intact replicas.
   *
   * @default 86400000 (a day)
   */
  readonly scrubPeriodMs: number;
  /**
   * The interval in milliseconds between attempts at tombstone garbage collection for a partition,
   * which permanently removes deleted keys.
   *
   * @default 5000
   */
  readonly collectMs: number;
  /**
   * The interval in milliseconds between gossip rounds, in which a node exchanges ring membership
   * with a random peer.
   *
   * @default 1000
   */
  readonly gossipMs: number;
  /**
   * The p99 request latency in milliseconds above which background work is throttled. On a slow
   * machine, the threshold is instead 1.5 times the latency without background work, if that is
   * higher.
   *
   * @default 20
   */
  readonly latencyMsMax: number;
  /**
   * The length in milliseconds of the sliding window over which p99 latency is measured for
   * `latencyMsMax`.
   *
   * @default 60000
   */
  readonly latencyWindowMs: number;
}

export const defaultBackground: Background = Object.freeze({
  probeMs: 250,
  idleProbeMs: 1000,
  downMs: 2000,
  handoffMs: 100,
  antiEntropyMs: 10_000,
  scrubPeriodMs: 86_400_000,
  collectMs: 5000,
  gossipMs: 1000,
  latencyMsMax: 20,
  latencyWindowMs: 60_000,
});

/**
 * A group of settings in which every member is optional. An omitted or `undefined` member gets its
 * default.
 */
export type Given<Settings> = {
  readonly [Name in keyof Settings]?: Settings[Name] | undefined;
};

/** The options of `Cluster.open()`. All of them are optional, and an unknown option is an error. */
export interface ClusterOptions {
  /**
   * The path of the data directory, which holds the files of all nodes that have no `folder`. It is
   * created if it does not exist. If every node has a `folder`, it defaults to that of the first
   * node.
   *
   * @default a temporary directory that is deleted on close
   */
  readonly dataDir?: string | undefined;
  /**
   * The number of nodes, from 1 to 1024, or an array of node options such as
   * `[{ id: 'x' }, { id: 'y', weight: 2 }]`. With a number, the nodes are named `a`, `b`, `c` and
   * so on. An existing data directory keeps its nodes: use `cluster.plan()` to
   * [add or remove nodes](membership.md).
   *
   * @default 5
   */
  readonly nodes?: number | readonly NodeOptions[] | undefined;
  /**
   * The number of worker threads that run the nodes, from 0 to 64 and at most one per node. With
   * `durability: 'normal'`, two threads give higher write throughput than one, but use more memory,
   * and more CPU time per write at low load. With 0, the nodes run on the application's thread: the
   * cluster opens faster, but nodes cannot respond while the application is busy.
   *
   * @default 1 per 8 nodes (at least 2 with durability `memory`), capped at 8 and at the number of
   * cores and nodes
   */
  readonly threads?: number | undefined;
  /**
   * The number of ring partitions (Q): a power of two from 8 to 65536, and at least the replication
   * factor. More partitions spread data more evenly. Fewer partitions make scans faster, because a
   * scan queries every partition. An existing data directory keeps its partition count.
   *
   * @default 32 for up to 8 nodes, otherwise 4 per node rounded up to a power of two, at most 256
   */
  readonly partitions?: number | undefined;
  /**
   * The [replication factor and quorums](replication.md). Buckets use them unless they are opened
   * with their own. Maps use the replication factor `n`, and always read and write a majority.
   *
   * @default { n: 3, r: 2, w: 2 }
   */
  readonly replication?: Given<Replication> | undefined;
  /**
   * The [durability level](replication.md). `'full'` fsyncs writes before acknowledging them, so
   * they survive a power loss. `'normal'` survives a process crash, but a power loss can lose the
   * latest writes. `'memory'` writes nothing to disk.
   *
   * @default 'full'
   */
  readonly durability?: Durability | undefined;
  /**
   * The default [request timeout](timeouts.md) in milliseconds, greater than 0 and at most one
   * hour. A request that gets no response this long after it was sent fails with RINGLET_TIMEOUT.
   *
   * @default 5000
   */
  readonly requestTimeoutMs?: number | undefined;
  /**
   * The time in milliseconds that a worker thread may go without progress while it starts, stops or
   * reconfigures its nodes, after which it is terminated. It must be greater than 0 and at most one
   * hour. Increase it for very slow disks. While a thread is loading on a busy machine, the timeout
   * counts the process's CPU time, and waits up to ten times this value in real time.
   * With `shared: true`, it also limits the wait for the host process to accept a connection.
   *
   * @default 20000
   */
  readonly controlTimeoutMs?: number | undefined;
  /**
   * The time in milliseconds to wait for a data directory that is still open elsewhere, for example
   * in a previous process that is shutting down. It can be at most one hour. After that,
   * `Cluster.open()` fails with RINGLET_DATADIR_LOCKED.
   *
   * @default 0
   */
  readonly lockTimeoutMs?: number | undefined;
  /**
   * Whether to create a new cluster if the data directory does not contain one. Set it to `false`
   * where data must already exist, so that an unmounted disk causes an error instead of an empty
   * cluster.
   *
   * @default true
   */
  readonly create?: boolean | undefined;
  /**
   * Whether [multiple processes](multiple-processes.md) of the same operating system user can open
   * the data directory at the same time. Every process must set it.
   *
   * @default false
   */
  readonly shared?: boolean | undefined;
  /**
   * Whether this process may become the host process, which runs the nodes of a shared data
   * directory. With `false`, it is always a client process and waits for a host. `false` requires
   * `shared: true`.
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
   * The fraction of reads, from 0 to 1, that query all N replicas instead of R, so that read repair
   * finds stale replicas. Reads that are served from the shared-memory cache query no replicas.
   *
   * @default 0.01
   */
  readonly readRepairSample?: number | undefined;
  /**
   * The delay in milliseconds after which a slow read is also sent to another replica (a hedged
   * request), from 0.1 to one hour. `'auto'` uses the recent p95 response time.
   *
   * @default 'auto'
   */
  readonly hedgeAfterMs?: number | 'auto' | undefined;
  /**
   * Selects the steward, the node that immediately broadcasts ring changes to all others. `'auto'`
   * uses the first node that is up. `'pinned'` always uses the first node, even while it is down.
   * `'off'` uses none, so that changes spread only by gossip.
   *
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

/** The resolved configuration of a node: its {@link NodeOptions} with all defaults applied. */
export interface NodeConfig {
  /** The node's unique ID. */
  readonly id: string;
  /** The node's capacity relative to other nodes, which determines its share of the partitions. */
  readonly weight: number;
  /** The node's failure domain, or `null` if it shares one with no other node. */
  readonly rack: string | null;
  /** The directory of the node's files. It is absent if they are in `dataDir`. */
  readonly folder?: string;
}

/**
 * The resolved configuration of a cluster: its {@link ClusterOptions}, validated and with all
 * defaults applied, as frozen plain data.
 */
export interface ClusterConfig {
  /** The path of the data directory, or `null` if the cluster uses a temporary one. */
  readonly dataDir: string | null;
  /** The cluster's nodes. There is at least one, and their IDs are unique. */
  readonly nodes: readonly NodeConfig[];
  /** The number of worker threads, or 0 if the nodes run on the application's thread. */
  readonly threads: number;
  /** The number of ring partitions. */
  readonly partitions: number;
  /** The replication factor, and the quorums of buckets that do not set their own. */
  readonly replication: Replication;
  /** The durability level, which determines what a crash can lose. */
  readonly durability: Durability;
  /** The default request timeout in milliseconds. */
  readonly requestTimeoutMs: number;
  /** The timeout in milliseconds for a worker thread that starts, stops or reconfigures nodes. */
  readonly controlTimeoutMs: number;
  /** The time in milliseconds to wait for a data directory that is open elsewhere. */
  readonly lockTimeoutMs: number;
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
}

/**
 * The facts that the defaults depend on. The host provides it: this file asks neither machine nor
 * chance.
 */
interface ConfigEnvironment {
  readonly coreCount: number;
  /** A random whole number below 2^32, for the default seed. */
  readonly randomSeed: number;
}

/** The most copies that a bucket can have. */
export const REPLICATION_FACTOR_MAX = 16;

/** The most worker threads that a cluster can have. */
export const THREAD_COUNT_MAX = 64;

const REQUEST_TIMEOUT_MS_MAX = 3_600_000;

/** A hundred years, which turns a period off. */
const BACKGROUND_MS_MAX = 3_155_760_000_000;

/** Ranges of limits. Those that are not here may be any whole number from 1. */
const limitRanges: { readonly [Name in keyof Limits]?: readonly [min: number, max: number] } = {
  keyBytesMax: [1, 65_536],
  valueBytesMax: [1, 2 ** 30],
  // With much less no thread can start: the whole process would end.
  threadHeapBytesMax: [32 * 1024 * 1024, Number.MAX_SAFE_INTEGER],
  sharedBytesMax: [0, 2 ** 36],
  clientHeldCountMax: [0, Number.MAX_SAFE_INTEGER],
};

const clusterOptionNames: Record<keyof ClusterOptions, true> = {
  dataDir: true,
  nodes: true,
  threads: true,
  partitions: true,
  replication: true,
  durability: true,
  requestTimeoutMs: true,
  controlTimeoutMs: true,
  lockTimeoutMs: true,
  create: true,
  shared: true,
  host: true,
  seed: true,
  restartNodes: true,
  readRepairSample: true,
  hedgeAfterMs: true,
  steward: true,
  background: true,
  limits: true,
};

const replicationOptionNames = {
  n: true,
  r: true,
  w: true,
  pr: true,
  pw: true,
  dw: true,
  strict: true,
} as const;

/** The paths of the replication options, for suggestions. */
export const replicationPaths = pathsOf('replication', replicationOptionNames);

/** The paths of the options at all levels, suggested for an option that is at the wrong level. */
const optionPaths = [
  ...Object.keys(clusterOptionNames),
  ...replicationPaths,
  ...pathsOf('background', defaultBackground),
  ...pathsOf('limits', defaultLimits),
];

function pathsOf(parent: keyof ClusterOptions, options: object): readonly string[] {
  return Object.keys(options).map((name) => `${parent}.${name}`);
}

/**
 * Checks options and fills in the defaults.
 *
 * @throws {RingletError} RINGLET_OPTION_UNKNOWN, RINGLET_OPTION_INVALID, RINGLET_OPTION_N,
 * RINGLET_QUORUM_IMPOSSIBLE, RINGLET_OPTION_DEADLINE, RINGLET_NODE_ID, RINGLET_RING_SIZE
 */
export function resolveConfig(
  options: ClusterOptions,
  environment: ConfigEnvironment,
): ClusterConfig {
  if (typeof options === 'string') {
    const problem = `Invalid options: got ${show(options)}, expected a plain object`;
    const advice = 'To open a data directory, pass its path as `{ dataDir: path }`.';
    throw new RingletError('RINGLET_OPTION_INVALID', problem, { advice });
  }
  const given = readOptions('option', options, clusterOptionNames, optionPaths);
  const nodes = resolveNodes(given.nodes);
  const {
    dataDir = nodes.every(({ folder }) => folder !== undefined) ? nodes[0]!.folder : undefined,
    partitions = defaultPartitionCount(nodes.length),
    replication = {},
    durability = 'full',
    threads = defaultThreadCount(nodes.length, durability, environment.coreCount),
    requestTimeoutMs = 5000,
    controlTimeoutMs = 20_000,
    lockTimeoutMs = 0,
    create = true,
    shared = false,
    host = true,
    seed = environment.randomSeed,
    restartNodes = true,
    readRepairSample = 0.01,
    hedgeAfterMs = 'auto',
    steward = 'auto',
    background = {},
    limits = {},
  } = given;
  if (dataDir !== undefined && typeof dataDir !== 'string') {
    throw invalidOption('dataDir', dataDir, 'a path');
  }
  const config: ClusterConfig = {
    dataDir: dataDir ?? null,
    nodes,
    threads: checkWhole('threads', threads, 0, THREAD_COUNT_MAX),
    partitions: checkPartitionCount('partitions', partitions),
    replication: resolveReplication(replication, defaultReplication(nodes.length)),
    durability: checkOneOf('durability', durability, durabilities),
    requestTimeoutMs: checkTimeout('requestTimeoutMs', requestTimeoutMs),
    controlTimeoutMs: checkTimeout('controlTimeoutMs', controlTimeoutMs),
    lockTimeoutMs: checkNumber('lockTimeoutMs', lockTimeoutMs, 0, REQUEST_TIMEOUT_MS_MAX),
    create: checkBoolean('create', create),
    shared: checkBoolean('shared', shared),
    host: checkBoolean('host', host),
    seed: checkWhole('seed', seed, 0, Number.MAX_SAFE_INTEGER),
    restartNodes: checkBoolean('restartNodes', restartNodes),
    readRepairSample: checkNumber('readRepairSample', readRepairSample, 0, 1),
    hedgeAfterMs: resolveHedge(hedgeAfterMs),
    steward: checkOneOf('steward', steward, ['off', 'auto', 'pinned']),
    background: resolveBackground(background),
    limits: resolveLimits(limits),
  };
  checkFolders(config, nodes);
  if (!config.create && config.dataDir === null) {
    const problem = '`create: false` needs an existing data directory, but `dataDir` is not set';
    throw new RingletError('RINGLET_OPTION_INVALID', problem, {
      advice: 'Set `dataDir`, or omit `create` to use a new temporary directory.',
    });
  }
  if (!config.host && !config.shared) {
    const problem =
      '`host: false` needs a shared data directory, so that another process can run the nodes';
    throw new RingletError('RINGLET_OPTION_INVALID', problem, {
      advice: 'Set `shared: true` as well, or omit `host`.',
    });
  }
  const { r, w } = config.replication;
  if (Math.max(r, w) > nodes.length) {
    const problem = `The quorums r=${r} and w=${w} cannot both be met, because the number of nodes is ${nodes.length}`;
    throw new RingletError('RINGLET_QUORUM_IMPOSSIBLE', problem, {
      advice: `Add nodes, or set \`replication.r\` and \`replication.w\` to at most ${nodes.length}.`,
    });
  }
  if (config.threads > nodes.length) {
    const problem = `Invalid threads: got ${config.threads}, but a cluster cannot have more worker threads than nodes`;
    throw new RingletError('RINGLET_OPTION_INVALID', problem, {
      advice: `Set \`threads\` to at most ${nodes.length}, or add nodes.`,
    });
  }
  return Object.freeze(config);
}

/** @throws {RingletError} RINGLET_OPTION_INVALID if these nodes have folders that the cluster cannot use */
export function checkFolders(
  { dataDir, durability }: Pick<ClusterConfig, 'dataDir' | 'durability'>,
  nodes: readonly NodeConfig[],
): void {
  if (nodes.every(({ folder }) => folder === undefined)) return;
  if (dataDir !== null && durability !== 'memory') return;
  const [problem, advice] =
    durability === 'memory'
      ? [
          "A node has a `folder`, but with `durability: 'memory'` nodes have no files",
          'Omit `folder`, or choose another durability.',
        ]
      : [
          'Only some nodes have a `folder`, so the others would keep their data in a temporary directory',
          'Give every node a `folder`, or set `dataDir`.',
        ];
  throw new RingletError('RINGLET_OPTION_INVALID', problem, { advice });
}

/**
 * With N=3 each node has a dozen copies, enough to even out the nodes' shares. More would slow down
 * scans, which ask every partition.
 */
const PARTITIONS_PER_NODE = 4;
const DEFAULT_PARTITIONS_MIN = 32;
const DEFAULT_PARTITIONS_MAX = 256;

/** @throws {RingletError} RINGLET_RING_SIZE */
export function checkPartitionCount(name: string, count: unknown): number {
  if (isWhole(count, 8, 65_536) && (count & (count - 1)) === 0) return count;
  throw invalidOption(name, count, 'a power of two from 8 to 65536', 'RINGLET_RING_SIZE');
}

/**
 * One thread is enough for most programs. With five nodes on two threads a put at 2,000 a second takes a
 * third more processor time, and with a thread for each more than twice as much, because copies wake other
 * threads. Nodes that lose everything with their thread need another one.
 */
function defaultThreadCount(nodeCount: number, durability: Durability, coreCount: number): number {
  const wanted = Math.max(durability === 'memory' ? 2 : 1, Math.ceil(nodeCount / 8));
  return Math.max(1, Math.min(wanted, coreCount, nodeCount, 8));
}

/** The threads that run nodes: the one that has opened the cluster counts if there are no others. */
export function threadCountOf({ threads }: Pick<ClusterConfig, 'threads'>): number {
  return Math.max(1, threads);
}

function defaultPartitionCount(nodeCount: number): number {
  let count = DEFAULT_PARTITIONS_MIN;
  while (count < Math.min(DEFAULT_PARTITIONS_MAX, PARTITIONS_PER_NODE * nodeCount)) count *= 2;
  return count;
}

/** N=3, R=2, W=2 as in the paper (Dynamo §6), or less if there are fewer nodes. */
export function defaultReplication(nodeCount: number): Replication {
  const n = Math.min(3, nodeCount);
  const quorum = Math.min(2, n);
  return { n, r: quorum, w: quorum, pr: 0, pw: 0, strict: false };
}

/**
 * Checks a replication setting and fills in the defaults. R and W default to no more than N, PR and
 * PW to no more than R and W.
 *
 * @throws {RingletError} RINGLET_OPTION_UNKNOWN, RINGLET_OPTION_N, RINGLET_QUORUM_IMPOSSIBLE
 */
export function resolveReplication(
  replication: Given<Replication>,
  defaults: Replication,
): Replication {
  const given = readOptions('replication option', replication, replicationOptionNames);
  const n = checkCopies('n', given.n === undefined ? defaults.n : given.n);
  const r = checkCopies('r', given.r === undefined ? Math.min(defaults.r, n) : given.r);
  const w = checkCopies('w', given.w === undefined ? Math.min(defaults.w, n) : given.w);
  if (r > n) throw impossibleQuorum('r', r, 'n', n);
  if (w > n) throw impossibleQuorum('w', w, 'n', n);
  const pr = checkPrimaries('pr', given.pr === undefined ? Math.min(defaults.pr, r) : given.pr);
  const pw = checkPrimaries('pw', given.pw === undefined ? Math.min(defaults.pw, w) : given.pw);
  if (pr > r) throw impossibleQuorum('pr', pr, 'r', r);
  if (pw > w) throw impossibleQuorum('pw', pw, 'w', w);
  const dw = checkSynced(given.dw, w, defaults);
  const strict = checkBoolean(
    'strict',
    given.strict === undefined ? defaults.strict : given.strict,
  );
  return Object.freeze({ n, r, w, pr, pw, dw, strict });
}

/** If no DW is given, it is W where the defaults have DW = W. Otherwise it is the default, at most W. */
function checkSynced(value: number | undefined, w: number, defaults: Replication): number {
  const { dw = defaults.w } = defaults;
  if (value === undefined) return dw === defaults.w ? w : Math.min(dw, w);
  const synced = checkCopies('dw', value);
  if (synced > w) throw impossibleQuorum('dw', synced, 'w', w);
  return synced;
}

const quorumTerms = {
  n: 'replication factor',
  r: 'read quorum',
  w: 'write quorum',
  pr: 'primary read quorum',
  pw: 'primary write quorum',
  dw: 'durable write quorum',
} as const;

type QuorumName = keyof typeof quorumTerms;

function impossibleQuorum(
  name: QuorumName,
  value: number,
  bound: QuorumName,
  max: number,
): RingletError {
  const problem = `The ${quorumTerms[name]} ${name}=${value} is greater than the ${quorumTerms[bound]} ${bound}=${max}`;
  return new RingletError('RINGLET_QUORUM_IMPOSSIBLE', problem, {
    advice: `Set \`${name}\` to at most ${max}.`,
  });
}

function checkPrimaries(name: string, value: unknown): number {
  return checkWhole(name, value, 0, REPLICATION_FACTOR_MAX, 'RINGLET_OPTION_N');
}

function checkCopies(name: string, value: unknown): number {
  return checkWhole(name, value, 1, REPLICATION_FACTOR_MAX, 'RINGLET_OPTION_N');
}

/** @throws {RingletError} RINGLET_OPTION_DEADLINE */
export function checkTimeout(name: string, timeoutMs: unknown): number {
  if (!isNumber(timeoutMs, Number.MIN_VALUE, REQUEST_TIMEOUT_MS_MAX)) {
    const expected = `a number of milliseconds greater than 0 and at most ${REQUEST_TIMEOUT_MS_MAX}`;
    throw invalidOption(name, timeoutMs, expected, 'RINGLET_OPTION_DEADLINE');
  }
  return timeoutMs;
}

/** Twenty years. A greater number is most likely a point in time, passed by mistake. */
export const TTL_MS_MAX = 20 * 365 * 86_400_000;

/** Checks a bucket's or a value's `ttlMs`. @throws {RingletError} RINGLET_OPTION_INVALID */
export function checkTtl(ttlMs: unknown): number {
  if (ttlMs === Number.POSITIVE_INFINITY || isNumber(ttlMs, 1, TTL_MS_MAX)) return ttlMs;
  throw invalidOption(
    'ttlMs',
    ttlMs,
    `a duration of 1 to ${TTL_MS_MAX} ms (20 years), or Infinity`,
  );
}

const NODE_ID_PATTERN = /^[a-z0-9-]{1,63}$/;
const NODE_ID_RULE = '1 to 63 lowercase letters, digits or hyphens';

function resolveNodes(nodes: number | readonly NodeOptions[] = 5): readonly NodeConfig[] {
  if (typeof nodes === 'number') {
    const count = checkWhole('nodes', nodes, 1, NODE_COUNT_MAX);
    const createNode = (_: unknown, index: number) =>
      Object.freeze({ id: nodeName(index), weight: 1, rack: null });
    return Object.freeze(Array.from({ length: count }, createNode));
  }
  if (!Array.isArray(nodes) || nodes.length === 0 || nodes.length > NODE_COUNT_MAX) {
    throw invalidOption('nodes', nodes, `a number or an array of 1 to ${NODE_COUNT_MAX} nodes`);
  }
  const seen = new Set<string>();
  const resolved = nodes.map((node: NodeOptions | string) => {
    if (typeof node === 'string')
      throw invalidOption('nodes', node, `an object such as { id: ${show(node)} }`);
    const config = resolveNode(node);
    if (seen.has(config.id)) {
      throw new RingletError(
        'RINGLET_NODE_ID',
        `The node ID ${show(config.id)} appears twice in \`nodes\``,
        {
          advice: 'Give each node a unique ID.',
        },
      );
    }
    seen.add(config.id);
    return config;
  });
  return Object.freeze(resolved);
}

const nodeOptionNames = { id: true, weight: true, rack: true, folder: true } as const;

/** @throws {RingletError} RINGLET_NODE_ID, RINGLET_OPTION_INVALID, RINGLET_OPTION_UNKNOWN */
export function resolveNode(node: NodeOptions): NodeConfig {
  const { id, weight = 1, rack = null, folder } = readOptions('node option', node, nodeOptionNames);
  checkNodeId(id);
  const config = { id, weight: checkWeight(weight), rack: checkRack(rack) };
  if (folder === undefined) return Object.freeze(config);
  if (typeof folder !== 'string') throw invalidOption('folder', folder, 'a path');
  return Object.freeze({ ...config, folder });
}

/** @throws {RingletError} RINGLET_OPTION_INVALID */
export function checkWeight(weight: unknown): number {
  return checkNumber('weight', weight, 0.01, 100);
}

/** @throws {RingletError} RINGLET_OPTION_INVALID */
export function checkRack(rack: unknown): string | null {
  if (rack === null) return rack;
  if (typeof rack === 'string') {
    const name = diskOf({ rack }) === null ? rack : rack.slice(DISK_PREFIX.length);
    if (NODE_ID_PATTERN.test(name)) return rack;
  }
  throw invalidOption('rack', rack, NODE_ID_RULE);
}

/** @throws {RingletError} RINGLET_NODE_ID */
export function checkNodeId(id: unknown): asserts id is string {
  if (typeof id !== 'string' || !NODE_ID_PATTERN.test(id)) {
    throw invalidOption('node ID', id, NODE_ID_RULE, 'RINGLET_NODE_ID');
  }
}

/** `a` to `z`, then `n26`, `n27`, … */
function nodeName(index: number): string {
  return index < 26 ? String.fromCharCode(97 + index) : `n${index}`;
}

function resolveLimits(limits: Given<Limits>): Limits {
  return resolveNumbers('limit', limits, defaultLimits, (name, value) => {
    const [min, max] = limitRanges[name] ?? [1, Number.MAX_SAFE_INTEGER];
    return checkWhole(`limits.${name}`, value, min, max);
  });
}

function resolveBackground(background: Given<Background>): Background {
  return resolveNumbers('background option', background, defaultBackground, (name, value) =>
    checkNumber(`background.${name}`, value, 1, BACKGROUND_MS_MAX),
  );
}

/** Checks options that are all numbers, and fills in those that are absent. */
function resolveNumbers<T extends { readonly [Name in keyof T]: number }>(
  what: string,
  options: Given<T>,
  defaults: T,
  check: (name: keyof T & string, value: unknown) => number,
): T {
  const names = Object.keys(defaults) as (keyof T & string)[];
  const known = Object.fromEntries(names.map((name) => [name, true])) as Record<keyof T, true>;
  const given = readOptions<Given<T>>(what, options, known, optionPaths);
  const resolved = names.map((name) => {
    const { [name]: value = defaults[name] } = given;
    return [name, check(name, value)];
  });
  return Object.freeze(Object.fromEntries(resolved));
}

function resolveHedge(hedge: number | 'auto'): number {
  if (hedge === 'auto') return -1;
  if (isNumber(hedge, 0.1, REQUEST_TIMEOUT_MS_MAX)) return hedge;
  throw invalidOption(
    'hedgeAfterMs',
    hedge,
    `'auto' or a number from 0.1 to ${REQUEST_TIMEOUT_MS_MAX}`,
  );
}

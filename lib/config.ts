/**
 * The options of a cluster. {@link ClusterOptions} is what a user writes, {@link ClusterConfig}
 * what the code reads: checked, complete and frozen.
 *
 * Invariant: all defaults and limits are in this file, and each option is checked once, here.
 */

import { NODE_COUNT_MAX } from './base/address.ts';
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
} from './base/check.ts';
import { RingletError } from './errors.ts';
import { DISK_PREFIX, diskOf } from './ring/disks.ts';
import type { Steward } from './ring/steward.ts';

export type { Steward } from './ring/steward.ts';

/**
 * How many copies a record has, and how many of them must answer a request. With `strict` and
 * R + W > N, a read sees the last acknowledged write, unless a node has lost its file. Without `strict`, other nodes stand in for
 * owners that cannot be reached, and a read may miss what those hold (Dynamo §4.6). R and W do not
 * grow with N: write `{ n: 5, r: 3, w: 3 }`, not `{ n: 5 }`, or reads may miss writes.
 */
export interface Replication {
  /**
   * Copies of each record (N), 1 to 16. The N nodes that keep them are its owners. With more than
   * 3, raise R and W to more than half of N too. N may exceed the number of nodes: then each node
   * has a copy, and nodes that join later get the missing ones.
   * @default 3, or the number of nodes if there are fewer.
   */
  readonly n: number;
  /**
   * Copies that a read waits for (R), 1 to N. Fewer make reads faster, more make them see newer
   * writes.
   * @default 2, or N if that is smaller.
   */
  readonly r: number;
  /**
   * Nodes that must have stored a write before it is acknowledged (W), 1 to N. `durability` says
   * what stored means.
   * @default 2, or N if that is smaller.
   */
  readonly w: number;
  /** How many of the R must be owners, not nodes that stand in for them. 0 to R. @default 0 */
  readonly pr: number;
  /** How many of the W must be owners, not nodes that stand in for them. 0 to W. @default 0 */
  readonly pw: number;
  /**
   * How many of the W must have synced the write, where the durability is `full`; 1 to W. The
   * others do so a moment later. Fewer make writes faster. If the power fails, an acknowledged
   * write is on DW disks at least, and the other nodes get it from there.
   * @default W
   */
  readonly dw?: number;
  /**
   * Only owners count for reads and writes; no other node stands in for one. Requests fail sooner
   * when nodes are down.
   * @default false
   */
  readonly strict: boolean;
}

/**
 * The writes that a crash can destroy. `full`: no acknowledged write is lost, not even in a power
 * failure. `normal`: nothing is lost if the process dies; a power failure loses the last moments.
 * `memory`: a node loses everything when its thread ends.
 */
export type Durability = 'full' | 'normal' | 'memory';

export const durabilities: readonly Durability[] = ['full', 'normal', 'memory'];

/** One node of a cluster. */
export interface NodeOptions {
  /** The node's name: 1 to 63 of `a-z`, `0-9`, `-`. */
  readonly id: string;
  /**
   * The node's share of partitions and requests, relative to other nodes. 0.01 to 100.
   * @default 1
   */
  readonly weight?: number | undefined;
  /**
   * Names nodes that may fail together, such as those on one disk: 1 to 63 of `a-z`, `0-9`, `-`.
   * The copies of a record are kept in different racks as far as there are enough (Dynamo §4.6).
   * @default a rack of its own
   */
  readonly rack?: string | null | undefined;
  /**
   * The folder for the node's files, such as one on [a disk of its own](disks.md). The node's rack is
   * then its disk.
   * @default `dataDir`
   */
  readonly folder?: string | undefined;
}

/** Bounds on memory and queues. */
export interface Limits {
  /** Longest key, in bytes of UTF-8. At most 65536. @default 1024 */
  readonly keyBytesMax: number;
  /** Largest value, in bytes after encoding. At most 1 GiB. @default 8388608 (8 MiB) */
  readonly valueBytesMax: number;
  /** Siblings that a key can have. @default 100 */
  readonly siblingCountMax: number;
  /** Longest context that a request accepts. @default 16384 */
  readonly contextBytesMax: number;
  /**
   * Messages that can wait in each queue of a node but that for control. Keep it well above N, or
   * requests that need all replies never succeed.
   * @default 10000
   */
  readonly mailboxCountMax: number;
  /**
   * Bytes of values and records that can wait in each of these queues.
   * @default 33554432 (32 MiB)
   */
  readonly mailboxBytesMax: number;
  /** Probes, gossip and the like that can wait at a node. @default 1000 */
  readonly controlCountMax: number;
  /**
   * Messages that the nodes of a thread handle in one turn, though each may handle 32. More raise
   * throughput and latency.
   * @default 512
   */
  readonly turnCountMax: number;
  /** Requests that a node coordinates at once. It refuses more. @default 10000 */
  readonly coordinatorCountMax: number;
  /** Unfinished requests of one client, waiting ones included. It refuses more. @default 524288 */
  readonly clientCountMax: number;
  /**
   * Requests that one client sends before earlier ones are answered; fewer while nodes are
   * overloaded. The others wait in the client.
   * @default 1024
   */
  readonly clientSentCountMax: number;
  /**
   * Requests that can wait in one client. With 0 a request that is too much for the nodes fails at
   * once.
   * @default 262144
   */
  readonly clientHeldCountMax: number;
  /** Bytes of values in the requests that wait in one client. @default 268435456 (256 MiB) */
  readonly clientHeldBytesMax: number;
  /** Bytes that a thread sends to another before that confirms some. @default 8388608 (8 MiB) */
  readonly linkCreditBytes: number;
  /**
   * Bytes that can wait in a thread while it may not send. Further messages are refused.
   * @default 33554432 (32 MiB)
   */
  readonly linkBacklogBytes: number;
  /**
   * Messages that simulated links can hold or delay, for each thread. The newest are dropped beyond
   * it.
   * @default 100000
   */
  readonly networkHeldCountMax: number;
  /**
   * Records that a node gathers in memory before it writes them in key order. More make writing
   * cheaper.
   * @default 262144
   */
  readonly bufferCountMax: number;
  /**
   * Bytes of these records, replaced ones included. Each of a node's two log files grows to about
   * this size, however little it holds: 640 MiB for five nodes. Less makes writing dearer.
   * @default 67108864 (64 MiB)
   */
  readonly bufferBytesMax: number;
  /**
   * JavaScript heap of one thread, at least 32 MiB. A thread that needs more is started again.
   * `--max-old-space-size` of Node.js replaces it.
   * @default 4294967296 (4 GiB)
   */
  readonly threadHeapBytesMax: number;
  /** Records that background work writes after each turn. More delay requests. @default 64 */
  readonly maintainCountMax: number;
  /**
   * Hints that a node keeps: writes for nodes that cannot be reached. A full node stands in for no
   * further key.
   * @default 1000000
   */
  readonly hintCountMax: number;
  /** Bytes of the hints that a node keeps for each partition. @default 67108864 (64 MiB) */
  readonly hintBytesMax: number;
  /** Hints that a node delivers before their owners confirm them. @default 64 */
  readonly handoffCountMax: number;
  /** Keys in one message when two nodes compare their copies. @default 256 */
  readonly syncCountMax: number;
  /** Deleted keys that a node removes for good in one round. @default 256 */
  readonly collectCountMax: number;
  /**
   * Unused version-vector entries that a record may have before they are removed. Each takes up
   * to 16 bytes of the record and of its contexts.
   * @default 32
   */
  readonly spentCountMax: number;
  /**
   * Memory for changes that a reader of `map.watch` has not taken yet.
   * @default 67108864 (64 MiB)
   */
  readonly watchBytesMax: number;
  /** Keys that a session remembers. @default 1024 */
  readonly sessionKeyCountMax: number;
  /**
   * Memory of all nodes for recently read records, which clients read without a message. 0 turns
   * this off; at most 64 GiB.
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
 * Periods of what nodes do by themselves, at least 1 ms. Shorter ones notice and repair sooner, and
 * cost more work. A node without requests looks once a second what is due, or more often if a
 * period is shorter.
 */
export interface Background {
  /** Time between two probes of a node that does not answer. @default 250 */
  readonly probeMs: number;
  /** Silence after which a node is probed; longer beyond nine nodes. @default 1000 */
  readonly idleProbeMs: number;
  /**
   * Time without an answer after which a node counts as down; more for one that is often slow.
   * Raise it if busy nodes are taken for dead.
   * @default 2000
   */
  readonly downMs: number;
  /** Time between two attempts to deliver hints to nodes that are back. @default 100 */
  readonly handoffMs: number;
  /** Time between two comparisons of a node's partitions with another owner's. @default 10000 */
  readonly antiEntropyMs: number;
  /**
   * Time in which a node reads all that it has, to find damage while others still have a sound
   * copy.
   * @default 86400000 (a day)
   */
  readonly scrubPeriodMs: number;
  /** Time between two attempts to remove the deleted keys of a partition for good. @default 5000 */
  readonly collectMs: number;
  /** Time between two exchanges with a random node about the ring. @default 1000 */
  readonly gossipMs: number;
  /**
   * Background work slows down while the 99th percentile of request latency is above this, or on a
   * slow machine above one and a half times what requests take without it.
   * @default 20
   */
  readonly latencyMsMax: number;
  /** Time over which that percentile is measured. @default 60000 */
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

/** Settings as a user writes them. Absent and `undefined` ones get defaults. */
export type Given<Settings> = {
  readonly [Name in keyof Settings]?: Settings[Name] | undefined;
};

/** Options of `Cluster.open`. */
export interface ClusterOptions {
  /** Folder for the files of nodes that have no `folder`. @default a temporary folder, removed on close */
  readonly dataDir?: string | undefined;
  /**
   * The nodes, or how many: then they are named `a`, `b`, … At most 1024. A data folder keeps its
   * own; nodes join and leave it by `cluster.plan()`.
   * @default 5
   */
  readonly nodes?: number | readonly NodeOptions[] | undefined;
  /**
   * Worker threads that the nodes share, up to 64 and at most one for each node. With durability
   * `normal` two take more writes a second, but more memory, and more processor time for each of
   * few. With 0 the nodes run in the program's thread: the cluster opens sooner, but no node
   * answers while the program is busy.
   * @default one for 8 nodes; 2 with durability `memory`; at most the number of cores or nodes, and 8
   */
  readonly threads?: number | undefined;
  /**
   * Equal parts of the ring (Q): a power of two from 8 to 65536, at least N. More spread the data
   * more evenly; fewer make scans faster, because a scan asks each. A data folder keeps its own.
   * @default 32 for up to 8 nodes, then 4 for each node and rounded up, at most 256
   */
  readonly partitions?: number | undefined;
  /**
   * How many copies a record has, and how many must answer: see [N, R, W](quorums.md).
   * @default { n: 3, r: 2, w: 2 }
   */
  readonly replication?: Given<Replication> | undefined;
  /** What a crash can destroy: see [Durability](quorums.md#durability). @default 'full' */
  readonly durability?: Durability | undefined;
  /**
   * Time after which a request that was sent fails without an answer. More than 0, at most an hour.
   * @default 5000
   */
  readonly requestTimeoutMs?: number | undefined;
  /**
   * Time without progress after which a thread is ended that starts, stops or changes its nodes.
   * Raise it for very slow disks. More than 0, at most an hour. While a thread loads on a busy
   * machine, the program's processor time counts, up to ten times this value.
   * @default 20000
   */
  readonly controlTimeoutMs?: number | undefined;
  /**
   * Time to wait for a data folder that is still open elsewhere, as in a predecessor that is
   * closing. At most an hour.
   * @default 0
   */
  readonly lockTimeoutMs?: number | undefined;
  /**
   * Whether a folder without a cluster gets a new one. Set false where there has to be data, so
   * that a disk that is not mounted is noticed.
   * @default true
   */
  readonly create?: boolean | undefined;
  /**
   * Lets [several processes](embed.md#from-several-processes) of this user open the folder. All
   * have to set it.
   * @default false
   */
  readonly shared?: boolean | undefined;
  /**
   * Whether this process may run the nodes of a shared folder. With false it waits for one that
   * does.
   * @default true
   */
  readonly host?: boolean | undefined;
  /**
   * Seed for the placement of keys, the choice of coordinators and simulated links. A data folder
   * keeps its own.
   * @default drawn at random
   */
  readonly seed?: number | undefined;
  /** Starts nodes again after their thread died. @default true */
  readonly restartNodes?: boolean | undefined;
  /**
   * Share of reads that ask all N owners instead of R, so that read repair finds outdated copies.
   * Reads from shared memory ask none. 0 to 1.
   * @default 0.01
   */
  readonly readRepairSample?: number | undefined;
  /**
   * Time after which a read asks one more owner, from 0.1 to an hour. `auto` is the recent 95th
   * percentile of answer times.
   * @default 'auto'
   */
  readonly hedgeAfterMs?: number | 'auto' | undefined;
  /**
   * The node that tells all others of a changed ring at once. `auto`: the first node that is up.
   * `pinned`: the first node, even while it is down. `off`: none; the news spreads by gossip alone.
   * @default 'auto'
   */
  readonly steward?: Steward | undefined;
  readonly background?: Given<Background> | undefined;
  readonly limits?: Given<Limits> | undefined;
}

/** {@link NodeOptions} with all defaults filled in. */
export interface NodeConfig {
  readonly id: string;
  /** The node's share of the partitions, relative to other nodes. */
  readonly weight: number;
  /** `null`: a rack of its own. */
  readonly rack: string | null;
  /** Absent for a node in `dataDir`. */
  readonly folder?: string;
}

/** {@link ClusterOptions} with all defaults filled in: checked, frozen, plain data. */
export interface ClusterConfig {
  /** `null`: a temporary folder. */
  readonly dataDir: string | null;
  /** At least one; no two have the same id. */
  readonly nodes: readonly NodeConfig[];
  readonly threads: number;
  readonly partitions: number;
  /** For buckets that have no replication of their own. */
  readonly replication: Replication;
  readonly durability: Durability;
  readonly requestTimeoutMs: number;
  readonly controlTimeoutMs: number;
  readonly lockTimeoutMs: number;
  readonly create: boolean;
  readonly shared: boolean;
  readonly host: boolean;
  readonly seed: number;
  readonly restartNodes: boolean;
  readonly readRepairSample: number;
  /** -1 is `auto`. */
  readonly hedgeAfterMs: number;
  readonly steward: Steward;
  readonly background: Background;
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
  const given = readOptions('option', options, clusterOptionNames);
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
    const problem =
      'create: a temporary folder is always new; name the one with the data with `dataDir`';
    throw new RingletError('RINGLET_OPTION_INVALID', problem);
  }
  if (!config.host && !config.shared) {
    const problem = 'host: only of a shared folder can another process run the nodes';
    throw new RingletError('RINGLET_OPTION_INVALID', `${problem}; set \`shared: true\` too`);
  }
  const { r, w } = config.replication;
  if (Math.max(r, w) > nodes.length) {
    throw new RingletError('RINGLET_QUORUM_IMPOSSIBLE', `R=${r}, W=${w} > nodes=${nodes.length}`);
  }
  if (config.threads > nodes.length) {
    throw invalidOption('threads', config.threads, `at most one per node (${nodes.length})`);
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
  const problem =
    durability === 'memory'
      ? "with durability 'memory' nodes have no files"
      : 'the other nodes would be in a temporary one; give each node a folder, or set `dataDir`';
  throw new RingletError('RINGLET_OPTION_INVALID', `folder: ${problem}`);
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
  if (r > n) throw new RingletError('RINGLET_QUORUM_IMPOSSIBLE', `R=${r} > N=${n}`);
  if (w > n) throw new RingletError('RINGLET_QUORUM_IMPOSSIBLE', `W=${w} > N=${n}`);
  const pr = checkPrimaries('pr', given.pr === undefined ? Math.min(defaults.pr, r) : given.pr);
  const pw = checkPrimaries('pw', given.pw === undefined ? Math.min(defaults.pw, w) : given.pw);
  if (pr > r) throw new RingletError('RINGLET_QUORUM_IMPOSSIBLE', `PR=${pr} > R=${r}`);
  if (pw > w) throw new RingletError('RINGLET_QUORUM_IMPOSSIBLE', `PW=${pw} > W=${w}`);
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
  if (synced > w) throw new RingletError('RINGLET_QUORUM_IMPOSSIBLE', `DW=${synced} > W=${w}`);
  return synced;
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
    const expected = `more than 0 and at most ${REQUEST_TIMEOUT_MS_MAX} ms`;
    throw invalidOption(name, timeoutMs, expected, 'RINGLET_OPTION_DEADLINE');
  }
  return timeoutMs;
}

/** Twenty years. A greater number is most likely a point in time, passed by mistake. */
export const TTL_MS_MAX = 20 * 365 * 86_400_000;

/** Checks a bucket's or a value's `ttlMs`. @throws {RingletError} RINGLET_OPTION_INVALID */
export function checkTtl(ttlMs: unknown): number {
  if (ttlMs === Number.POSITIVE_INFINITY || isNumber(ttlMs, 1, TTL_MS_MAX)) return ttlMs;
  throw invalidOption('ttlMs', ttlMs, `a number from 1 to ${TTL_MS_MAX}, or Infinity`);
}

const NODE_ID_PATTERN = /^[a-z0-9-]{1,63}$/;

function resolveNodes(nodes: number | readonly NodeOptions[] = 5): readonly NodeConfig[] {
  if (typeof nodes === 'number') {
    const count = checkWhole('nodes', nodes, 1, NODE_COUNT_MAX);
    const createNode = (_: unknown, index: number) =>
      Object.freeze({ id: nodeName(index), weight: 1, rack: null });
    return Object.freeze(Array.from({ length: count }, createNode));
  }
  if (!Array.isArray(nodes) || nodes.length === 0 || nodes.length > NODE_COUNT_MAX) {
    throw invalidOption('nodes', nodes, `a number or a list of 1 to ${NODE_COUNT_MAX} nodes`);
  }
  const seen = new Set<string>();
  const resolved = nodes.map((node: NodeOptions | string) => {
    if (typeof node === 'string') throw invalidOption('nodes', node, `{ id: ${show(node)} }`);
    const config = resolveNode(node);
    if (seen.has(config.id)) {
      throw new RingletError('RINGLET_NODE_ID', `node id ${show(config.id)} is given twice`);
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
  throw invalidOption('rack', rack, '[a-z0-9-]{1,63}');
}

/** @throws {RingletError} RINGLET_NODE_ID */
export function checkNodeId(id: unknown): asserts id is string {
  if (typeof id !== 'string' || !NODE_ID_PATTERN.test(id)) {
    throw new RingletError('RINGLET_NODE_ID', `node id ${show(id)} is not [a-z0-9-]{1,63}`);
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
  const given = readOptions<Given<T>>(what, options, known);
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
    `auto or a number from 0.1 to ${REQUEST_TIMEOUT_MS_MAX}`,
  );
}

/**
 * The plan of a simulation run: a flat object that describes the cluster, the workload and the
 * enabled faults. Because it is plain data, a plan can be printed, overridden field by field, and
 * shrunk to a minimal failing case.
 *
 * `lib/simulator/model-host/plan/draw-plan.ts` generates a plan from a seed.
 */
import { type Background, defaultBackground } from '../../../core/config/background.ts';
import type { ClusterConfig } from '../../../core/config/cluster-config.ts';
import type { ClusterOptions } from '../../../core/config/cluster-options.ts';
import type { InternalLimits, Limits } from '../../../core/config/limits.ts';
import type { Replication } from '../../../core/config/replication.ts';

/**
 * The names of all kinds of faults that `simulate` can inject.
 *
 * - Messages: `loss`, `duplication`, `reordering`, `delay`, `bandwidth`, `clog` (one link stalls) and `swizzle` (many links stall, and resume in another order).
 * - Network partitions: `partition`, `one-way` and `bridge` (two halves share one node).
 * - Nodes: `crash`, `thread-death`, `pause`, `slow-node`, `absence` (a long outage) and `lost-send` (a crash between a commit and its response).
 * - Disks: `power-loss`, `disk-full`, `io-error`, `sync-error`, `slow-disk`, `wipe`, `restore` (an old backup) and `clone` (another node's files).
 * - Corruption: `rot-record` (a value), `rot-hint`, `rot-journal` (the write-ahead log), `rot-meta` (a node's metadata) and `salvage` (ranges of keys).
 * - Clocks: `clock-skew`, `clock-jump` and `clock-freeze`.
 * - Membership: `join`, `leave`, `reweigh` and `remove` (a node that is permanently down).
 */
export const faultKinds = [
  'loss',
  'duplication',
  'reordering',
  'delay',
  'clog',
  'swizzle',
  'bandwidth',
  'partition',
  'one-way',
  'bridge',
  'crash',
  'thread-death',
  'lost-send',
  'absence',
  'pause',
  'wipe',
  'restore',
  'clone',
  'power-loss',
  'rot-record',
  'rot-hint',
  'rot-journal',
  'rot-meta',
  'disk-full',
  'io-error',
  'sync-error',
  'slow-disk',
  'slow-node',
  'clock-skew',
  'clock-jump',
  'clock-freeze',
  'join',
  'leave',
  'reweigh',
  'remove',
  'salvage',
] as const;

/** The name of a kind of fault that the simulator can inject. See {@link faultKinds}. */
export type FaultKind = (typeof faultKinds)[number];

/** The cluster limits that a plan sets. All other limits keep their defaults. */
const plannedLimits = [
  'siblingCountMax',
  'turnCountMax',
  'mailboxCountMax',
  'coordinatorCountMax',
  'clientSentCountMax',
  'clientHeldCountMax',
  'hintCountMax',
  'hintBytesMax',
  'handoffCountMax',
  'syncCountMax',
  'collectCountMax',
  'spentCountMax',
] as const;

/**
 * The complete configuration of one run of the built-in workload: the cluster, the workload and the
 * faults. {@link drawPlan} derives one from a seed.
 *
 * Fields that are also cluster options mean the same here, but have no defaults. The intervals of
 * background work are short, so that it happens within a run.
 */
export interface Plan
  extends Replication,
    Omit<Background, 'idleMs'>,
    Pick<Limits & InternalLimits, (typeof plannedLimits)[number]>,
    Pick<ClusterConfig, 'readRepairSample' | 'hedgeAfterMs' | 'steward'> {
  /** The seed for all random choices in the run. */
  readonly seed: number;

  /** The number of nodes, from 1 to 64. */
  readonly nodes: number;
  /** The number of simulated threads, at most one per node. */
  readonly threads: number;
  /**
   * The number of disks that the nodes share. Each disk fails as a whole. With 0 or 1, every node
   * has its own disk, and the cluster is not aware of disks. Seeds never enable this, so set it
   * explicitly.
   *
   * @default 0
   */
  readonly disks?: number;
  /**
   * The number of zones. The cluster has none if this is below 2 or above the number of nodes, or if
   * it has {@link disks}.
   *
   * @default 0
   */
  readonly zones?: number;
  /**
   * If true, majorities change during the run. The `join` and `leave` faults change several nodes at
   * once and may leave fewer than N, and buckets with local quorums use the default R and W.
   *
   * @default false
   */
  readonly resize?: boolean;
  /** The one-way latency between {@link zones}, from 0 to 250 milliseconds. @default 0 */
  readonly zoneLatencyMs?: number;
  /**
   * If true, and with three or more {@link zones}, one pair of them is {@link zoneLatencyMs} apart and
   * the seed gives each other pair a shorter latency.
   *
   * @default false
   */
  readonly unevenZones?: boolean;
  /**
   * If true, each bucket with a replica in all {@link zones} uses local quorums in one of them. R and
   * W are lowered to fit, unless {@link resize} is set.
   *
   * @default false
   */
  readonly local?: boolean;
  /** The number of clients, each with its own network address. */
  readonly clients: number;
  /** The number of ring partitions (Q in the Dynamo paper), a power of two from 8 to 65536. */
  readonly partitions: number;
  /**
   * The number of buckets that the keys are spread over. The first uses the plan's quorums, and
   * each of the others gets random quorums.
   */
  readonly buckets: number;
  /**
   * The durability level. With `full`, a power loss never loses acknowledged writes. With `normal`,
   * it can lose the most recent ones.
   */
  readonly durability: 'full' | 'normal';
  /**
   * The mean duration of an fsync in milliseconds, or 0 for none. It applies only with
   * `durability: 'full'`.
   */
  readonly syncMs: number;

  /**
   * The strategy that picks the next task when several are ready: first in, first out (`ordered`),
   * at random (`random`), or by random priorities (`priority`).
   */
  readonly scheduler: 'ordered' | 'random' | 'priority';
  /**
   * How many times during the run the simulator changes the random priorities that decide which
   * task runs next. It applies only with `scheduler: 'priority'`.
   */
  readonly changePoints: number;

  /**
   * The number of rounds of workload and faults. After each round, all faults are healed and all
   * invariants are checked.
   */
  readonly rounds: number;
  /** The total duration of all rounds, in milliseconds of virtual time. */
  readonly durationMs: number;
  /** The maximum number of requests per second that all simulated users together start. */
  readonly operationsPerSecond: number;
  /** The number of simulated users. Each has at most one request in flight. */
  readonly sessions: number;
  /** The number of distinct keys that the simulated users read and write. */
  readonly keys: number;
  /** The size of each value in bytes, at least 4. */
  readonly valueBytes: number;
  /** The fraction of operations that only read. The rest write, usually after a read. */
  readonly readShare: number;
  /**
   * The fraction of writes that are made without the context (version token) of an earlier read, so
   * that they do not replace existing values.
   */
  readonly blindShare: number;
  /**
   * The fraction of writes that pass an outdated context (version token), taken from an earlier
   * read by any simulated user.
   */
  readonly staleShare: number;
  /**
   * The fraction of writes based on a read that overwrite all concurrent values of the key, as
   * `bucket.set` does.
   */
  readonly setShare: number;
  /** The fraction of writes that are deletes. */
  readonly deleteShare: number;
  /**
   * The fraction of requests that pass their own quorum options (`r`, `w`, `pr`, `pw` or `strict`)
   * instead of using their bucket's.
   */
  readonly ownQuorumShare: number;
  /**
   * The interval between bursts of requests, in milliseconds. With 0, requests are not grouped into
   * bursts.
   */
  readonly burstMs: number;
  /**
   * The number of additional simulated users that write the items of a map instead of a bucket.
   *
   * @default 0
   */
  readonly mapSessions?: number;
  /**
   * The fraction of map writes that skip the coordinator even during link faults, pauses and ring
   * changes. All of them skip it while the cluster is healthy.
   *
   * @default 0
   */
  readonly directWriteShare?: number;
  /**
   * The fraction of operations that scan a bucket. A scan must either fail or agree with what
   * a get may return.
   *
   * @default 0
   */
  readonly scanShare?: number;
  /**
   * The size in bytes of the cache of map items and counts. With 0, maps cache nothing. A cache of a
   * few KiB evicts rows constantly.
   *
   * @default 32 MiB
   */
  readonly itemCacheBytes?: number;
  /**
   * The fraction of simulated users that use a `Session`, which guarantees monotonic reads and
   * read-your-writes.
   */
  readonly sessionShare: number;
  /** The request timeout, in milliseconds of virtual time. */
  readonly timeoutMs: number;
  /**
   * If true, all buckets use last-writer-wins. If false, the first bucket keeps siblings, and the
   * others may do either.
   */
  readonly lastWriterWins: boolean;

  /** The fraction of messages between nodes that are lost. It requires the `loss` fault. */
  readonly loss: number;
  /**
   * The fraction of messages between nodes that are duplicated. It requires the `duplication`
   * fault.
   */
  readonly duplication: number;
  /**
   * The fraction of messages between nodes that are delivered out of order. It requires the
   * `reordering` fault.
   */
  readonly reordering: number;
  /** The minimum latency between nodes, in milliseconds. It requires the `delay` fault. */
  readonly latencyMs: number;
  /**
   * The mean extra latency of a message in milliseconds, exponentially distributed. It requires the
   * `delay` fault.
   */
  readonly jitterMs: number;
  /** The bandwidth of each link, in bytes per second. It requires the `bandwidth` fault. */
  readonly bandwidth: number;

  /** The kinds of faults that may be injected. */
  readonly faults: readonly FaultKind[];
  /** The number of faults injected per second, not counting link settings such as `loss`. */
  readonly faultsPerSecond: number;
  /** The number of whole-disk faults injected per second. It requires {@link disks}. @default 0 */
  readonly diskFaultsPerSecond?: number;
  /**
   * If true, faults never destroy more replicas of a key than its quorum settings can tolerate, so
   * every acknowledged write must survive.
   */
  readonly isWithinModel: boolean;
  /**
   * If true, nodes randomly take code paths that are valid but rarely run, so that the simulation
   * tests them too. FoundationDB calls this technique `BUGGIFY`.
   */
  readonly buggify: boolean;
  /**
   * If true, the run continues after the faults are healed until the nodes have purged the deleted
   * keys (tombstone garbage collection).
   */
  readonly awaitsCollection: boolean;
  /**
   * If true, `ringlet sim` runs this seed twice and compares the fingerprints to check that it is
   * deterministic.
   */
  readonly checkReplay: boolean;
}

/** Returns the plan with threads, R, W, PR, PW and DW lowered as needed to fit its other fields. */
export function fitPlan(plan: Plan): Plan {
  const r = Math.min(plan.r, plan.n, plan.nodes);
  const w = Math.min(plan.w, plan.n, plan.nodes);
  const threads = Math.min(plan.threads, plan.nodes);
  const dw = Math.min(plan.dw ?? w, w);
  return { ...plan, threads, r, w, pr: Math.min(plan.pr, r), pw: Math.min(plan.pw, w), dw };
}

/** Returns the cluster options that a plan specifies. */
export function clusterOptionsOf(plan: Plan): ClusterOptions {
  const { nodes, threads, partitions, n, r, w, pr, pw, strict, hedgeAfterMs } = plan;
  // A simulated store has no idle cleanup.
  const periods = (Object.keys(defaultBackground) as (keyof Background)[]).filter(
    (name) => name !== 'idleMs',
  );
  return {
    nodes,
    threads,
    partitions,
    replication: { n, r, w, pr, pw, strict },
    durability: plan.durability,
    requestTimeoutMs: plan.timeoutMs,
    readRepairSample: plan.readRepairSample,
    hedgeAfterMs: hedgeAfterMs === -1 ? 'auto' : hedgeAfterMs,
    steward: plan.steward,
    background: Object.fromEntries(periods.map((name) => [name, plan[name]])),
    limits: Object.fromEntries(plannedLimits.map((name) => [name, plan[name]])),
  };
}

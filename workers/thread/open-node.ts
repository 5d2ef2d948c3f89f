/** Opens a node's store and creates the node actor on top of it. */
import { Node } from '../../actors/node.ts';
import { memoryOf } from '../../lib/client/host-read-caches.ts';
import type { ActorAddress } from '../../lib/core/base/address.ts';
import { assert } from '../../lib/core/base/assert.ts';
import type { Prng } from '../../lib/core/base/prng.ts';
import { drawIncarnation } from '../../lib/core/clock/version-vector.ts';
import { isRingletError } from '../../lib/core/errors.ts';
import { decodeMembershipState } from '../../lib/core/ring/membership-codec.ts';
import type { RingCache } from '../../lib/core/ring/ring-cache.ts';
import type { LowFactor } from '../../lib/core/runtime/low-factors.ts';
import type { NodeCell } from '../../lib/core/runtime/node-cell.ts';
import { isAmnesia, lossOf, mayBeCorrupt } from '../../lib/core/store/opening.ts';
import {
  type NodeStore,
  type NodeStoreOptions,
  openStoreSteps,
} from '../storage/store/open-store.ts';
import type { StoreProgress } from '../storage/store/store-files.ts';
import type { DiskSteps } from '../storage/wal/disk-steps.ts';
import type { FsyncScheduler } from '../storage/wal/fsync-scheduler.ts';
import { performance } from '../system/host-time.ts';
import { ioThreads } from '../system/io-threads.ts';
import type { NodeStart, ThreadTask } from '../transport/thread-messages.ts';

/**
 * The delay before a node starts to scrub, which would slow the first requests.
 */
const SCRUB_DELAY_MS = 1000;
/**
 * Nodes become idle together, and the fsyncs of hundreds of cleanups would delay the next request.
 * Each further group of nodes therefore waits a fraction of `idleMs` longer.
 */
const IDLE_GROUP_SIZE = 32;
const IDLE_GROUP_FRACTION = 1 / 4;

/** The dependencies that a node gets from its thread. */
export interface NodeEnvironment {
  readonly task: ThreadTask;
  readonly rings: RingCache;
  /** Returns the current number of nodes on all threads. */
  readonly nodeCount: () => number;
  /** Returns true if the given node runs on another thread. */
  readonly needsOtherThread: (other: ActorAddress) => boolean;
  /** The scheduler that fsyncs the WALs of all stores on the thread. */
  readonly fsyncScheduler: FsyncScheduler;
  /** Called periodically while the store is being opened or closed. */
  readonly onProgress: () => void;
  readonly onRebuildProgress: (node: string, progress: StoreProgress) => void;
  readonly onLowFactor: (found: LowFactor) => void;
  /** Overrides for the store's options, for tests. */
  readonly storeOptions: Partial<NodeStoreOptions>;
}

/**
 * Opens a store and creates its node, which loads its metadata and hints. If that read fails, the
 * store is reopened once as possibly corrupt (`isSuspect`), so that it is checked and then
 * quarantined or rejected.
 */
export function* openNode(
  start: NodeStart,
  random: Prng,
  environment: NodeEnvironment,
  signal: AbortSignal,
  isSecond = false,
): DiskSteps<{ store: NodeStore; actor: Node }> {
  signal.throwIfAborted();
  ioThreads.raiseLimit(start.ioThreadLimit ?? 0);
  const { address } = start.node;
  const { task, rings, needsOtherThread, onLowFactor } = environment;
  const isSuspect = start.isSuspect || isSecond;
  const memory = memoryOf(start.memory, address, environment.nodeCount());
  // The node would otherwise clear its cache in one step, which blocks the thread's other nodes.
  if (memory?.copies) yield* memory.copies.clearSteps();
  const store = yield* openStoreSteps({
    ...storeOptionsFor({ ...start, isSuspect }, random, environment),
    retainsReport: (report) => lossOf(report, start.isFounding) !== 'nothing',
  });
  // The list of nodes that are down may have changed while the store was opening.
  const { down, isFounding, isOpening = false } = start;
  const membership = { state: decodeMembershipState(start.membership), plan: [] };
  const ownLoss = lossOf(store.openReport, isFounding);
  const loss = !isAmnesia(ownLoss) && start.isBehind ? 'copies' : ownLoss;
  const found = { down, isOpening, loss, mayBeCorrupt: mayBeCorrupt(store.openReport) };
  const { config } = task;
  try {
    signal.throwIfAborted();
    const parts = { address, config, membership, rings, store, memory, needsOtherThread };
    return {
      store,
      actor: new Node({ ...parts, ...found, onLowFactor, scrubDelayMs: SCRUB_DELAY_MS }),
    };
  } catch (error) {
    yield* store.discardSteps();
    const isDone =
      isSecond || ownLoss !== 'nothing' || !isRingletError(error, 'RINGLET_STORE_FAILED');
    if (isDone) throw error;
    return yield* openNode(start, random, environment, signal, true);
  }
}

function storeOptionsFor(
  { node, peers, isSuspect }: NodeStart,
  random: Prng,
  { task, nodeCount, fsyncScheduler, onProgress, onRebuildProgress, storeOptions }: NodeEnvironment,
): NodeStoreOptions {
  const { config, clusterId, bootId } = task;
  const idleGroup = Math.floor((node.address % nodeCount()) / IDLE_GROUP_SIZE);
  const periodMs = config.background.idleMs * (1 + idleGroup * IDLE_GROUP_FRACTION);
  return {
    path: node.storePath,
    markPath: node.markPath,
    note: node.note,
    clusterId,
    nodeId: node.id,
    durability: node.durability,
    writesDirectly: node.writesDirectly,
    hasPeers: peers === 'some',
    acceptsPowerLoss: peers === 'unsure',
    limits: config.limits,
    memory: config.memory,
    nodeCount,
    createIncarnation: () => drawIncarnation(random),
    bootId,
    idle: { periodMs, now: () => performance.now() },
    isSuspect,
    onProgress,
    fsyncScheduler,
    partitionCount: config.partitions,
    onRebuildProgress: (progress) => onRebuildProgress(node.id, progress),
    ...storeOptions,
  };
}

/** Returns the node actor inside a cell, which is the runtime's container for one running node. */
export function nodeOf({ actor }: NodeCell): Node {
  assert(actor instanceof Node, 'threads run nodes');
  return actor;
}

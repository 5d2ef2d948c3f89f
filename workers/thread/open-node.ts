/** Opens the store of a node and creates the node on it. */
import { Node } from '../../actors/node.ts';
import { memoryOf } from '../../lib/api/client/host-read-caches.ts';
import type { ActorAddress } from '../../lib/core/base/address.ts';
import { assert } from '../../lib/core/base/assert.ts';
import type { Prng } from '../../lib/core/base/prng.ts';
import { drawIncarnation } from '../../lib/core/clock/version-vector.ts';
import { isRingletError } from '../../lib/core/errors.ts';
import type { RingCache } from '../../lib/core/ring/ring-cache.ts';
import type { NodeCell } from '../../lib/core/runtime/node-cell.ts';
import { lossOf } from '../../lib/core/store/opening.ts';
import { type NodeStore, type NodeStoreOptions, openNodeStore } from '../store/open-store.ts';
import type { NodeStart, ThreadTask } from '../transport/thread-messages.ts';
import type { FsyncScheduler } from '../wal/fsync-scheduler.ts';

/**
 * A node reads all that it has stored soon after its start, and the first requests would wait for that: after a kill, with
 * 100,000 items, the first answer took twice as long.
 */
const SCRUB_DELAY_MS = 1000;

/** The parts that a node gets from its thread. */
interface NodeEnvironment {
  readonly task: ThreadTask;
  readonly rings: RingCache;
  /** True for a node on another thread. */
  readonly needsOtherThread: (other: ActorAddress) => boolean;
  /** Syncs the logs of all the thread's stores. */
  readonly fsyncScheduler: FsyncScheduler;
  /** Called again and again while the store is opened or closed. */
  readonly onProgress: () => void;
  /** Changes to the options of the store, for tests. */
  readonly storeOptions: Partial<NodeStoreOptions>;
}

/**
 * Opens a store, and creates its node, which reads its notes and hints from it. If the node meets
 * damage there, the store is opened a second time as suspect: it is then checked, and set aside or
 * refused.
 */
export function openNode(
  start: NodeStart,
  random: Prng,
  environment: NodeEnvironment,
  isSecond = false,
): { store: NodeStore; actor: Node } {
  const { down, isFounding, membership } = start;
  const { address } = start.node;
  const { task, rings, needsOtherThread } = environment;
  const store = openStore(start, random, environment);
  const ownLoss = lossOf(store.openReport, isFounding);
  const loss = ownLoss === 'nothing' && start.isBehind ? 'copies' : ownLoss;
  const found = { down, isFounding, loss };
  const memory = memoryOf(start.memory, address);
  const { config } = task;
  try {
    const parts = { address, config, membership, rings, store, memory, needsOtherThread };
    return { store, actor: new Node({ ...parts, ...found, scrubDelayMs: SCRUB_DELAY_MS }) };
  } catch (error) {
    store.discard();
    const isDone =
      isSecond || ownLoss !== 'nothing' || !isRingletError(error, 'RINGLET_STORE_FAILED');
    if (isDone) throw error;
    return openNode({ ...start, isSuspect: true }, random, environment, true);
  }
}

function openStore(
  { node, peers, isSuspect }: NodeStart,
  random: Prng,
  { task, fsyncScheduler, onProgress, storeOptions }: NodeEnvironment,
): NodeStore {
  const { config, clusterId, bootId } = task;
  return openNodeStore({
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
    createIncarnation: () => drawIncarnation(random),
    bootId,
    isSuspect,
    onProgress,
    fsyncScheduler,
    ...storeOptions,
  });
}

/** The node in a cell. */
export function nodeOf({ actor }: NodeCell): Node {
  assert(actor instanceof Node, 'threads run nodes');
  return actor;
}

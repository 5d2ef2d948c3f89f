/**
 * Divides a cluster's memory budget (`limits.memoryBytesMax`) among its buffers, caches, queues and
 * heaps, and derives the defaults of the limits that depend on it.
 *
 * Invariant: only a budget that the user has set can be rejected as too small.
 */

import { RingletError } from '../errors.ts';
import { defaultLimits, type Limits } from './limits.ts';

/** The shares of a memory budget in bytes. Each share is the total for all nodes and threads. */
export interface MemoryPlan {
  /** The memory budget. */
  readonly budgetBytes: number;
  /** Whether the budget was set, derived from the container's limit, or is the general default. */
  readonly source: 'option' | 'container' | 'default';
  /** The share of the active and frozen write buffers, including their indexes. */
  readonly writeBufferBytes: number;
  /** The share of SQLite's page caches. */
  readonly pageCacheBytes: number;
  /** The share of the read cache, which equals `limits.sharedBytesMax`. */
  readonly readCacheBytes: number;
  /** The share of the cache of map items. */
  readonly itemCacheBytes: number;
  /** The share of queued requests and messages. */
  readonly queueBytes: number;
  /** The share of code, JavaScript heaps and the fixed state of each node. */
  readonly heapBytes: number;
}

/** The numbers of nodes and worker threads that share a budget. */
interface ClusterSize {
  readonly nodeCount: number;
  readonly threadCount: number;
}

const MIB = 2 ** 20;

/** The plan of the default budget. Other budgets keep the proportions of its buffers and caches. */
export const defaultMemoryPlan: MemoryPlan = Object.freeze({
  budgetBytes: defaultLimits.memoryBytesMax,
  source: 'default',
  writeBufferBytes: 640 * MIB,
  pageCacheBytes: 80 * MIB,
  readCacheBytes: defaultLimits.sharedBytesMax,
  itemCacheBytes: 32 * MIB,
  queueBytes: 256 * MIB,
  heapBytes: 144 * MIB,
});

/** The part of a container's limit that the default budget takes. */
const CONTAINER_FRACTION = 0.6;
/** The smallest total of the buffers and caches. */
const DATA_BYTES_MIN = 11 * MIB;
/** The memory of a node with empty buffers and caches. */
const NODE_BYTES = MIB;
/** The memory of an idle worker thread. */
const THREAD_BYTES = 12 * MIB;
/** The default plan gives this many nodes full write buffers, and includes their fixed state. */
export const PLANNED_NODE_COUNT = 5;
/** Larger write buffers would make closing and crash recovery too slow. */
const BUFFER_SCALE_MAX = 4;

/**
 * Returns the plan and the complete limits.
 *
 * @param given The validated limits that the user has set. They are returned unchanged.
 * @param containerBytes The memory limit of the process, or 0 if it has none.
 * @throws {RingletError} RINGLET_OPTION_INVALID if the given budget is too small
 */
export function planMemory(
  given: Partial<Limits>,
  size: ClusterSize,
  containerBytes = 0,
): { readonly memory: MemoryPlan; readonly limits: Limits } {
  const base = defaultMemoryPlan;
  const isSet = given.memoryBytesMax !== undefined;
  const allowedBytes = Math.floor((CONTAINER_FRACTION * (containerBytes || Infinity)) / MIB) * MIB;
  const targetBytes = given.memoryBytesMax ?? Math.min(allowedBytes, base.budgetBytes);
  const { valueBytesMax = defaultLimits.valueBytesMax, sharedBytesMax = 0 } = given;
  if (isSet)
    checkMemoryBudget({ memoryBytesMax: targetBytes, valueBytesMax, sharedBytesMax }, size);

  const budgetScale = targetBytes / base.budgetBytes;
  const queueBytes = Math.floor(Math.min(1, budgetScale) * base.queueBytes);
  const spareBytes = targetBytes - queueBytes;
  const dataBytes = Math.max(DATA_BYTES_MIN, spareBytes - expectedHeapBytes(targetBytes, size));
  const otherBaseBytes = base.writeBufferBytes + base.pageCacheBytes + base.itemCacheBytes;
  const readShare = (dataBytes * base.readCacheBytes) / (otherBaseBytes + base.readCacheBytes);
  const readCacheBytes = given.sharedBytesMax ?? Math.min(2 ** 36, Math.floor(readShare));
  // A larger read cache takes memory from the other shares of a set budget, and adds to a default.
  const otherBytes = dataBytes - (isSet ? Math.max(readShare, readCacheBytes) : readShare);
  const scale = Math.max(DATA_BYTES_MIN / 2, otherBytes) / otherBaseBytes;
  const askedBufferScale = isSet
    ? 0
    : ((given.bufferBytesMax ?? 0) / defaultLimits.bufferBytesMax) *
      (size.nodeCount / PLANNED_NODE_COUNT);
  const shares = {
    writeBufferBytes: Math.floor(Math.max(scale, askedBufferScale) * base.writeBufferBytes),
    pageCacheBytes: Math.floor(scale * base.pageCacheBytes),
    readCacheBytes,
    itemCacheBytes: Math.floor(scale * base.itemCacheBytes),
    queueBytes,
  };
  const sharedOutBytes = Object.values(shares).reduce((sum, bytes) => sum + bytes);
  const budgetBytes = isSet
    ? targetBytes
    : Math.max(
        targetBytes,
        sharedOutBytes + spareBytes - dataBytes,
        minimumBudgetBytes({ valueBytesMax, sharedBytesMax: readCacheBytes }, size),
      );
  const source = isSet ? 'option' : targetBytes < base.budgetBytes ? 'container' : 'default';
  const heapBytes = Math.max(0, budgetBytes - sharedOutBytes);
  const bufferScale = Math.min(BUFFER_SCALE_MAX, Math.max(1, scale));
  return {
    memory: Object.freeze({ budgetBytes, source, ...shares, heapBytes }),
    limits: Object.freeze({
      ...defaultLimits,
      memoryBytesMax: budgetBytes,
      sharedBytesMax: readCacheBytes,
      bufferBytesMax: Math.floor(bufferScale * defaultLimits.bufferBytesMax),
      bufferCountMax: Math.floor(bufferScale * defaultLimits.bufferCountMax),
      ...given,
    }),
  };
}

/** Estimates the memory of code, heaps and nodes under load. A small budget has smaller heaps. */
function expectedHeapBytes(budgetBytes: number, size: ClusterSize): number {
  const commonBytes = Math.min(defaultMemoryPlan.heapBytes, 64 * MIB + Math.floor(budgetBytes / 6));
  if (size.nodeCount <= PLANNED_NODE_COUNT && budgetBytes >= defaultMemoryPlan.budgetBytes)
    return commonBytes;
  const nodeBytes = Math.max(0, size.nodeCount - PLANNED_NODE_COUNT) * NODE_BYTES;
  return commonBytes + nodeBytes + Math.max(0, size.threadCount - 1) * THREAD_BYTES;
}

type SizeLimits = Pick<Limits, 'valueBytesMax' | 'sharedBytesMax'>;

function minimumBudgetBytes(limits: SizeLimits, { nodeCount, threadCount }: ClusterSize): number {
  const fixedBytes = 8 * MIB + Math.max(2, threadCount) * THREAD_BYTES + nodeCount * NODE_BYTES;
  return Math.ceil((fixedBytes + 3 * limits.valueBytesMax + limits.sharedBytesMax) / MIB) * MIB;
}

/** @throws {RingletError} RINGLET_OPTION_INVALID if the budget is too small for the cluster */
function checkMemoryBudget(
  limits: SizeLimits & Pick<Limits, 'memoryBytesMax'>,
  size: ClusterSize,
): void {
  const minimum = minimumBudgetBytes(limits, size);
  if (limits.memoryBytesMax >= minimum) return;
  throw new RingletError('RINGLET_OPTION_INVALID', `The minimum memory budget is ${minimum} bytes`);
}

/**
 * The smallest memory budget that a cluster accepts.
 *
 * Invariant: the minimum does not depend on the machine, so a budget that allows a join also allows
 * the larger cluster to reopen.
 */

import { RingletError } from '../errors.ts';
import { defaultLimits, type Limits } from './limits.ts';

/** The numbers of nodes and worker threads that share a budget. */
export interface ClusterSize {
  readonly nodeCount: number;
  readonly threadCount: number;
}

const MIB = 2 ** 20;
/** The memory that is reserved for each node beyond {@link BASE_NODE_COUNT}. */
export const NODE_BYTES: number = 1.5 * MIB;
/** The memory that is reserved for each additional worker thread. */
export const THREAD_BYTES: number = 12 * MIB;
/** Every budget has room for the default number of nodes. */
export const BASE_NODE_COUNT = 5;
/** The memory of the code, the heaps and the smallest buffers of {@link BASE_NODE_COUNT} busy nodes. */
const BASE_BYTES = 96 * MIB;
/** The largest value must fit once for each of three replicas. */
const VALUE_COUNT = 3;

/** Returns the minimum budget in bytes, which is a whole number of MiB. */
export function minimumBudgetBytes(
  { valueBytesMax = defaultLimits.valueBytesMax, sharedBytesMax = 0 }: Partial<Limits>,
  { nodeCount, threadCount }: ClusterSize,
): number {
  // With enough cores, a cluster has one thread for every eight nodes by default, up to eight.
  const threadCountMax = Math.max(threadCount, Math.min(8, Math.ceil(nodeCount / 8)));
  const workingBytes =
    Math.max(0, threadCountMax - 2) * THREAD_BYTES +
    Math.max(0, nodeCount - BASE_NODE_COUNT) * NODE_BYTES +
    VALUE_COUNT * valueBytesMax;
  return BASE_BYTES + Math.ceil(Math.max(workingBytes, sharedBytesMax) / MIB) * MIB;
}

/** Returns the reason that `limits.memoryBytesMax` is too small, or `null` if it is enough or unset. */
export function findBudgetProblem(limits: Partial<Limits>, size: ClusterSize): string | null {
  const { memoryBytesMax, valueBytesMax = defaultLimits.valueBytesMax } = limits;
  const minimum = minimumBudgetBytes(limits, size);
  if (memoryBytesMax === undefined || memoryBytesMax >= minimum) return null;
  const nodes = size.nodeCount === 1 ? '1 node' : `${size.nodeCount} nodes`;
  const threads = size.threadCount > 2 ? ` on ${size.threadCount} threads` : '';
  const need =
    minimum > minimumBudgetBytes({ valueBytesMax }, size)
      ? `a read cache of ${limits.sharedBytesMax} bytes (\`limits.sharedBytesMax\`)`
      : `${nodes}${threads} and values of up to ${valueBytesMax} bytes (\`limits.valueBytesMax\`)`;
  return `the memory budget is ${memoryBytesMax} bytes, but the minimum is ${minimum} bytes (${minimum / MIB} MiB) for ${need}`;
}

/** @throws {RingletError} RINGLET_OPTION_INVALID if `limits.memoryBytesMax` is set and too small */
export function checkBudget(limits: Partial<Limits>, size: ClusterSize): void {
  const problem = findBudgetProblem(limits, size);
  if (problem === null) return;
  throw new RingletError('RINGLET_OPTION_INVALID', `Invalid limits.memoryBytesMax: ${problem}`, {
    advice: 'Raise `limits.memoryBytesMax` (`--memory-budget` on the command line), or omit it.',
  });
}

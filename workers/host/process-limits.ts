/**
 * Checks that the process has enough file descriptors and memory for nodes that are about to start.
 *
 * Invariant: only nodes that cannot run are rejected, so the figures here are lower bounds.
 */

import type { Durability } from '../../lib/core/config/durability.ts';
import { RingletError } from '../../lib/core/errors.ts';
import { countAvailableFiles } from '../system/open-files.ts';
import { fileLimitAdvice } from '../system/system-errors.ts';
import { virtualHost } from '../system/virtual-host.ts';

const IS_WINDOWS = process.platform === 'win32';
/** The descriptors that a store always needs. On Windows, SQLite's two files use handles instead. */
const NODE_FILE_COUNT = IS_WINDOWS ? 5 : 7;
/** The advised limit also has room for background checkpoints, backups and the application. */
const ADVISED_NODE_FILE_COUNT = 20;
const ADVISED_BASE_FILE_COUNT = 1024;

const MIB = 2 ** 20;
/** Even an empty node needs this much memory, including the headroom of its heap. */
const NODE_BYTES_MIN = MIB / 4;
const ADVISED_NODE_BYTES = 2 * MIB;
const ADVISED_BASE_BYTES = 256 * MIB;

/**
 * @param startingCount The number of nodes that are about to start.
 * @param totalCount The number of nodes that the cluster will then have.
 * @throws {RingletError} RINGLET_STORE_FAILED for file descriptors, RINGLET_OPTION_INVALID for memory
 */
export function checkProcessLimits(
  durability: Durability,
  startingCount: number,
  totalCount: number = startingCount,
): void {
  checkContainer(totalCount);
  if (durability === 'memory' || virtualHost !== null) return;
  // Opening a store briefly needs one more descriptor, to fsync its directory.
  const neededCount = NODE_FILE_COUNT * startingCount + 1;
  const availableCount = countAvailableFiles(neededCount);
  if (availableCount === neededCount) return;
  const nodes = startingCount === 1 ? 'a node' : `${startingCount} nodes`;
  const problem = `Starting ${nodes} needs at least ${neededCount} file descriptors, but the process can open only ${availableCount} more (EMFILE: too many open files)`;
  const limit = ADVISED_BASE_FILE_COUNT + ADVISED_NODE_FILE_COUNT * totalCount;
  const advice = fileLimitAdvice(limit);
  throw new RingletError('RINGLET_STORE_FAILED', problem, { advice, definite: true });
}

function checkContainer(nodeCount: number): void {
  const containerBytes = process.constrainedMemory();
  if (!containerBytes || containerBytes > nodeCount * NODE_BYTES_MIN) return;
  const problem = `${nodeCount} nodes do not fit in the container's memory limit of ${Math.floor(containerBytes / MIB)} MiB`;
  const advisedBytes = ADVISED_BASE_BYTES + ADVISED_NODE_BYTES * nodeCount;
  const advice = `Raise the limit to about ${advisedBytes / MIB} MiB, or use fewer nodes.`;
  throw new RingletError('RINGLET_OPTION_INVALID', problem, { advice });
}

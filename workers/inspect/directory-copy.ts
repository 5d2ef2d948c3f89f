/**
 * Makes a temporary copy of a data directory that is read-only or open in another process. A
 * command that only reads can open the copy instead.
 *
 * Invariants:
 * 1. The source's stores are not modified, and its owner never waits.
 * 2. Each node's files are a consistent snapshot, but different nodes are copied at different
 *    times. A reader must therefore compare all replicas of a record.
 */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { quote, RingletError } from '../../lib/core/errors.ts';
import { asCopy, writeCluster } from '../directory/cluster-file.ts';
import { searchCluster } from '../directory/cluster-search.ts';
import { directoryError, explainError, noClusterError } from '../directory/directory-error.ts';
import type { HeldDirectory } from '../directory/directory-lock.ts';
import {
  checkDirectory,
  createMarksDirectory,
  storeFilesIn,
} from '../directory/directory-names.ts';
import { openTemporaryDirectory, removeAbandonedDirectories } from '../directory/held-directory.ts';
import { locateNode } from '../directory/node-location.ts';
import { copyStore } from '../store/store-copy.ts';
import { isDiskFull } from '../store/store-errors.ts';

/**
 * Copies a data directory to a temporary directory, which is removed when it is closed.
 *
 * @param parent The directory in which to create the copy. The default is the system's temporary
 * directory.
 * @throws {RingletError} RINGLET_DATADIR_LOCKED if the source changes faster than it can be copied,
 * RINGLET_DISK_FULL, RINGLET_DATADIR, RINGLET_STORE_CORRUPT
 */
export async function copyDirectory(
  name: string,
  signal: AbortSignal,
  parent?: string,
): Promise<HeldDirectory> {
  const source = checkDirectory(name, fs.constants.R_OK | fs.constants.X_OK);
  // Copies that killed processes have left behind would otherwise fill the disk.
  await removeAbandonedDirectories(parent);
  const temporary = openTemporaryDirectory(parent);
  const target = path.join(temporary.path, 'data');
  try {
    fs.mkdirSync(target, { mode: 0o700 });
    // `cluster.json` is copied first, because it lists a node before the node has files.
    const found = searchCluster([source]);
    if (found === null) throw noClusterError(source);
    writeCluster(target, asCopy(found.cluster));
    createMarksDirectory(target);
    for (const { id } of found.cluster.members) {
      const { path: directory, problem } = locateNode(found, id);
      if (problem === null) await copyNode(directory, target, id, signal);
    }
    return { ...temporary, path: target };
  } catch (error) {
    temporary.close();
    if (isDiskFull(error)) throw noRoomError(source, path.dirname(temporary.path), error);
    throw explainError(source, error);
  }
}

/**
 * Returns the error for a full disk. It names the directory of the copy, because the source's disk
 * may have space.
 */
function noRoomError(source: string, parent: string, cause: unknown): RingletError {
  const isUsual = parent === fs.realpathSync(os.tmpdir());
  const other = isUsual ? ', or set TMPDIR to a directory on another disk' : '';
  const problem = `There is not enough space in ${quote(parent)} for a temporary copy of ${quote(source)}`;
  const advice = `Free up space there${other}.`;
  return new RingletError('RINGLET_DISK_FULL', problem, { cause, advice });
}

async function copyNode(
  source: string,
  target: string,
  nodeId: string,
  signal: AbortSignal,
): Promise<void> {
  const files = storeFilesIn(source, nodeId);
  const { isConsistent: isWhole } = await copyStore(files, storeFilesIn(target, nodeId), signal);
  if (isWhole) return;
  const problem = 'the store is changing faster than it can be copied';
  const advice =
    'Retry when the write load is lower, or call `cluster.backup()` in the process that has it open.';
  throw directoryError('RINGLET_DATADIR_LOCKED', files.storePath, problem, advice);
}

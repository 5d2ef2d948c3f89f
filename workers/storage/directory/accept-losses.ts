/**
 * Disaster recovery for `ringlet recover`. After the user has confirmed a loss of data that
 * prevents the cluster from opening, this file updates the data directories so that the cluster
 * opens with the remaining data.
 *
 * Invariants:
 * 1. No store is lost. Each one stays in use, is renamed, or is copied before it is deleted.
 * 2. The cluster gets a new generation, so an abandoned directory is never used again.
 */
import fs from 'node:fs';
import path from 'node:path';
import { renameFile } from '../../system/rename-file.ts';
import { syncFile } from '../../system/sync-files.ts';
import { copyStore } from '../store/store-copy.ts';
import { type ClusterFile, findCluster, findSpare, writeCluster } from './cluster-file.ts';
import { examineDirectory, OF_OTHER_CLUSTER } from './cluster-search.ts';
import {
  type DataDirectory,
  openDataDirectory,
  removeFiles,
  setAsideFiles,
} from './data-directory.ts';
import { attempt, directoryError, explainError, troubleError } from './directory-error.ts';
import {
  CLUSTER_FILE,
  markPathIn,
  storeFiles,
  storeFilesIn,
  syncDirectoryEntries,
} from './directory-names.ts';
import { holdDirectory } from './held-directory.ts';
import { awaitOwnerExits } from './hold-cluster.ts';
import { hasBeenOpened, markAsOpened } from './manifest/torn-copy.ts';
import { awaitOwnerExit } from './owner-exit.ts';
import { isSameDirectory } from './real-paths.ts';

interface Acceptance {
  /** The content of `cluster.json` from before the user was asked to confirm. */
  readonly cluster: ClusterFile;
  readonly lost: readonly string[];
  /** The lost nodes whose files belong to another node or cluster. */
  readonly foreign: readonly string[];
  /** The new directory for each node that moves, by node ID. The node need not be lost. */
  readonly moves: ReadonlyMap<string, string>;
  /** Called when the nodes have moved, and before the evidence of their losses is removed. */
  readonly beforeReset?: (directory: DataDirectory) => void;
}

/**
 * Moves and resets nodes as the user has confirmed, so that the cluster can be opened again.
 *
 * @param name Any existing data directory of the cluster.
 * @throws {RingletError} RINGLET_DATADIR*, RINGLET_DISK_FULL
 */
export async function acceptLosses(name: string, acceptance: Acceptance): Promise<void> {
  const { cluster, lost, foreign, moves } = acceptance;
  if (examineDirectory(name).file === null && findSpare(name) !== null) {
    await whileHeld(name, (directory) => writeCluster(directory, cluster));
  }
  // A torn copy of a backup would otherwise be rejected.
  if (!hasBeenOpened(name, cluster)) await whileHeld(name, (one) => markAsOpened(one, cluster));
  const options = { shape: cluster, asked: [], clusterId: cluster.clusterId };
  const exitedOwners = await awaitOwnerExits(name, options);
  const directory = openDataDirectory(name, options, { exitedOwners });
  const { directories, progressTracker } = directory;
  try {
    if (directories.cluster.revision !== cluster.revision) {
      throw directoryError(
        'RINGLET_DATADIR_LOCKED',
        name,
        'another process opened the cluster while it was being recovered',
        'Stop that process, then run `ringlet recover` again.',
      );
    }
    for (const { path, status, nodes } of directories.reports) {
      const isNeeded = nodes.some((id) => !moves.has(id));
      if (status === 'foreign' && isNeeded) await setDirectoryAside(path, cluster.clusterId);
    }
    for (const [id, folder] of moves) await moveNode(directory, id, folder);
    acceptance.beforeReset?.(directory);
    for (const id of lost) {
      await directories.recreateDirectoryOf(id, moves.has(id));
      progressTracker.forget(id);
      if (foreign.includes(id)) directory.setAside(id);
      // The store's high-water mark is deleted, because the store would otherwise detect the
      // accepted loss again. The store then opens with its remaining data.
      const folder = directories.pathOf(id);
      attempt(folder, () => fs.rmSync(markPathIn(folder, id), { force: true }));
    }
    directories.change({ generation: directories.cluster.generation + 1 });
    await directories.saved();
    for (const { path, status, detail } of directories.reports) {
      if (status !== 'ok') throw troubleError(path, { status, detail });
    }
  } finally {
    directory.close();
  }
}

async function whileHeld(name: string, work: (directory: string) => void): Promise<void> {
  const held = holdDirectory(name, { exitedOwner: await awaitOwnerExit(path.resolve(name)) });
  try {
    attempt(name, () => work(held.path));
  } finally {
    held.close();
  }
}

/**
 * Renames the files that an older generation of this cluster left in a directory. Using them would
 * resurrect deleted keys.
 */
async function setDirectoryAside(name: string, clusterId: string): Promise<void> {
  const old = findCluster(name);
  if (old?.clusterId !== clusterId) {
    const advice = "Give this cluster's nodes another directory with `--folder NODE=PATH`.";
    throw directoryError('RINGLET_DATADIR_FOREIGN', name, OF_OTHER_CLUSTER, advice);
  }
  await whileHeld(name, (directory) => {
    for (const { id } of old.members) {
      setAsideFiles(directory, id);
      fs.rmSync(markPathIn(directory, id), { force: true });
    }
    const file = path.join(directory, CLUSTER_FILE);
    renameFile(file, `${file}.removed-${old.generation}-${old.revision}`);
    syncDirectoryEntries(directory);
  });
}

/**
 * Moves a node's files. `cluster.json` lists the old directory until the files are durable in the
 * new one.
 */
async function moveNode(directory: DataDirectory, id: string, folder: string): Promise<void> {
  const { directories } = directory;
  const source = directories.pathOf(id);
  if (isSameDirectory(source, folder)) return;
  const mayRemove = directories.isUsable(id);
  await directories.addNode({ id, weight: 1, rack: null, folder }, async (target) => {
    attempt(target, () => setAsideFiles(target, id));
    if (!directories.isReadable(id)) return;
    try {
      await copyStore(storeFilesIn(source, id), storeFilesIn(target, id));
      for (const file of storeFiles(id)) syncFile(path.join(target, file));
      syncDirectoryEntries(target);
    } catch (error) {
      removeFiles(target, id);
      throw explainError(target, error);
    }
  });
  if (mayRemove && directories.isHealthy(id)) removeFiles(source, id);
}

/**
 * Opens the data directory of a cluster, which holds `cluster.json`, the nodes' files and the lock.
 * A cluster may have several data directories on different disks (see `cluster-directories.ts`).
 *
 * Invariants:
 * 1. A directory has one owner at a time (see `directory-lock.ts`).
 * 2. `cluster.json` lists a node from before its files are created until after they are removed.
 */

import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { checkNodeId } from '../../../lib/core/config/node-options.ts';
import { isRingletError, RingletError } from '../../../lib/core/errors.ts';
import { readBootId } from '../../system/boot-id.ts';
import { renameFile } from '../../system/rename-file.ts';
import { virtualHost } from '../../system/virtual-host.ts';
import { checkHeader, hasCompanion, setAside } from '../store/store-file.ts';
import type { StoreFiles } from '../store/store-files.ts';
import { runBlocking } from '../wal/disk-steps.ts';
import { ClusterDirectories, type HeldCluster } from './cluster-directories.ts';
import { type ClusterMembers, type ClusterShape, newCluster } from './cluster-file.ts';
import { attempt } from './directory-error.ts';
import {
  checkNodeLinks,
  createMarksDirectory,
  storeFiles,
  storeFilesIn,
  storePathIn,
  syncDirectoryEntries,
} from './directory-names.ts';
import { TEMPORARY_PREFIX } from './held-directory.ts';
import { type HoldOptions, holdCluster } from './hold-cluster.ts';
import type { ShapeOptions } from './matching-cluster.ts';
import { ProgressTracker } from './progress-tracker.ts';

/** A data directory that this process has opened and locked. */
export interface DataDirectory {
  /** The real path of the directory through which the cluster was opened. */
  readonly path: string;
  readonly clusterId: string;
  readonly shape: ClusterShape;
  /** The cluster's members at the time when the directory was opened. */
  readonly found: ClusterMembers;
  /** True if the cluster was just created, so that no node has written to the directory yet. */
  readonly isNew: boolean;
  /** Identifies the current boot of the machine (see {@link readBootId}). */
  readonly bootId: string;
  readonly directories: ClusterDirectories;
  readonly progressTracker: ProgressTracker;
  /** Returns the paths of a node's files. @throws {RingletError} RINGLET_NODE_ID */
  filesOf(nodeId: string): StoreFiles;
  /**
   * Atomically replaces the members in `cluster.json`. The change is durable once
   * `directories.saved()` resolves.
   *
   * @throws {RingletError} RINGLET_DATADIR
   */
  saveMembers(members: ClusterMembers): Promise<void>;
  /**
   * Deletes the files of a node. The node must not be running.
   *
   * @throws {RingletError} RINGLET_DATADIR
   */
  removeFiles(nodeId: string): void;
  /**
   * Renames a node's files, if it has any. They are kept because they may hold records that no
   * other node has.
   */
  setAside(nodeId: string): void;
  /**
   * Releases the lock, and removes the directory if it is temporary. Call this after all stores are
   * closed.
   */
  close(): void;
}

/**
 * Opens and locks a data directory, and creates it with its parents if it is missing.
 *
 * @param name The path of the directory, or `null` for a new temporary directory.
 * @throws {RingletError} RINGLET_DATADIR, RINGLET_DATADIR_NAME, RINGLET_DATADIR_LINK,
 * RINGLET_DATADIR_LOCKED, RINGLET_DATADIR_FOREIGN, RINGLET_RING_SIZE, RINGLET_FORMAT_NEWER,
 * RINGLET_STORE_CORRUPT
 */
export function openDataDirectory(
  name: string | null,
  options: ShapeOptions,
  holdOptions: HoldOptions = {},
): DataDirectory {
  checkEnvironment();
  const held = holdCluster(name, options, holdOptions);
  const directories = new ClusterDirectories(held, holdOptions);
  try {
    for (const { id } of held.cluster.members) {
      if (directories.isUsable(id)) checkFiles(directories.pathOf(id), id);
    }
    for (const directory of directories.paths) createMarksDirectory(directory);
    return directoryOf(held, directories, name === null);
  } catch (error) {
    directories.close();
    throw error;
  }
}

/**
 * Builds the `DataDirectory` of a locked cluster.
 *
 * @param isTemporary True if the directory is never reopened, so the nodes' progress need not be
 * saved.
 */
function directoryOf(
  { cluster, home, isNew }: HeldCluster,
  directories: ClusterDirectories,
  isTemporary: boolean,
): DataDirectory {
  const { clusterId, seed, partitions, nodes, replicationFactor } = cluster;
  const { members, nextAddress, membership } = cluster;
  const progressTracker = new ProgressTracker(directories, isTemporary);
  return {
    path: home.path,
    clusterId,
    shape: { seed, partitions, nodes, replicationFactor },
    found: { members, nextAddress, membership },
    isNew,
    bootId: readBootId(),
    directories,
    progressTracker,
    filesOf: (nodeId) => storeFilesIn(directories.pathOf(nodeId), nodeId),
    saveMembers: (present) => directories.changeInBackground(present),
    removeFiles(nodeId) {
      checkNodeId(nodeId);
      progressTracker.forget(nodeId);
      if (directories.isUsable(nodeId)) removeFiles(directories.pathOf(nodeId), nodeId);
    },
    setAside(nodeId) {
      progressTracker.forget(nodeId);
      if (directories.isUsable(nodeId)) setAsideFiles(directories.pathOf(nodeId), nodeId);
    },
    close: () => directories.close(),
  };
}

/**
 * Rejects node files that are links or have a newer format. This must run before any store is
 * opened, because opening a store modifies its file.
 *
 * @throws {RingletError} RINGLET_DATADIR_LINK, RINGLET_FORMAT_NEWER
 */
function checkFiles(directory: string, id: string): void {
  checkNodeLinks(directory, [id]);
  try {
    checkHeader(storePathIn(directory, id));
  } catch (error) {
    // All other problems with the file are handled when the store is opened.
    if (isRingletError(error, 'RINGLET_FORMAT_NEWER')) throw error;
  }
}

/**
 * Rejects `SQLITE_USE_URI=1`, with which SQLite would parse a file name that begins with `file:` as
 * a URI with options.
 */
function checkEnvironment(): void {
  if (process.env.SQLITE_USE_URI === '1') {
    throw new RingletError(
      'RINGLET_DATADIR_NAME',
      'The environment has SQLITE_USE_URI=1, which makes SQLite interpret file names as URIs',
      { advice: 'Unset SQLITE_USE_URI before you start the process.' },
    );
  }
}

export function removeFiles(directory: string, nodeId: string): void {
  attempt(directory, () => {
    for (const name of storeFiles(nodeId)) fs.rmSync(path.join(directory, name), { force: true });
    syncDirectoryEntries(directory);
  });
}

export function setAsideFiles(directory: string, nodeId: string): void {
  const { storePath, markPath } = storeFilesIn(directory, nodeId);
  if (!fs.existsSync(storePath) && !hasCompanion(storePath)) return;
  const target = runBlocking(setAside(storePath, 'removed'));
  // The high-water mark belongs to the old store file. Next to a new store, it would report lost
  // commits.
  if (fs.existsSync(markPath)) renameFile(markPath, `${target}.mark`);
  syncDirectoryEntries(directory);
}

/**
 * Returns a stub data directory for an in-memory cluster on a system that has no writable
 * directory. The stub's path does not exist, and nothing is written there.
 */
export function openMissingDirectory({ shape }: ShapeOptions): DataDirectory {
  const cluster = newCluster(shape);
  const directory = path.join(os.tmpdir(), `${TEMPORARY_PREFIX}${cluster.clusterId}`);
  return directoryWithoutFiles({ cluster, isNew: true }, directory, () => {});
}

/** Builds a directory that never touches the file system. In virtual time, its stores are on simulated disks. */
export function directoryWithoutFiles(
  found: Pick<HeldCluster, 'cluster' | 'isNew' | 'onChanged'>,
  directory: string,
  close: () => void,
): DataDirectory {
  // This promise never resolves, because no other process can take over a directory that does not exist.
  const lost = new Promise<void>(() => {});
  const home = { path: directory, lost, stopSharing: () => {}, close };
  const held = { ...found, home, folders: [], isMissing: true };
  const opened = directoryOf(held, new ClusterDirectories(held, {}), found.onChanged === undefined);
  const removeStore = (nodeId: string): void => {
    if (virtualHost === null) return;
    opened.progressTracker.forget(nodeId);
    virtualHost.removeStore(opened.filesOf(nodeId).storePath);
  };
  return { ...opened, removeFiles: removeStore, setAside: removeStore };
}

/**
 * The data folder of a cluster: `cluster.json`, the files of the nodes, and the lock. A cluster may have
 * several, on different disks: see `cluster-directories.ts`.
 *
 * Invariants:
 * 1. A folder has one owner at a time: see `workers/directory/directory-lock.ts`.
 * 2. `cluster.json` names a node from before the node has files until after they are gone.
 * 3. A node is noted as started before it acknowledges anything, and until the user empties it.
 * 4. A note is never ahead of what the node's store has durably.
 */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { checkNodeId } from '../../lib/core/config/node-options.ts';
import { isRingletError, quote, RingletError } from '../../lib/core/errors.ts';
import type { HighWaterMark } from '../../lib/core/store/opening.ts';
import { checkHeader, hasCompanion, setAside } from '../store/store-file.ts';
import { readBootId } from '../system/boot-id.ts';
import { renameFile } from '../system/rename-file.ts';
import { createPrivateFile } from '../system/sync-files.ts';
import type { StoreFiles } from '../transport/thread-messages.ts';
import { ClusterDirectories, type HeldCluster } from './cluster-directories.ts';
import {
  asCopy,
  type ClusterFile,
  type ClusterMembers,
  type ClusterShape,
  newCluster,
  newProgressEntry,
  type ProgressEntry,
  progressEntryOf,
  writeCluster,
} from './cluster-file.ts';
import type { ShapeOptions } from './cluster-search.ts';
import { attempt } from './directory-error.ts';
import {
  CLUSTER_FILE,
  checkNodeLinks,
  createMarksDirectory,
  MARKS_DIRECTORY,
  prepareDirectory,
  storeFiles,
  storeFilesIn,
  storePathIn,
  syncDirectoryEntries,
  UNFINISHED_FILE,
} from './directory-names.ts';
import { TEMPORARY_PREFIX } from './held-directory.ts';
import { type HoldOptions, holdCluster } from './hold-cluster.ts';
import { listWithoutSystemEntries } from './system-entries.ts';

/** Incarnations that are remembered of each node. */
const INCARNATION_COUNT_MAX = 8;

/** A data folder that this process has open and locked. */
export interface DataDirectory {
  /** The real path of the folder; of several, that by which the cluster was opened. */
  readonly path: string;
  readonly clusterId: string;
  readonly shape: ClusterShape;
  /** The members at the time of opening. */
  readonly found: ClusterMembers;
  /** The folder was created just now, and no node has written to it. */
  readonly isNew: boolean;
  /** Identifies the boot of the machine: see {@link readBootId}. */
  readonly bootId: string;
  readonly directories: ClusterDirectories;
  readonly progressRegistry: ProgressRegistry;
  /** @throws {RingletError} RINGLET_NODE_ID */
  filesOf(nodeId: string): StoreFiles;
  /**
   * Replaces the members in `cluster.json`, atomically, and durably after `folders.saved()`.
   *
   * @throws {RingletError} RINGLET_DATADIR
   */
  saveMembers(members: ClusterMembers): void;
  /**
   * Prepares another folder for a copy of this one.
   *
   * @throws {RingletError} RINGLET_DATADIR*, also if the folder is not empty
   */
  createBackupDirectory(name: string): BackupDirectory;
  /**
   * Deletes the files of a node that does not run.
   *
   * @throws {RingletError} RINGLET_DATADIR
   */
  removeFiles(nodeId: string): void;
  /**
   * Renames the files of a node, if there are any. They may hold records that no other node has.
   */
  setAside(nodeId: string): void;
  /** Releases the lock. Call this after all stores are closed. A temporary folder is removed. */
  close(): void;
}

/**
 * A copy of a data folder that is being made. Until it is finished nobody can open it, because it
 * has stores but no `cluster.json`.
 */
export interface BackupDirectory {
  /** The real path of the folder. */
  readonly path: string;
  filesOf(nodeId: string): StoreFiles;
  /**
   * Completes the copy. All files of nodes must be durable by then.
   *
   * @throws {RingletError} RINGLET_DATADIR
   */
  finish(members: ClusterMembers): void;
  /** Deletes the files of these nodes and everything else in the copy. */
  discard(nodeIds: readonly string[]): void;
}

/**
 * Opens a data folder. If it is missing it is created, with its parents. `null` stands for a new
 * temporary folder.
 *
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

/** @param isTemporary Nobody opens the folder again, so its `cluster.json` needs no notes. */
function directoryOf(
  { cluster, home, isNew }: HeldCluster,
  directories: ClusterDirectories,
  isTemporary: boolean,
): DataDirectory {
  const { clusterId, seed, partitions, nodes, replicationFactor } = cluster;
  const { members, nextAddress, membership } = cluster;
  const progressRegistry = new ProgressRegistry(directories, isTemporary);
  return {
    path: home.path,
    clusterId,
    shape: { seed, partitions, nodes, replicationFactor },
    found: { members, nextAddress, membership },
    isNew,
    bootId: readBootId(),
    directories,
    progressRegistry,
    filesOf: (nodeId) => storeFilesIn(directories.pathOf(nodeId), nodeId),
    saveMembers: (present) => directories.change(present),
    createBackupDirectory: (name) => createBackupDirectory(name, () => asCopy(directories.cluster)),
    removeFiles(nodeId) {
      checkNodeId(nodeId);
      progressRegistry.forget(nodeId);
      if (directories.isUsable(nodeId)) removeFiles(directories.pathOf(nodeId), nodeId);
    },
    setAside(nodeId) {
      progressRegistry.forget(nodeId);
      if (directories.isUsable(nodeId)) setAsideFiles(directories.pathOf(nodeId), nodeId);
    },
    close: () => directories.close(),
  };
}

/**
 * Refuses links, and stores of a newer format. This must happen before any store is opened, because opening
 * one changes its file.
 *
 * @throws {RingletError} RINGLET_DATADIR_LINK, RINGLET_FORMAT_NEWER
 */
function checkFiles(directory: string, id: string): void {
  checkNodeLinks(directory, [id]);
  try {
    checkHeader(storePathIn(directory, id));
  } catch (error) {
    // Other problems are dealt with when the store is opened.
    if (isRingletError(error, 'RINGLET_FORMAT_NEWER')) throw error;
  }
}

function createBackupDirectory(name: string, cluster: () => ClusterFile): BackupDirectory {
  const directory = prepareDirectory(name);
  const unfinished = path.join(directory, UNFINISHED_FILE);
  if (listWithoutSystemEntries(directory).length > 0) {
    throw new RingletError('RINGLET_DATADIR', `The backup target ${quote(name)} is not empty`, {
      advice: 'Choose a directory that is empty or does not exist yet.',
    });
  }
  attempt(name, () => {
    createPrivateFile(unfinished);
    createMarksDirectory(directory);
  });
  try {
    fs.writeFileSync(unfinished, JSON.stringify({ clusterId: cluster().clusterId }));
  } catch {
    // Retention needs the ID only to delete a backup whose process was killed.
  }
  return {
    path: directory,
    filesOf: (nodeId) => storeFilesIn(directory, nodeId),
    finish(members) {
      // Before there is a `cluster.json`, with which the copy counts as whole.
      attempt(name, () => syncDirectoryEntries(directory));
      writeCluster(directory, { ...cluster(), ...members });
      fs.rmSync(unfinished);
    },
    discard(nodeIds) {
      const files = [CLUSTER_FILE, `${CLUSTER_FILE}.new`, ...nodeIds.flatMap(storeFiles)];
      for (const file of files) fs.rmSync(path.join(directory, file), { force: true });
      fs.rmSync(path.join(directory, MARKS_DIRECTORY), { recursive: true, force: true });
      fs.rmSync(unfinished, { force: true });
    },
  };
}

/**
 * With this variable set, SQLite would read a file name that begins with `file:` as a URI with
 * options.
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
  const target = setAside(storePath, 'removed');
  // The high-water mark describes the old file. Beside a new one it would report lost commits.
  if (fs.existsSync(markPath)) renameFile(markPath, `${target}.mark`);
  syncDirectoryEntries(directory);
}

/**
 * Stands for the data folder of a cluster that keeps everything in memory, where the system has no
 * folder that can be written to. Its path does not exist, and nothing is written there.
 */
export function openMissingDirectory({ shape }: ShapeOptions): DataDirectory {
  const cluster = newCluster(shape);
  const directory = path.join(os.tmpdir(), `${TEMPORARY_PREFIX}${cluster.clusterId}`);
  // Nobody else can take what is not there.
  const lost = new Promise<void>(() => {});
  const home = { path: directory, lost, stopSharing: () => {}, close: () => {} };
  const held = { cluster, home, folders: [], isNew: true };
  return {
    ...directoryOf(held, new ClusterDirectories(held, {}), true),
    saveMembers: () => {},
    createBackupDirectory: () => {
      throw new RingletError(
        'RINGLET_DATADIR',
        'backup(): the cluster keeps its data in memory, so there are no files to copy',
        { advice: 'Use cluster.export() instead.' },
      );
    },
    removeFiles: () => {},
    setAside: () => {},
  };
}

/** A node that has started. */
interface NodeProgress {
  readonly id: string;
  /** `null` if the store's file may not have its incarnation yet, as on a full disk. */
  readonly progress: HighWaterMark | null;
}

/**
 * The notes in `cluster.json` of which nodes have started. With several folders they also say how
 * far each node had got, so that the other folders show when one was set back as a whole.
 */
class ProgressRegistry {
  private readonly directories: ClusterDirectories;
  private readonly isTemporary: boolean;

  /** @param isTemporary The notes stay in memory. */
  constructor(directories: ClusterDirectories, isTemporary: boolean) {
    this.directories = directories;
    this.isTemporary = isTemporary;
  }

  /** `null` if the node has never started. */
  of(nodeId: string): ProgressEntry | null {
    return progressEntryOf(this.directories.cluster, nodeId);
  }

  /** Nothing is written if there is nothing new. On a full disk the next change of the file saves it. */
  note(nodes: readonly NodeProgress[]): void {
    const { started } = this.directories.cluster;
    const notes = new Map(started.map((note) => [note.id, note]));
    for (const node of nodes) notes.set(node.id, this.nextEntry(node));
    if ([...notes.values()].some((note, at) => note !== started[at]))
      this.save([...notes.values()]);
  }

  private nextEntry({ id, progress }: NodeProgress): ProgressEntry {
    const note = this.of(id) ?? newProgressEntry(id);
    // A single folder would be set back together with its notes.
    if (progress === null || !this.directories.areSeveral) return note;
    const { incarnation, commitNumber } = progress;
    if (note.incarnations[0] === incarnation && note.commitNumber >= commitNumber) return note;
    const incarnations = [...new Set([incarnation, ...note.incarnations])];
    return { id, commitNumber, incarnations: incarnations.slice(0, INCARNATION_COUNT_MAX) };
  }

  forget(nodeId: string): void {
    if (this.of(nodeId) === null) return;
    this.save(this.directories.cluster.started.filter(({ id }) => id !== nodeId));
  }

  private save(started: readonly ProgressEntry[]): void {
    const { directories } = this;
    if (this.isTemporary) directories.cluster = { ...directories.cluster, started };
    else directories.changeIfPossible({ started });
  }
}

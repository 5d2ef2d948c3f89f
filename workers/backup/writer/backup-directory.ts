/**
 * The target directory of an online backup, from its creation until it is finished or discarded.
 *
 * Invariant: `cluster.json` is written last, so an incomplete backup cannot be opened as a cluster.
 */
import fs from 'node:fs';
import path from 'node:path';
import { quote, RingletError } from '../../../lib/core/errors.ts';
import {
  type ClusterFile,
  type ClusterMembers,
  writeCluster,
} from '../../directory/cluster-file.ts';
import { attempt } from '../../directory/directory-error.ts';
import {
  CLUSTER_FILE,
  createMarksDirectory,
  MARKS_DIRECTORY,
  prepareDirectory,
  storeFiles,
  storeFilesIn,
  syncDirectoryEntries,
  UNFINISHED_FILE,
} from '../../directory/directory-names.ts';
import { listWithoutSystemEntries } from '../../directory/system-entries.ts';
import { createPrivateFile } from '../../system/sync-files.ts';
import type { StoreFiles } from '../../transport/thread-messages.ts';
import { recordUnrepairedNodes } from './backup-loss.ts';

/**
 * A directory that is receiving a backup. It cannot be opened as a cluster until the backup is
 * finished, because it has stores but no `cluster.json`.
 */
export interface BackupDirectory {
  /** The real path of the backup directory. */
  readonly path: string;
  filesOf(nodeId: string): StoreFiles;
  /**
   * Completes the backup by writing `cluster.json`. All files of the nodes must already be durable.
   *
   * @param unrepairedIds The nodes whose stores have corrupt records or gaps.
   * @throws {RingletError} RINGLET_DATADIR
   */
  finish(members: ClusterMembers, unrepairedIds?: readonly string[]): void;
  /** Deletes the incomplete backup: the files of these nodes and the cluster's metadata. */
  discard(nodeIds: readonly string[]): void;
}

export function createBackupDirectory(name: string, cluster: () => ClusterFile): BackupDirectory {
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
    // A failed write is ignored. The file's cluster ID is needed only so that backup retention can
    // delete this backup if its process is killed.
  }
  return {
    path: directory,
    filesOf: (nodeId) => storeFilesIn(directory, nodeId),
    finish(members, unrepairedIds = []) {
      attempt(name, () => recordUnrepairedNodes(directory, unrepairedIds));
      // The directory entries must be durable before `cluster.json` marks the backup as complete.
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

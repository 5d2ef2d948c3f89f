/**
 * Lets a command read a data directory that is locked by another process, is read-only, is a
 * backup or belongs to an earlier release, by giving it a temporary copy.
 */
import fs from 'node:fs';
import { join } from 'node:path';
import {
  CLUSTER_FILE,
  copyDirectory,
  isCurrentCopy,
  isExpiringBackup,
  isUnmigrated,
  isWritable,
  lacksMigrationSpace,
  lockBackupCopy,
  watchForOwner,
} from '../../workers/internal.ts';
import { isRingletError, quote } from '../core/errors.ts';
import { InputError } from './exit.ts';
import type { Terminal } from './with-cluster.ts';

/**
 * Runs `work` on the data directory itself if possible, and otherwise on a temporary copy.
 * @param work Opens the directory or its copy. `isCopy` is true for a copy of nodes that may have
 * been running, so that their replicas can differ. `isExact` is false if it may not be a consistent
 * snapshot, because the source could change while its nodes were copied one at a time.
 * @param parent The directory in which the copy is created. The default is the system's temporary
 * directory.
 */
export async function useOrCopy<T>(
  directory: string,
  terminal: Terminal,
  work: (path: string, isCopy: boolean, isExact: boolean) => Promise<T>,
  parent?: string,
): Promise<T> {
  // The directory of a continuous backup is always copied first, because the backup could no longer
  // be updated once a cluster had opened that directory.
  const held = await lockBackupCopy(directory);
  const isLatest = held?.isHeld === true && isCurrentCopy(directory);
  // Opening a timestamped backup would exempt it from retention.
  const isBackup = isExpiringBackup(directory);
  const isOpenable = held === null && !isBackup && isWritable(directory);
  const isTooFull = isOpenable && lacksMigrationSpace(directory);
  // Opening the data of an earlier release would migrate it, after which that release rejects it.
  const isOld = isOpenable && isUnmigrated(directory);
  if (isOpenable && !isTooFull && !isOld) {
    try {
      return await work(directory, false, true);
    } catch (error) {
      // Falling back to a copy is safe, because a locked directory is rejected before `work` has
      // written anything.
      if (!isRingletError(error, 'RINGLET_DATADIR_LOCKED')) throw error;
    }
  }
  const hasBeenOpen = isOld ? watchForOwner(directory) : null;
  const copy = await copyDirectory(directory, terminal.signal, parent).finally(() => held?.close());
  let reason = 'is in use or read-only';
  if (isOld) reason = 'was written by an earlier release';
  else if (isTooFull) reason = 'has no space for its migration';
  terminal.output.remark(
    isBackup || held !== null
      ? 'The backup is read from a temporary copy, so that it stays unchanged.'
      : `The data directory ${reason}, so the data is read from a temporary copy.`,
  );
  try {
    // Retention removes this file first, so its presence proves that the copy is complete.
    if (isBackup && !fs.existsSync(join(directory, CLUSTER_FILE))) {
      throw new InputError(
        `The backup ${quote(directory)} was deleted while it was being read. Choose another backup.`,
      );
    }
    const isUnchanged = isBackup ? isExpiringBackup(directory) : hasBeenOpen?.() === false;
    return await work(copy.path, !isUnchanged, isUnchanged || isLatest);
  } finally {
    copy.close();
  }
}

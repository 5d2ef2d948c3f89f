/**
 * Lets a command read a data directory that is locked by another process or is read-only, by giving
 * it a temporary copy.
 */
import { copyDirectory, isWritable, lockBackupCopy } from '../../workers/internal.ts';
import { isRingletError } from '../core/errors.ts';
import type { Terminal } from './with-cluster.ts';

/**
 * Runs `work` on the data directory itself if possible, and otherwise on a temporary copy.
 * @param work Opens the directory or its copy. A copy is not a consistent snapshot, because the
 * nodes are copied one at a time.
 * @param parent The directory in which the copy is created. The default is the system's temporary
 * directory.
 */
export async function useOrCopy<T>(
  directory: string,
  terminal: Terminal,
  work: (path: string, isCopy: boolean) => Promise<T>,
  parent?: string,
): Promise<T> {
  // The directory of a continuous backup is always copied first, because the backup could no longer
  // be updated once a cluster had opened that directory.
  const held = await lockBackupCopy(directory);
  if (held === null && isWritable(directory)) {
    try {
      return await work(directory, false);
    } catch (error) {
      // Falling back to a copy is safe, because a locked directory is rejected before `work` has
      // written anything.
      if (!isRingletError(error, 'RINGLET_DATADIR_LOCKED')) throw error;
    }
  }
  const copy = await copyDirectory(directory, terminal.signal, parent).finally(() => held?.close());
  const reason = held === null ? 'is in use or read-only' : 'belongs to a continuous backup';
  terminal.output.remark(
    `The data directory ${reason}, so the data is read from a temporary copy.`,
  );
  try {
    return await work(copy.path, true);
  } finally {
    copy.close();
  }
}

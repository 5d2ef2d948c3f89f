/** Lets a command read a data folder that another process has open, or that may not be written to: it gets a copy. */
import { copyDirectory, isWritable, lockBackupCopy } from '../../workers/internal.ts';
import { isRingletError } from '../core/errors.ts';
import type { Terminal } from './with-cluster.ts';

/**
 * @param work Opens the folder, or a copy of it. Each node is in a copy as of another moment.
 * @param parent The folder that gets the copy. @default the system's for temporary files
 */
export async function useOrCopy<T>(
  folder: string,
  terminal: Terminal,
  work: (path: string, isCopy: boolean) => Promise<T>,
  parent?: string,
): Promise<T> {
  // A follower would not go on with a copy that was opened.
  const held = await lockBackupCopy(folder);
  if (held === null && isWritable(folder)) {
    try {
      return await work(folder, false);
    } catch (error) {
      // A locked folder is refused before anything is written.
      if (!isRingletError(error, 'RINGLET_DATADIR_LOCKED')) throw error;
    }
  }
  const copy = await copyDirectory(folder, terminal.signal, parent).finally(() => held?.close());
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

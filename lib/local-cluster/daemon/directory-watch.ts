/**
 * Detects that the background process has lost its data directory. `ringlet stop` can no longer reach
 * such a process, which would keep its ports and interfere with a new cluster at the same path.
 */
import fs from 'node:fs';
import path from 'node:path';
import { CLUSTER_FILE } from '../../../workers/internal.ts';

/** The interval is short so that the ports are free by the time a new cluster has started. */
const CHECK_MS = 50;

/**
 * Calls `onLost` when all directories of a cluster have been deleted, emptied, moved or replaced. A
 * cluster on several disks survives the loss of some of them.
 */
export function watchDirectories(directories: readonly string[], onLost: () => void): Disposable {
  const inodes = directories.map(inodeOf);
  const isLost = (directory: string, index: number): boolean => {
    const inode = inodeOf(directory);
    if (inode === 'unknown') return false;
    if (inode === 'missing') return true;
    if (typeof inodes[index] === 'bigint' && inode !== inodes[index]) return true;
    // Stdout is the log file. The cluster survives the deletion of either file alone.
    return inodeOf(path.join(directory, CLUSTER_FILE)) === 'missing' && fs.fstatSync(1).nlink === 0;
  };
  return setInterval(() => directories.every(isLost) && onLost(), CHECK_MS).unref();
}

function inodeOf(file: string): bigint | 'missing' | 'unknown' {
  try {
    return fs.statSync(file, { bigint: true, throwIfNoEntry: false })?.ino ?? 'missing';
  } catch {
    // An I/O error may be transient, and does not show that the file is gone.
    return 'unknown';
  }
}

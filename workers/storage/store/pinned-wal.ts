/**
 * Keeps SQLite's WAL on disk while the pages that a checkpoint has copied are not yet durable.
 *
 * SQLite deletes a checkpointed WAL when its connection closes, which also happens implicitly when a
 * thread or process exits. A background checkpoint (`checkpointer.ts`) therefore *pins* the WAL with
 * a second hard link. If the checkpoint is interrupted, the next open restores the WAL from that link.
 * On Windows or without hard links, SQLite runs a checkpoint's fsyncs, which blocks the thread.
 */

import fs from 'node:fs';
import { renameFile } from '../../system/rename-file.ts';
import { syncFile } from '../../system/sync-files.ts';
import { pinnedWalSuffix } from '../wal/file-names.ts';
import { hasLogs } from '../wal/write-ahead-log.ts';
import { hasOtherSchema } from './sqlite-wal.ts';

/** Returns `false` if the link cannot be created, for example because the file system has none. */
export function pinWal(storePath: string): boolean {
  // Windows may refuse to delete the link while SQLite has the file open.
  if (process.platform === 'win32') return false;
  try {
    fs.linkSync(`${storePath}-wal`, storePath + pinnedWalSuffix);
    return true;
  } catch {
    return false;
  }
}

export function unpinWal(storePath: string): void {
  fs.rmSync(storePath + pinnedWalSuffix, { force: true });
}

/** Returns true if only the pinned link has the WAL that belongs to a store's SQLite file. */
export function needsPinnedWal(storePath: string): boolean {
  const [pinned, wal, file] = [pinnedWalSuffix, '-wal', ''].map((suffix) =>
    fs.statSync(storePath + suffix, { throwIfNoEntry: false }),
  );
  if (pinned === undefined || file === undefined || (wal?.size ?? 0) > 0) return false;
  // An interrupted session leaves its logs. Without them, somebody has restored the SQLite file.
  if (!hasLogs(storePath)) return false;
  // Deleting the WAL's own name has set the link's ctime. If the SQLite file was modified later,
  // another program has changed or replaced it, and the old pages would corrupt it.
  if (file.mtimeMs > pinned.ctimeMs) return false;
  // Copying the directory resets those times, but VACUUM and its like also change the schema.
  return !hasOtherSchema(storePath, storePath + pinnedWalSuffix);
}

/** Restores or removes the link of an interrupted checkpoint. Call this before SQLite opens the file. */
export function restorePinnedWal(storePath: string): void {
  // The WAL may have been restarted, and its new header must be durable before it grows.
  syncFile(storePath + pinnedWalSuffix);
  if (needsPinnedWal(storePath)) renameFile(storePath + pinnedWalSuffix, `${storePath}-wal`);
  // A rename does nothing if both names refer to the same empty file.
  unpinWal(storePath);
}

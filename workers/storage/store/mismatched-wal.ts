/**
 * Detects that either a store's SQLite file or SQLite's WAL was replaced while the other was left in place.
 * SQLite would apply that WAL to any file, and the result would mix current pages with outdated ones.
 */
import fs from 'node:fs';
import { renameFile } from '../../system/rename-file.ts';
import { pinnedWalSuffix } from '../wal/file-names.ts';
import { StorePages } from './pages/store-pages.ts';
import { isOfOtherFile, type WalCheckpoint } from './sqlite-wal.ts';

/** Renames a WAL that belongs to another state of the file. Call this before SQLite opens the file. */
export function setAsideMismatchedWal(storePath: string, checkpoint: WalCheckpoint | null): void {
  if (!hasMismatchedWal(storePath, checkpoint)) return;
  for (const log of findWals(storePath)) renameFile(log, `${log}.mismatched`);
}

export function hasMismatchedWal(storePath: string, checkpoint: WalCheckpoint | null): boolean {
  if (checkpoint === null || findWals(storePath).length === 0) return false;
  const { fileNumber = 0 } = checkpoint;
  const meta = fileNumber === 0 ? null : StorePages.metaWithoutWal(storePath);
  const isFileOlder = meta !== null && meta.writtenNumber < fileNumber;
  return isFileOlder || isOfOtherFile(storePath, checkpoint);
}

function findWals(storePath: string): string[] {
  return [`${storePath}-wal`, storePath + pinnedWalSuffix].filter(fs.existsSync);
}

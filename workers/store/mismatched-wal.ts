/**
 * Detects that a store's SQLite file was replaced by an older copy while SQLite's WAL was left in place.
 * SQLite would apply that WAL to any file, and the result would mix current pages with outdated ones.
 */
import fs from 'node:fs';
import { renameFile } from '../system/rename-file.ts';
import { pinnedWalSuffix } from '../wal/file-names.ts';
import { StorePages } from './pages/store-pages.ts';
import type { WalCheckpoint } from './sqlite-wal.ts';

/** Renames a WAL that belongs to a newer state of the file. Call this before SQLite opens the file. */
export function setAsideMismatchedWal(storePath: string, checkpoint: WalCheckpoint | null): void {
  const fileNumber = checkpoint?.fileNumber ?? 0;
  const logs = [`${storePath}-wal`, storePath + pinnedWalSuffix].filter(fs.existsSync);
  if (fileNumber === 0 || logs.length === 0) return;
  const meta = StorePages.metaWithoutWal(storePath);
  if (meta === null || meta.writtenNumber >= fileNumber) return;
  for (const log of logs) renameFile(log, `${log}.mismatched`);
}

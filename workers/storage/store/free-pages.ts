/**
 * Removes the free pages that still contain key rows. Such rows have valid checksums, and the manifest
 * lists their keys, so one corrupt pointer could make reads return overwritten values.
 *
 * An open store erases these pages when it frees them. Releases up to 0.7.0 did not, and neither do
 * migrations or SQLite's tools, so a store checks the first byte of each free page when it opens. If it
 * finds a page of a key table or the manifest, it empties the free list. An attempt that is interrupted,
 * or that finds the disk full, is repeated at the next open.
 */
import Database from 'better-sqlite3';
import type { DiskSteps } from '../wal/disk-steps.ts';
import { treeKindOf } from './pages/btree-page.ts';
import { readFreeList } from './pages/page-allocation.ts';
import type { StoreDatabase } from './store-database.ts';
import { integrityProblem } from './store-file.ts';

/**
 * Call this after a checkpoint, because it ignores SQLite's WAL.
 *
 * @param walPagesMax The size of that WAL at which another checkpoint is due.
 */
export function* removeUnerasedPages(database: StoreDatabase, walPagesMax: number): DiskSteps {
  const { connection, checkpointer } = database;
  if (database.removablePageCount === 0 || !(yield* hasUnerasedPage(database))) return;
  // A corrupt free list can include a page that is in use, which the vacuum would overwrite.
  const result = String(connection.pragma('integrity_check(sqlite_schema)', { simple: true }));
  if (result !== 'ok') throw new Database.SqliteError(integrityProblem(result), 'SQLITE_CORRUPT');
  while (database.removablePageCount > 0) {
    if (checkpointer.countNewPages() >= walPagesMax) yield* checkpointer.restartSteps();
    database.transaction(() => database.dropFreePages());
    yield;
  }
  yield* checkpointer.restartSteps();
}

function* hasUnerasedPage({ overwrites }: StoreDatabase): DiskSteps<boolean> {
  for (const pages of readFreeList({ read: (page) => overwrites.readPage(page) })) {
    for (const page of pages) {
      if (treeKindOf(overwrites.readPage(page, 1)) === 'index') return true;
      yield;
    }
  }
  return false;
}

/**
 * Salvages the tables, views and indexes that users have added to a store file. Only SQLite can interpret
 * them, so it reads them from a temporary copy with a new header. Their rows have no checksums.
 */
import fs from 'node:fs';
import Database from 'better-sqlite3';
import { openPrivateFile } from '../../system/sync-files.ts';
import type { DiskSteps } from '../../wal/disk-steps.ts';
import { scratchSuffix } from '../../wal/file-names.ts';
import { FILE_HEADER_BYTES } from '../pages/btree-page.ts';
import type { PageFile } from '../pages/page-file.ts';
import type { StorePages } from '../pages/store-pages.ts';
import type { ReplacementFile } from '../replacement-file.ts';
import { isCorruption, sqliteCodeOf } from '../store-errors.ts';
import { storeTableNames } from '../store-format.ts';

/** The offset of the number of pages in SQLite's header. */
const PAGE_COUNT_OFFSET = 28;

/** Returns false if some of the objects or their rows were unreadable. */
export function* salvageUserObjects(
  pages: StorePages,
  storePath: string,
  target: ReplacementFile,
): DiskSteps<boolean> {
  const names = pages.schemaNames().filter((name) => !String(name).startsWith('sqlite_'));
  if (names.length <= storeTableNames.length) return true;
  const copyPath = storePath + scratchSuffix;
  let copy: Database.Database | undefined;
  let isComplete = true;
  try {
    yield* writeCopy(pages.file, copyPath);
    copy = new Database(copyPath, { readonly: true }).unsafeMode();
    // With a writable schema, SQLite skips the definitions that it cannot parse.
    copy.exec(
      'PRAGMA writable_schema = ON; PRAGMA trusted_schema = OFF; PRAGMA cell_size_check = ON',
    );
    yield* target.addUserTables(copy, storeTableNames, (error) => {
      const isOfContent = /^SQLITE_(ERROR|CONSTRAINT|MISMATCH|TOOBIG)/.test(sqliteCodeOf(error));
      // better-sqlite3 throws a RangeError for a definition that is not exactly one statement.
      if (!isCorruption(error) && !isOfContent && !(error instanceof RangeError)) throw error;
      isComplete = false;
    });
    return isComplete;
  } finally {
    copy?.close();
    fs.rmSync(copyPath, { force: true });
  }
}

function* writeCopy(file: PageFile, copyPath: string): DiskSteps {
  const descriptor = openPrivateFile(copyPath);
  try {
    for (let number = 1; number <= file.pageCount; number++) {
      const page = file.read(number);
      if (number === 1) page.set(headerFor(file));
      fs.writeFileSync(descriptor, page);
      yield;
    }
  } finally {
    fs.closeSync(descriptor);
  }
}

function headerFor({ pageSize, pageCount }: PageFile): Buffer {
  const model = new Database(':memory:').exec(`PRAGMA page_size = ${pageSize}; CREATE TABLE t (a)`);
  const header = model.serialize().subarray(0, FILE_HEADER_BYTES);
  model.close();
  header.writeUInt32BE(pageCount, PAGE_COUNT_OFFSET);
  return header;
}

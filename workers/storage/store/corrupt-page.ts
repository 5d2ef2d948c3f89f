/** The `corrupt` fault, which overwrites one page of a closed store file with zeros. */
import fs from 'node:fs';
import { readBootId } from '../../system/boot-id.ts';
import { randomNumber } from '../../system/random.ts';
import { HighWaterMarkFile } from './high-water-mark.ts';
import { openStoreFile } from './store-file.ts';
import type { StoreFiles } from './store-files.ts';
import { tableNames } from './tables/key-table.ts';

/** The page is chosen among this many, so that a large file need not be read completely. */
const CANDIDATE_COUNT_MAX = 1000;

/** Destroys a random leaf page that holds records. Returns `false` if there is none. */
export function corruptPage(files: StoreFiles): boolean {
  const pages = listRecordPages(files);
  if (pages.length === 0) return false;
  const { number, size } = pages[randomNumber() % pages.length]!;
  const descriptor = fs.openSync(files.storePath, 'r+');
  try {
    fs.writeSync(descriptor, Buffer.alloc(size), 0, size, (number - 1) * size);
  } finally {
    fs.closeSync(descriptor);
  }
  return true;
}

function listRecordPages({ storePath, markPath }: StoreFiles): { number: number; size: number }[] {
  const { walCheckpoint } = HighWaterMarkFile.read(markPath);
  const { database } = openStoreFile(storePath, walCheckpoint, readBootId());
  try {
    return database
      .prepare<[string, number], { number: number; size: number }>(
        "SELECT pageno AS number, pgsize AS size FROM dbstat WHERE name = ? AND pagetype = 'leaf' AND ncell > 0 LIMIT ?",
      )
      .all(tableNames.records, CANDIDATE_COUNT_MAX);
  } finally {
    database.close();
  }
}

/**
 * Reads all flushed rows of a store in formats 6 to 9 for its migration. These formats have the current
 * tables, except that their records are sorted by partition.
 *
 * Invariant: the read throws if a row is missing, or refers to a value that is not its own.
 */
import type Database from 'better-sqlite3';
import { CORRUPT } from '../../../../lib/core/store/partition-store.ts';
import { usedBytesOf } from '../store-format.ts';
import { readTables } from '../tables/read-tables.ts';
import { RecordTables, type TableChange } from '../tables/record-tables.ts';

/** The approximate space that a row takes in addition to its key and record. */
const ROW_OVERHEAD_BYTES = 20;

/** The loaded parts of the manifest are released after this many rows, because none is read again. */
const CACHED_ROW_COUNT = 2048;

export class PartitionedReader {
  /** The size of the pages that are in use. */
  readonly totalBytes: number;
  /** The approximate size of the data that has been read so far. */
  readBytes = 0;
  private readonly database: Database.Database;

  constructor(database: Database.Database) {
    this.database = database;
    this.totalBytes = usedBytesOf(database);
  }

  /** Yields the rows sorted by keyspace ID and key. A corrupt row includes its remains. */
  *records(): Generator<TableChange, void> {
    const tables = new RecordTables(this.database);
    let count = 0;
    for (const row of readTables(tables)) {
      const { keyspaceId, key, record } = row;
      if (++count % CACHED_ROW_COUNT === 0) tables.dropCache();
      this.readBytes += ROW_OVERHEAD_BYTES + key.length + (record === CORRUPT ? 0 : record.length);
      if (record === CORRUPT) {
        tables.checkWritable(keyspaceId, key);
        yield { ...row, remains: tables.sealedOf(keyspaceId, key)! };
      } else yield row;
    }
  }
}

/** Rewrites a store in format 7, in which release 0.6.0 sorts the records by partition. */
import fs from 'node:fs';
import Database from 'better-sqlite3';
import { Checkpointer } from '../../../workers/storage/store/checkpointer.ts';
import { HighWaterMarkFile } from '../../../workers/storage/store/high-water-mark.ts';
import { openStoreFile } from '../../../workers/storage/store/store-file.ts';
import { createTables } from '../../../workers/storage/store/store-format.ts';
import { MetaWriter } from '../../../workers/storage/store/store-meta.ts';
import { readTables } from '../../../workers/storage/store/tables/read-tables.ts';
import { RecordTables } from '../../../workers/storage/store/tables/record-tables.ts';

/** The store must not be open. Its logs stay valid, and SQLite's WAL is checkpointed. */
export function convertToPartitionOrder(file: string, markPath = `${file}.mark`): void {
  const mark = new HighWaterMarkFile(markPath);
  const { database: source, meta } = openStoreFile(file, mark.walCheckpoint, '');
  new Checkpointer(source, mark).run();
  mark.close();
  const target = new Database(`${file}.old`).exec('PRAGMA secure_delete = FAST');
  for (const name of ['page_size', 'auto_vacuum', 'application_id'])
    target.pragma(`${name} = ${source.pragma(name, { simple: true })}`);
  target.transaction(() => {
    createTables(target, 7);
    target.exec("INSERT INTO meta VALUES (1, '', '', 0, '', 0, '', 0, 0)");
    new MetaWriter(target).write(meta);
    const rows = [...readTables(new RecordTables(source))];
    new RecordTables(target).write(rows.sort((one, other) => one.keyspaceId - other.keyspaceId));
    // This gives the file a free list.
    target.exec('INSERT INTO value VALUES (0, 0, zeroblob(40000)); DELETE FROM value WHERE id = 0');
  })();
  target.exec('PRAGMA journal_mode = WAL').close();
  source.close();
  fs.chmodSync(target.name, 0o600);
  fs.renameSync(target.name, file);
}

/** The phases of the scale benchmark on one plain SQLite table, which keeps a single replica. */
import assert from 'node:assert/strict';
import Database from 'better-sqlite3';
import { measureLoop } from './measure.ts';
import {
  GET_COUNT,
  IN_FLIGHT,
  RANGE_COUNT,
  RANGE_LENGTH,
  type Side,
  type SideSetup,
  Workload,
} from './workload.ts';

/** SQLite has no write buffer to fill, so fewer updates show its sustained rate. */
const UPDATE_COUNT = 50_000;

export function openSqliteSide(setup: SideSetup): Side {
  const workload = new Workload(setup);
  const database = new Database(`${setup.dataDir}.db`);
  database.pragma('journal_mode = WAL');
  database.pragma('synchronous = FULL');
  database.exec('CREATE TABLE item (key TEXT PRIMARY KEY, value BLOB)');
  const set = database.prepare(
    'INSERT INTO item VALUES (?, ?) ON CONFLICT DO UPDATE SET value = excluded.value',
  );
  const get = database.prepare('SELECT value FROM item WHERE key = ?').pluck();
  const range = database
    .prepare(`SELECT * FROM item WHERE key >= ? ORDER BY key LIMIT ${RANGE_LENGTH}`)
    .raw();
  // As many writes share a commit as a cluster has in flight.
  const write = (count: number, keyAt: (index: number) => string) =>
    measureLoop(count, 1, (index) => {
      if (!database.inTransaction) database.exec('BEGIN');
      set.run(keyAt(index), workload.drawValue());
      if ((index + 1) % IN_FLIGHT === 0 || index + 1 === count) database.exec('COMMIT');
    });
  return {
    load: () => write(setup.records, (index) => workload.keyAt(index)),
    get: () =>
      measureLoop(workload.scaled(GET_COUNT), 1, () => assert(get.get(workload.drawKey()))),
    range: () =>
      measureLoop(workload.scaled(10 * RANGE_COUNT), 1, () =>
        assert(range.all(workload.drawKey())[0]),
      ),
    update: () => write(workload.scaled(UPDATE_COUNT), () => workload.drawKey()),
    close: async () => {
      database.close();
    },
  };
}

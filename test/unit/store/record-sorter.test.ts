/** The external sort with which a migration brings records into key order. */
import test, { type ExecutionContext } from 'ava';
import Database from 'better-sqlite3';
import { Prng } from '../../../lib/core/base/prng.ts';
import { CORRUPT } from '../../../lib/core/store/partition-store.ts';
import { RecordSorter } from '../../../workers/storage/store/legacy/record-sorter.ts';
import type { TableChange } from '../../../workers/storage/store/tables/record-tables.ts';
import { keyOf, partitionId } from '../../helpers/store/store-fixture.ts';

function openDatabase(t: ExecutionContext): Database.Database {
  const database = new Database(':memory:').exec('PRAGMA auto_vacuum = INCREMENTAL');
  t.teardown(() => void database.close());
  return database;
}

/** Returns rows in partition order. Keys repeat, and some keys and records span several chunks. */
function createRows(partitionCount: number): TableChange[] {
  const random = new Prng(partitionCount);
  const drawSize = () => 1 + random.int(random.chance(0.03) ? 65_000 : 9);
  return Array.from({ length: 3 * partitionCount }, (_, index): TableChange => {
    const keyspaceId = partitionId(65_536 - partitionCount + Math.floor(index / 3));
    const key = keyOf(`${index % 3}`.padEnd(drawSize(), '\xff'));
    const record = new Uint8Array(drawSize()).map((_, at) => index + at);
    return random.chance(0.1)
      ? { keyspaceId, key, record: CORRUPT, remains: record.subarray(1) }
      : { keyspaceId, key, record };
  });
}

for (const count of [0, 1, 128, 129, 400]) {
  test(`the records of ${count} partitions are sorted by key and then by partition`, (t) => {
    const [database, rows] = [openDatabase(t), createRows(count)];
    t.deepEqual(
      [...new RecordSorter(database).sort(rows)].filter((row) => row !== undefined),
      rows.toSorted((one, other) => Number(one.key > other.key) - Number(one.key < other.key)),
    );
    t.is(database.pragma('page_count', { simple: true }), 1);
  });
}

test('a sort frees the chunks that it has read', (t) => {
  const database = openDatabase(t);
  const record = new Uint8Array(40_000);
  const rows = Array.from({ length: 400 }, (_, index) => ({
    keyspaceId: partitionId(index),
    key: keyOf('key'),
    record,
  }));
  const sorter = new RecordSorter(database);
  for (const _ of sorter.sort(rows)) if (sorter.outputFraction === 0.5) break;
  const stored = database.prepare<[], number>('SELECT sum(length(bytes)) FROM chunk').pluck();
  t.is(Math.round((10 * stored.get()!) / (rows.length * record.length)), 5);
});

test('a sort fails if its temporary data is corrupt', (t) => {
  const database = openDatabase(t);
  function* read(): Generator<TableChange> {
    yield* createRows(3);
    database.exec('UPDATE chunk SET bytes = zeroblob(length(bytes))');
  }
  t.throws(() => [...new RecordSorter(database).sort(read())], { message: /checksum/ });
});

/**
 * Files of older formats open with all records, even if the process is killed during the
 * conversion. Additions by other tools do not count as damage.
 */
import fs from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import Database from 'better-sqlite3';
import {
  type NodeStore,
  type NodeStoreOptions,
  openNodeStore,
} from '../../../workers/store/open-store.ts';
import { formatOf, STORE_FORMAT_VERSION } from '../../../workers/store/store-format.ts';
import { archivedRecords, unpackStore } from '../../helpers/store/store-archive.ts';
import {
  bytesOf,
  copyStoreFiles,
  keyOf,
  partitionId,
  spaceOf,
  storeOptions,
  temporaryFolder,
} from '../../helpers/store/store-fixture.ts';

const p0 = partitionId(0);

function open(file: string, change: Partial<NodeStoreOptions> = {}): NodeStore {
  const limits = { bufferCountMax: 1000, bufferBytesMax: 2 ** 25 };
  return openNodeStore(storeOptions(file, { limits, ...change }));
}

/** Fails unless the store has exactly what was archived, by key and in its listings. */
function checkInteger(t: ExecutionContext, store: NodeStore, when: string): void {
  for (const { space, partition, key, record } of archivedRecords()) {
    const found = spaceOf(store, space).get(partitionId(partition), keyOf(key));
    t.true(found instanceof Uint8Array && Buffer.compare(found, record) === 0, `${when}: ${key}`);
  }
  const listed = [0, 1, 2, 3].flatMap((partition) =>
    store.entries(partitionId(partition), null, 100),
  );
  t.is(listed.length, 60, when);
  t.true(
    listed.every(({ record }) => record instanceof Uint8Array),
    when,
  );
}

/** Long records that an ordered table holds itself. */
function misplacedCount(file: string): number {
  const database = new Database(file);
  const count = database.prepare<[], number>(
    'SELECT count(*) FROM (SELECT sealed FROM record UNION ALL SELECT sealed FROM hint) WHERE length(sealed) > 2500',
  );
  const found = count.pluck().get()!;
  database.close();
  return found;
}

for (let format = 1; format < STORE_FORMAT_VERSION; format++) {
  test(`a store of format ${format} opens whole, killed after any step of its migration`, (t) => {
    const folder = temporaryFolder(t);
    const file = unpackStore(format, folder);
    const image = path.join(folder, 'image.db');
    let store = open(file);
    t.is(store.openReport.status, 'recovered');
    checkInteger(t, store, 'opened');
    for (let isMore = true; isMore; ) {
      isMore = store.maintain(1);
      copyStoreFiles(file, image);
      const killed = open(image);
      t.is(killed.openReport.status, 'recovered');
      checkInteger(t, killed, 'killed');
      killed.discard();
    }
    store.close();
    t.is(misplacedCount(file), 0);
    store = open(file);
    t.is(store.openReport.status, 'opened');
    checkInteger(t, store, 'migrated');
    store.discard();
    const database = new Database(file);
    t.is(formatOf(database), STORE_FORMAT_VERSION);
    database.close();
  });

  test(`a store of format ${format} is read as it is while the disk is full`, (t) => {
    const file = unpackStore(format, temporaryFolder(t));
    let pageCount = 1;
    const store = open(file, { diskPagesMax: () => pageCount });
    t.true(store.stats().isReadOnly);
    checkInteger(t, store, 'full');
    pageCount = 1_000_000;
    while (store.stats().isReadOnly) store.maintain(8);
    while (store.maintain(8));
    checkInteger(t, store, 'with space');
    store.close();
    t.is(misplacedCount(file), 0);
  });
}

test('runs of format 4 leave their table when they are merged with new ones', (t) => {
  const file = unpackStore(4, temporaryFolder(t));
  const blockCount = () => {
    const database = new Database(file);
    const count = database.prepare('SELECT count(*) FROM block').pluck().get();
    database.close();
    return count;
  };
  open(file).close();
  t.is(blockCount(), 2);
  for (let round = 0; round < 3; round++) {
    const store = open(file);
    checkInteger(t, store, `round ${round}`);
    for (const { space, partition, key, record } of archivedRecords()) {
      spaceOf(store, space).put(partitionId(partition), keyOf(key), record);
    }
    store.close();
  }
  t.is(blockCount(), 0);
});

const additions: Record<string, string> = {
  ANALYZE: 'ANALYZE',
  'PRAGMA optimize': 'ANALYZE record; PRAGMA optimize',
  'an index, a table and a view':
    'CREATE INDEX record_key ON record (key); CREATE TABLE mine (a); CREATE VIEW keys AS SELECT key FROM record',
};

for (const [title, sql] of Object.entries(additions)) {
  test(`a file opens whole after another tool's ${title}`, (t) => {
    const file = path.join(temporaryFolder(t), 'a.db');
    const store = open(file);
    for (let index = 0; index < 50; index++) store.put(p0, keyOf(`k${index}`), bytesOf('v'));
    store.close();
    const database = new Database(file);
    database.exec(sql);
    database.close();
    const again = open(file);
    t.deepEqual(again.openReport, { status: 'opened', detail: '' });
    t.is(again.entries(p0, null, 100).length, 50);
    again.put(p0, keyOf('k50'), bytesOf('v'));
    again.close();
    t.true(fs.existsSync(file));
  });
}

test('a long record that becomes short or is removed leaves nothing behind', (t) => {
  const file = path.join(temporaryFolder(t), 'a.db');
  for (const record of [new Uint8Array(100_000), bytesOf('short'), new Uint8Array(5000), null]) {
    const store = open(file);
    for (const space of [store, store.hints]) {
      if (record === null) space.remove(p0, keyOf('k'));
      else space.put(p0, keyOf('k'), record);
    }
    store.close();
    const database = new Database(file);
    const isLong = record !== null && record.length > 2000;
    t.is(database.prepare('SELECT count(*) FROM large').pluck().get(), isLong ? 2 : 0);
    database.close();
  }
});

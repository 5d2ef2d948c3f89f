/**
 * Files of older formats open with all records, even if the process is killed during the
 * migration. Additions by other tools do not count as damage.
 */
import fs from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import Database from 'better-sqlite3';
import { CORRUPT } from '../../../lib/core/store/partition-store.ts';
import { migrateStore } from '../../../workers/storage/store/legacy/migration.ts';
import {
  type NodeStore,
  type NodeStoreOptions,
  openNodeStore,
} from '../../../workers/storage/store/open-store.ts';
import { formatInHeader, hasOlderFormat } from '../../../workers/storage/store/store-file.ts';
import {
  STORE_FORMAT_VERSION,
  STORE_FORMAT_VERSION_MAX,
} from '../../../workers/storage/store/store-format.ts';
import { readTables } from '../../../workers/storage/store/tables/read-tables.ts';
import { RecordTables } from '../../../workers/storage/store/tables/record-tables.ts';
import { runBlocking } from '../../../workers/storage/wal/disk-steps.ts';
import { syncDirectory, syncFile } from '../../../workers/system/sync-files.ts';
import { archivedRecords, unpackStore } from '../../helpers/store/store-archive.ts';
import {
  bytesOf,
  damageText,
  keyOf,
  partitionId,
  spaceOf,
  storeOptions,
  temporaryFolder,
  textOf,
} from '../../helpers/store/store-fixture.ts';
import { type FolderImage, SyncedFiles, writeImage } from '../../helpers/store/synced-files.ts';
import { StoredRows, schemaChanges } from '../../helpers/store/table-layout.ts';

const p0 = partitionId(0);

function open(file: string, change: Partial<NodeStoreOptions> = {}): NodeStore {
  const limits = { bufferCountMax: 1000, bufferBytesMax: 2 ** 25 };
  return openNodeStore(storeOptions(file, { limits, ...change }));
}

function migrate(file: string): void {
  runBlocking(migrateStore(storeOptions(file)));
}

/** Fails unless the store has exactly what was archived, by key and in its listings. */
function checkRecords(t: ExecutionContext, store: NodeStore, when: string): void {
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

/** Fails unless a store opens without a loss, has all records, and leaves no other files. */
function checkOpens(t: ExecutionContext, file: string, when: string): void {
  const store = open(file);
  t.is(store.openReport.status, 'recovered', when);
  checkRecords(t, store, when);
  store.close();
  t.false(hasOlderFormat(file));
  t.deepEqual(fs.readdirSync(path.dirname(file)).sort(), ['a.db', 'a.db.mark'], when);
}

function withDatabase<T>(file: string, work: (database: Database.Database) => T): T {
  const database = new Database(file);
  try {
    return work(database);
  } finally {
    database.close();
  }
}

for (let format = 1; format <= STORE_FORMAT_VERSION_MAX; format++) {
  test(`a store of format ${format} opens with all records`, (t) => {
    const file = unpackStore(format, temporaryFolder(t));
    checkOpens(t, file, 'opened');
    t.is(
      withDatabase(file, (database) => database.pragma('integrity_check', { simple: true })),
      'ok',
    );
  });
}

for (let format = 1; format < STORE_FORMAT_VERSION; format++) {
  test(`the migration of format ${format} survives a kill or power loss at any step [slow]`, (t) => {
    const [folder, restored] = [temporaryFolder(t), temporaryFolder(t)];
    const file = unpackStore(format, folder);
    const disk = new SyncedFiles(t, folder);
    for (const name of fs.readdirSync(folder)) syncFile(path.join(folder, name));
    syncDirectory(folder);
    const images: FolderImage[] = [];
    const capture = () =>
      images.push(
        disk.image(() => true),
        disk.image(),
        disk.namedImage(),
      );
    disk.onSync = capture;
    runBlocking(migrateStore(storeOptions(file)), capture);
    capture();
    for (const [index, image] of images.entries()) {
      writeImage(image, restored);
      checkOpens(t, path.join(restored, 'a.db'), `image ${index}`);
    }
  });

  test(`migration: a full disk leaves a store of format ${format} intact`, (t) => {
    const file = unpackStore(format, temporaryFolder(t));
    for (const pageCount of [1, 20]) {
      t.throws(() => open(file, { diskPagesMax: () => pageCount }).discard(), {
        code: 'RINGLET_DISK_FULL',
        message: /needs about \d MiB/,
      });
      t.false(fs.existsSync(`${file}.new`));
    }
    checkOpens(t, file, 'with space');
  });
}

test('a leftover block file is deleted', (t) => {
  const file = unpackStore(5, temporaryFolder(t));
  const blocks = fs.readFileSync(`${file}-blocks`);
  migrate(file);
  fs.writeFileSync(`${file}-blocks`, blocks);
  checkOpens(t, file, 'killed after the rename');
});

for (const [format, suffix] of [
  [2, '-wal'],
  [5, '-blocks'],
  [5, '-log0'],
] as const) {
  test(`migration: a store of format ${format} is not upgraded until its missing ${suffix} file is restored`, (t) => {
    const file = unpackStore(format, temporaryFolder(t));
    fs.renameSync(file + suffix, `${file}.moved`);
    t.throws(() => open(file, { hasPeers: false }), { message: /no other node can supply/ });
    t.true(hasOlderFormat(file));
    fs.renameSync(`${file}.moved`, file + suffix);
    checkOpens(t, file, 'restored');
  });
}

test('a corrupt row of the journal table is still reported after the migration', (t) => {
  const file = unpackStore(2, temporaryFolder(t));
  withDatabase(file, (database) =>
    database.exec(
      "UPDATE journal SET batch = x'00' WHERE seq = (SELECT max(seq) - 1 FROM journal)",
    ),
  );
  t.throws(() => open(file, { hasPeers: false }), { message: /1 corrupt row/ });
  migrate(file);
  t.false(hasOlderFormat(file));
  t.throws(() => open(file, { hasPeers: false }), { code: 'RINGLET_STORE_ROLLED_BACK' });
});

test('migration: corrupt records in tables and sorted runs are still reported as corrupt afterward', (t) => {
  const file = unpackStore(5, temporaryFolder(t));
  for (const index of [12, 16, 20]) damageText(file, `value ${index}`);
  const store = open(file, { hasPeers: false });
  const found = [12, 16, 20, 24].map((index) => textOf(store.get(p0, keyOf(`key ${index}`))));
  t.deepEqual(found, ['CORRUPT', 'CORRUPT', 'CORRUPT', 'value 24']);
  store.close();
});

/** Returns the metadata row, and the stored bytes of all key rows. */
function dumpRows(file: string): unknown[] {
  const queries = ['record', 'hint', 'note'].map(
    (table) => `SELECT partition, key, sealed FROM ${table} ORDER BY partition, key`,
  );
  queries.push('SELECT incarnation, durability, is_clean, boot, written_seq FROM meta');
  return withDatabase(file, (database) => queries.map((sql) => database.prepare(sql).all()));
}

for (const [format, migrated] of [
  [6, 10],
  [7, 10],
  [8, 11],
  [9, 11],
] as const) {
  test(`format ${format} becomes format ${migrated} with the same rows, session and log`, (t) => {
    const file = unpackStore(format, temporaryFolder(t));
    const read = () => [dumpRows(file), fs.readFileSync(`${file}-log0`, 'latin1')];
    const before = read();
    migrate(file);
    t.is(formatInHeader(file), migrated);
    t.deepEqual(read(), before);
  });
}

/** Unpacks a store of format 6, and adds two flushed records whose values are stored separately. */
function unpackWithValues(t: ExecutionContext): string {
  const file = unpackStore(6, temporaryFolder(t));
  const changes = ['large 1', 'large 2'].map((key) => ({
    keyspaceId: p0,
    key: keyOf(key),
    record: bytesOf(key.repeat(100)),
  }));
  withDatabase(file, (database) => new RecordTables(database).write(changes));
  return file;
}

test('migration: corrupt rows and values keep their remains, and can be overwritten', (t) => {
  const file = unpackWithValues(t);
  const rows = new StoredRows(file);
  rows.corrupt({ key: 'key 12' }, 'truncated');
  rows.corrupt({ key: 'key 16' }, 'empty');
  rows.overwriteValue({ key: 'large 1' }, new Uint8Array(700));
  rows.overwriteValue({ space: 'hints' }, new Uint8Array(700));
  const before = dumpRows(file);
  migrate(file);
  t.false(hasOlderFormat(file));
  t.deepEqual(dumpRows(file), before);
  const scanned = withDatabase(file, (database) => [...readTables(new RecordTables(database))]);
  const corruptKeys = scanned.filter(({ record }) => record === CORRUPT).map(({ key }) => key);
  t.deepEqual(corruptKeys, ['key 12', 'key 16', 'large 1', 'hint']);
  for (const expected of ['CORRUPT', 'repaired']) {
    const store = open(file, { verifies: true });
    t.not(store.openReport.status, 'salvaged');
    for (const key of corruptKeys.slice(0, 3)) {
      t.is(textOf(store.get(p0, key)), expected);
      store.put(p0, key, bytesOf('repaired'));
    }
    store.close();
  }
});

const damages: Record<string, (rows: StoredRows) => void> = {
  'a hidden row': (rows) => rows.hide({ key: 'key 12' }),
  'a hidden partition': (rows) => rows.hide({ partition: 2 }),
  'a wrong reference to a value': (rows) =>
    rows.redirectValue({ key: 'large 1' }, { key: 'large 2' }),
};

for (const [title, damage] of Object.entries(damages)) {
  test(`a store of format 6 with ${title} is salvaged instead of migrated`, (t) => {
    const file = unpackWithValues(t);
    damage(new StoredRows(file));
    const store = open(file);
    t.is(store.openReport.status, 'salvaged');
    t.is(textOf(store.get(p0, keyOf('large 2'))), 'large 2'.repeat(100));
    store.close();
    t.deepEqual([file, `${file}.corrupt-1`].map(formatInHeader), [STORE_FORMAT_VERSION_MAX, 6]);
  });
}

test('the migration completes a salvage that an earlier release was installing', (t) => {
  const file = unpackStore(6, temporaryFolder(t));
  fs.copyFileSync(unpackStore(8, temporaryFolder(t)), `${file}-salvaged`);
  open(file).close();
  t.deepEqual([file, `${file}.corrupt-1`].map(formatInHeader), [STORE_FORMAT_VERSION_MAX, 6]);
});

test('the files of a migration that an earlier release has interrupted are deleted', (t) => {
  const file = unpackStore(6, temporaryFolder(t));
  for (const suffix of ['.migration', '.partial', '.partial-journal', '.new'])
    fs.writeFileSync(file + suffix, 'unfinished');
  checkOpens(t, file, 'migrated');
});

const additions: Record<string, string> = {
  ANALYZE: 'ANALYZE',
  'PRAGMA optimize': `${schemaChanges.analyze}; PRAGMA optimize`,
  'CREATE INDEX, CREATE TABLE and CREATE VIEW': `${schemaChanges.addIndex}; CREATE TABLE mine (a); ${schemaChanges.addView}`,
};

for (const [title, sql] of Object.entries(additions)) {
  test(`a store opens intact after another SQLite tool has run ${title}`, (t) => {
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

test('shrinking or removing a large record deletes its separately stored value', (t) => {
  const file = path.join(temporaryFolder(t), 'a.db');
  for (const record of [new Uint8Array(100_000), bytesOf('short'), new Uint8Array(5000), null]) {
    const store = open(file);
    for (const space of [store, store.hints]) {
      if (record === null) space.remove(p0, keyOf('k'));
      else space.put(p0, keyOf('k'), record);
    }
    store.close();
    const isLong = record !== null && record.length > 2000;
    t.is(new StoredRows(file).count('values'), isLong ? 2 : 0);
  }
});

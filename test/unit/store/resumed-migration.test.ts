/** An interrupted migration keeps its progress, unless the old store or the new file has changed. */
import fs from 'node:fs';
import path from 'node:path';
import { crc32 } from 'node:zlib';
import test, { type ExecutionContext } from 'ava';
import Database from 'better-sqlite3';
import { HighWaterMarkFile } from '../../../workers/store/high-water-mark.ts';
import { LegacyReader } from '../../../workers/store/legacy/legacy-reader.ts';
import { migrateStore } from '../../../workers/store/legacy/migration.ts';
import { PartitionedReader } from '../../../workers/store/legacy/partitioned-reader.ts';
import type { NodeStoreOptions } from '../../../workers/store/open-store.ts';
import { hasOlderFormat } from '../../../workers/store/store-file.ts';
import { STORE_FORMAT_VERSION } from '../../../workers/store/store-format.ts';
import { readTables } from '../../../workers/store/tables/read-tables.ts';
import { RecordTables } from '../../../workers/store/tables/record-tables.ts';
import { unpackCluster } from '../../helpers/migration/archived-cluster.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';
import { unpackStore } from '../../helpers/store/store-archive.ts';
import { keyOf, partitionId, storeOptions } from '../../helpers/store/store-fixture.ts';
import { StoredRows } from '../../helpers/store/table-layout.ts';

function withDatabase<T>(file: string, work: (database: Database.Database) => T): T {
  const database = new Database(file);
  try {
    return work(database);
  } finally {
    database.close();
  }
}

/** Returns a store of format 6 whose reading, merging and verification each take several steps. */
function createLargeStore(t: ExecutionContext): NodeStoreOptions {
  const file = unpackStore(6, quickFolder(t));
  const rows = Array.from({ length: 120 }, (_, index) => ({
    keyspaceId: partitionId(Math.floor(index / 10)),
    key: keyOf(`large ${index % 10}`),
    record: Buffer.alloc(40_000, `<${index}>`),
  }));
  withDatabase(file, (database) =>
    database.transaction(() => new RecordTables(database).write(rows))(),
  );
  return storeOptions(file);
}

/** Runs a migration until it has done this fraction of its work, and returns the reported fractions. */
function migrate(options: NodeStoreOptions, until = Number.POSITIVE_INFINITY): number[] {
  const fractions: number[] = [];
  for (const { migratedBytes, totalBytes } of migrateStore(options)) {
    fractions.push(migratedBytes / totalBytes);
    if (fractions.at(-1)! >= until) break;
  }
  return fractions;
}

/** Lists the tables and rows of a store, and the files next to it. */
function contentOf({ path: file }: NodeStoreOptions): unknown[] {
  return withDatabase(file, (database) => [
    hasOlderFormat(file),
    fs.globSync('a.db.{new,partial*,migration}', { cwd: path.dirname(file) }),
    database.pragma('journal_mode'),
    database.pragma('freelist_count'),
    database.prepare('SELECT name FROM sqlite_schema').pluck().all(),
    ...Array.from(
      readTables(new RecordTables(database)),
      ({ keyspaceId, key, record }) => `${keyspaceId} ${key} ${crc32(record as Uint8Array)}`,
    ),
  ]);
}

function migratedContentOf(options: NodeStoreOptions): unknown[] {
  migrate(options);
  return contentOf(options);
}

const stores: Record<string, (t: ExecutionContext) => NodeStoreOptions> = {
  'a large store': createLargeStore,
  'a store with large sorted runs': (t) => {
    const directory = unpackCluster(quickFolder(t));
    const { clusterId } = JSON.parse(fs.readFileSync(`${directory}/cluster.json`, 'utf8'));
    return storeOptions(`${directory}/a.db`, { clusterId, markPath: `${directory}/marks/a.mark` });
  },
};

for (let format = 1; format < STORE_FORMAT_VERSION; format++) {
  stores[`a store of format ${format}`] = (t) => storeOptions(unpackStore(format, quickFolder(t)));

  test(`the reader of format ${format} can continue after any row`, (t) => {
    const Reader = format < 6 ? LegacyReader : PartitionedReader;
    withDatabase(unpackStore(format, quickFolder(t)), (database) => {
      let { position } = new Reader(database);
      for (const expected of [...new Reader(database).records(), undefined]) {
        position = JSON.parse(JSON.stringify(position));
        const [row] = Object.assign(new Reader(database), { position }).records();
        t.deepEqual(row, expected);
      }
    });
  });
}

for (const [title, create] of Object.entries(stores)) {
  test(`attempts of one step each migrate ${title}`, (t) => {
    const options = create(t);
    const fractions: number[] = [];
    while (fractions.at(-1) !== 1 && fractions.length < 30)
      fractions.push(...migrate(options, Number.MIN_VALUE));
    t.deepEqual(
      fractions,
      fractions.toSorted((one, other) => one - other),
    );
    t.deepEqual(migrate(options), [1]);
    t.deepEqual(contentOf(options), migratedContentOf(create(t)));
  });
}

test('a migration starts over if another tool has edited the old store', (t) => {
  for (const fraction of [0.7, 1]) {
    const [options, reference] = [createLargeStore(t), createLargeStore(t)];
    migrate(options, fraction);
    const row = { keyspaceId: partitionId(0), key: keyOf('large 0'), record: Buffer.from('new') };
    for (const { path: file } of [options, reference])
      withDatabase(file, (database) => new RecordTables(database).write([row]));
    t.deepEqual(migratedContentOf(options), migratedContentOf(reference));
  }
});

function corruptValue(file: string): void {
  const bytes = fs.readFileSync(file, 'latin1');
  fs.writeFileSync(file, bytes.replaceAll('<10>', '<01>'), 'latin1');
}

const faults: Record<string, [fraction: number, inject: (file: string) => void]> = {
  'a session of the earlier release': [
    1,
    (file) => {
      const mark = new HighWaterMarkFile(`${file}.mark`);
      mark.write(mark.stored!);
      mark.close();
    },
  ],
  'the corruption of a chunk': [0.3, (file) => corruptValue(`${file}.partial`)],
  'the corruption of a copied value': [0.9, (file) => corruptValue(`${file}.partial`)],
  'the corruption of the finished file': [1, (file) => corruptValue(`${file}.new`)],
  'the truncation of the partial file': [
    0.7,
    (file) => fs.truncateSync(`${file}.partial`, 2 ** 20),
  ],
  'the truncation of the state': [0.7, (file) => fs.truncateSync(`${file}.migration`, 30)],
  'the deletion of the partial file': [0.7, (file) => fs.rmSync(`${file}.partial`)],
};

for (const [title, [fraction, inject]] of Object.entries(faults)) {
  test(`a migration starts over after ${title}`, (t) => {
    const options = createLargeStore(t);
    migrate(options, fraction);
    inject(options.path);
    t.true(migrate(options).includes(0));
    t.deepEqual(contentOf(options), migratedContentOf(createLargeStore(t)));
  });
}

test('a resumed migration reports a corrupt old store without starting over', (t) => {
  const options = createLargeStore(t);
  new StoredRows(options.path).hide({ partition: 11 });
  migrate(options, 0.2);
  t.false(migrate(options).includes(0));
  t.deepEqual(
    [hasOlderFormat(options.path), fs.existsSync(`${options.path}.partial`)],
    [true, false],
  );
});

/** Scans and gets that read several partitions of a store at once. */
import test, { type ExecutionContext } from 'ava';
import Database from 'better-sqlite3';
import { isBefore, keyOrders, type RecordKey } from '../../../lib/core/base/address.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import { openMemoryStore } from '../../../lib/core/store/memory-store.ts';
import { scanEachPartition } from '../../../lib/core/store/merged-scan.ts';
import {
  type BatchReader,
  CORRUPT,
  type PartitionEntry,
  type PartitionKey,
  type PartitionStore,
  type StoreScan,
} from '../../../lib/core/store/partition-store.ts';
import { LayeredReader } from '../../../workers/store/layered-reader.ts';
import { RowOrderError } from '../../../workers/store/store-errors.ts';
import {
  createRecordTablesSql,
  RecordTables,
} from '../../../workers/store/tables/record-tables.ts';
import { seed } from '../../helpers/runner/seed.ts';
import { createFile } from '../../helpers/store/filled-store.ts';
import { bytesOf, keyOf, partitionId, textOf } from '../../helpers/store/store-fixture.ts';

const partitions = [0, 1, 2, 65_535].map(partitionId);

type Model = Map<string, PartitionKey & { readonly text: string }>;

const nameOf = ({ partition, key }: PartitionKey): string => `${partition}/${key}`;

/** Keys contain invalid UTF-8 and the separators of the statements' results. */
function drawKey(random: Prng): RecordKey {
  return keyOf(Array.from({ length: random.int(5) }, () => random.pick([...'\0,1;\xff'])).join(''));
}

/** One partition has most of the keys, so that a scan must read it repeatedly. */
function drawLocation(random: Prng): PartitionKey {
  return {
    partition: random.chance(0.5) ? partitions[1]! : random.pick(partitions),
    key: drawKey(random),
  };
}

function describe(reader: BatchReader, entries: readonly PartitionEntry[]): string[] {
  return reader
    .readRecords(entries)
    .map((record, index) => `${nameOf(entries[index]!)} ${textOf(record)}`);
}

function checkReads(t: ExecutionContext, store: PartitionStore, model: Model, random: Prng): void {
  const scan: StoreScan = {
    partitions: partitions.filter(() => random.chance(0.7)),
    from: drawKey(random),
    to: random.chance(0.4) ? keyOf('\xff'.repeat(5)) : drawKey(random),
    order: random.pick(keyOrders),
    countMax: random.pick([0, 1, 3, 10, 20, 60, 1000]),
  };
  const expected = [...model.values()]
    .filter(
      ({ partition, key }) =>
        scan.partitions.includes(partition) && key >= scan.from && key < scan.to,
    )
    .sort((a, b) => {
      if (a.key === b.key) return a.partition - b.partition;
      return isBefore(a.key, b.key, scan.order) ? -1 : 1;
    })
    .slice(0, scan.countMax)
    .map((entry) => `${nameOf(entry)} ${entry.text}`);
  t.is(describe(store, store.scanOutlines(scan)).join(), expected.join());
  t.is(describe(store, scanEachPartition(store.outlines, scan)).join(), expected.join());

  const keys = Array.from({ length: random.int(12) }, () => drawLocation(random));
  t.is(
    store
      .getOutlines(keys)
      .map((entry) => entry && describe(store, [entry]))
      .join(),
    keys
      .map(nameOf)
      .map((name) => (model.has(name) ? `${name} ${model.get(name)!.text}` : null))
      .join(),
  );
}

for (const kind of ['SQLite', 'memory']) {
  test(`batched reads of the ${kind} store match a model while keys are written and removed`, (t) => {
    t.log(`RINGLET_SEED=${seed}`);
    const random = new Prng(seed);
    const limits = { bufferCountMax: 200, bufferBytesMax: 2 ** 24 };
    const store =
      kind === 'memory'
        ? openMemoryStore({ incarnation: 1 })
        : createFile(t, { durability: 'normal', limits }).open();
    const model: Model = new Map();
    for (let step = 0; step < 3000; step++) {
      if (model.size > 0 && random.chance(step < 2000 ? 0.1 : 0.8)) {
        const removed = random.pick([...model.values()]);
        store.remove(removed.partition, removed.key);
        model.delete(nameOf(removed));
      } else {
        const location = drawLocation(random);
        const text = `${step}`.padEnd(random.pick([8, 8, 8, 300, 300, 5000]), ';');
        store.put(location.partition, location.key, bytesOf(text));
        model.set(nameOf(location), { ...location, text });
      }
      if (step % 7 === 0) store.commit();
      if (step % 10 === 0) checkReads(t, store, model, random);
    }
    store.discard();
  });
}

const keyAt = (index: number): RecordKey => keyOf(`k${200 + index}`);
const locations = Array.from({ length: 40 }, (_, index) => ({
  partition: partitions[index % partitions.length]!,
  key: keyAt(index),
}));
const allKeys: StoreScan = {
  partitions,
  from: keyOf(''),
  to: keyOf('z'),
  order: 'ascending',
  countMax: 100,
};

/** Returns tables with a separate value for each of `locations`, and the statements that they run. */
function createTables(t: ExecutionContext) {
  const statements: unknown[] = [];
  const database = new Database(':memory:', { verbose: (sql) => statements.push(sql) });
  t.teardown(() => void database.close());
  const tables = new RecordTables(database.exec(createRecordTablesSql));
  for (const { partition, key } of locations) {
    tables.write([{ keyspaceId: partition, key, record: bytesOf(key.repeat(100)) }]);
  }
  statements.length = 0;
  return { database, statements, reader: new LayeredReader([], tables) };
}

test('a page, its values and a batch of keys each take one statement', (t) => {
  const { reader, statements } = createTables(t);
  const page = reader.scanOutlines({ ...allKeys, from: keyAt(7), countMax: 20 });
  t.is(reader.readRecords(page).length, 20);
  t.deepEqual(reader.getOutlines(locations.slice(7, 27)), page);
  t.is(statements.length, 3);
});

test('a hidden row fails every batched read that should return it', (t) => {
  for (const hidden of [0, 18, 39]) {
    const { reader, database } = createTables(t);
    database.prepare('DELETE FROM record WHERE key = ?').run(bytesOf(keyAt(hidden)));
    const scans: Partial<StoreScan>[] = [
      { from: keyAt(hidden), countMax: 1 },
      { from: keyAt(hidden - 9), countMax: 10 },
      { to: keyAt(hidden + 1) },
      { order: 'descending', to: keyAt(hidden + 1), countMax: 1 },
      { order: 'descending', to: keyAt(hidden + 10), countMax: 10 },
      { order: 'descending', from: keyAt(hidden) },
    ];
    for (const scan of scans) {
      t.throws(() => reader.scanOutlines({ ...allKeys, ...scan }), { instanceOf: RowOrderError });
    }
    t.throws(() => reader.getOutlines(locations), { instanceOf: RowOrderError });
  }
});

test('a corrupt row or value is reported under its own key, and does not affect other keys', (t) => {
  const { reader, database } = createTables(t);
  database.exec(
    `UPDATE record SET sealed = x'' WHERE value_id = 3; UPDATE value SET record = x'00' WHERE id = 6`,
  );
  const records = reader.readRecords(reader.scanOutlines(allKeys));
  t.deepEqual(
    records.map(textOf),
    locations.map(({ key }, index) => (index === 2 || index === 5 ? 'CORRUPT' : key.repeat(100))),
  );
  t.is(reader.getOutlines(locations)[5]?.record, CORRUPT, 'the store remembers the corrupt value');
});

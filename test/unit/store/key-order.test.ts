/** The record table in key order: scans of some partitions, small flushes and a large manifest. */
import test from 'ava';
import { keyOrders } from '../../../lib/core/base/address.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import type { PartitionKey } from '../../../lib/core/store/partition-store.ts';
import { REMOVAL } from '../../../lib/core/store/removal-marker.ts';
import { RowOrderError } from '../../../workers/storage/store/store-errors.ts';
import { hashOfKey } from '../../../workers/storage/store/tables/key-row.ts';
import { readTables } from '../../../workers/storage/store/tables/read-tables.ts';
import { isSeparate } from '../../../workers/storage/store/tables/record-tables.ts';
import { seed } from '../../helpers/runner/seed.ts';
import { bytesOf, keyOf, partitionId } from '../../helpers/store/store-fixture.ts';
import { compareRows, createBareTables } from '../../helpers/store/table-layout.ts';

const keyAt = (index: number) => keyOf(`k${200_000 + index}`);
const nameOf = ({ partition, key }: PartitionKey) => `${key}/${partition}`;
const allKeys = { from: keyOf(''), to: keyOf('z'), order: 'ascending', countMax: 1e6 } as const;
const isHidden = { instanceOf: RowOrderError };

function rowAt(index: number, partition = 0, record = bytesOf('value')) {
  return { partition: partitionId(partition), key: keyAt(index), record };
}

test('scans of any partitions match a model after large and small flushes', (t) => {
  t.log(`RINGLET_SEED=${seed}`);
  const random = new Prng(seed);
  const { reader, flush } = createBareTables(t);
  const ids = [0, 1, 31, 32, 0xd800, 65_535].map(partitionId);
  const model = new Map<string, PartitionKey>();
  for (let round = 0; round < 120; round++) {
    const changes = new Map<string, ReturnType<typeof rowAt>>();
    for (let count = round % 30 === 0 ? 800 : 20; count > 0; count--) {
      const partition = random.chance(0.02) ? random.pick(ids) : random.int(2);
      const row = rowAt(random.int(1000), partition, random.chance(0.4) ? REMOVAL : undefined);
      changes.set(nameOf(row), row);
    }
    flush([...changes.values()]);
    for (const [name, row] of changes) {
      if (row.record === REMOVAL) model.delete(name);
      else model.set(name, row);
    }
    if (random.chance(0.2)) reader.tables.dropCache();
    const sorted = [...model.values()].sort(compareRows);
    for (const order of keyOrders) {
      const partitions = ids.filter(() => random.chance(0.4));
      const [from, to] = [keyAt(random.int(600)), keyAt(400 + random.int(700))];
      const countMax = random.pick([1, 2, 20, 5000]);
      const expected = (order === 'ascending' ? sorted : sorted.toReversed()).filter(
        ({ key, partition }) => key >= from && key < to && partitions.includes(partition),
      );
      const found = reader.scanOutlines({ partitions, from, to, order, countMax });
      t.is(found.map(nameOf).join(), expected.slice(0, countMax).map(nameOf).join());
    }
    const next = ids.find((id) => id > 1 && sorted.some(({ partition }) => partition === id));
    t.is(reader.tables.nextPartition('records', ids[1]!), next ?? null);
  }
});

test('a key can be in more partitions than a segment or a page holds', (t) => {
  const { reader, flush } = createBareTables(t);
  const rows = Array.from({ length: 900 }, (_, at) => rowAt(at % 3, Math.floor(at / 3)));
  flush(rows);
  t.is([...readTables(reader.tables)].length, rows.length);
  t.false(reader.getOutlines(rows).includes(null));
  const scan = { ...allKeys, partitions: [partitionId(299)], from: keyAt(1), countMax: 1 };
  t.deepEqual(reader.scanOutlines(scan).map(nameOf), [nameOf(rowAt(1, 299))]);
});

test('a scan of some partitions detects each of their hidden rows', (t) => {
  for (const hidden of [0, 450, 900]) {
    const { reader, rows, flush } = createBareTables(t);
    flush(Array.from({ length: 901 }, (_, index) => rowAt(index, Number(index % 450 === 0))));
    rows.setPartition({ key: keyAt(hidden) }, 0);
    for (const order of keyOrders) {
      for (const partitions of [[1], [1, 200]].map((ids) => ids.map(partitionId)))
        t.throws(() => reader.scanOutlines({ ...allKeys, partitions, order }), isHidden);
    }
  }
});

test('a small flush checks the neighbors of its keys, and keeps other hidden rows listed', (t) => {
  for (const [hidden, beside] of [
    [0, -1],
    [0, 1],
    [100, 99],
    [100, 100],
    [100, 101],
    [198, 199],
  ] as const) {
    const { rows, get, flush } = createBareTables(t);
    flush(Array.from({ length: 100 }, (_, index) => rowAt(2 * index)));
    rows.hide({ key: keyAt(hidden) });
    flush([rowAt(51), rowAt(60), rowAt(150, 0, REMOVAL)]);
    t.throws(() => get(partitionId(0), keyAt(hidden)), isHidden);
    t.throws(() => flush([rowAt(beside)]), isHidden);
  }
});

test('a removal unlists the right key if another one has the same fingerprint', (t) => {
  const { reader, flush } = createBareTables(t);
  const fingerprintOf = (index: number) => hashOfKey(partitionId(0), keyAt(index)) & 0xffff;
  let twin = 2;
  while (fingerprintOf(twin) !== fingerprintOf(0)) twin++;
  const kept = [rowAt(0), rowAt(1)];
  flush([...kept, rowAt(twin)]);
  for (const state of ['stored', 'absent']) {
    flush([rowAt(twin, 0, REMOVAL)]);
    const found = reader.scanOutlines({ ...allKeys, partitions: [partitionId(0)] });
    t.deepEqual(found.map(nameOf), kept.map(nameOf), `the removed key was ${state}`);
  }
});

test('a large manifest is loaded in parts, and shrinks with its table [slow]', (t) => {
  const { reader, rows, flush } = createBareTables(t);
  const { tables } = reader;
  const all = Array.from({ length: 40_000 }, (_, index) => rowAt(index));
  const scan = { ...allKeys, partitions: [partitionId(0)] };
  flush(all);
  for (const order of keyOrders) {
    tables.dropCache();
    const ahead = reader.keyAhead(keyAt(20_000), 1000)!;
    t.true(ahead >= keyAt(21_000) && ahead < keyAt(21_300));
    const { loadCount } = tables;
    t.is(reader.scanOutlines({ ...scan, order }).length, all.length);
    t.true(tables.loadCount > loadCount);
  }
  flush(all.slice(1, -1).map((row) => ({ ...row, record: REMOVAL })));
  t.is(reader.scanOutlines(scan).length, 2);
  t.is(rows.countManifestKeys(), 2);
});

test('a flush stores the values of a partition together, although their keys span many segments', (t) => {
  const { reader, flush } = createBareTables(t);
  flush(Array.from({ length: 4000 }, (_, index) => rowAt(index)));
  const large = new Uint8Array(1000);
  flush(Array.from({ length: 200 }, (_, index) => rowAt(20 * index, 1 + (index % 10), large)));
  const entries = reader.scanOutlines({ ...allKeys, partitions: [partitionId(3)] });
  const ids = entries.filter(isSeparate).map(({ complete }) => complete.id);
  t.is(ids.length, 20);
  t.is(Math.max(...ids) - Math.min(...ids), 19);
});

/** The SQLite tables of a store: their contents, outlines, corrupt values and disk space. */

import fs from 'node:fs';
import test from 'ava';
import Database from 'better-sqlite3';
import { isBefore, keyOrders, type RecordKey } from '../../../lib/core/base/address.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import {
  encodeSequencedRecord,
  newestSequenceNumber,
} from '../../../lib/core/clock/sequenced-record.ts';
import { decodeVersionSet, expiryOf } from '../../../lib/core/clock/version-set.ts';
import { defaultLimits } from '../../../lib/core/config/limits.ts';
import { recordDigest } from '../../../lib/core/store/digest.ts';
import { CORRUPT } from '../../../lib/core/store/partition-store.ts';
import { type NodeStore, openNodeStore } from '../../../workers/storage/store/open-store.ts';
import { seed } from '../../helpers/runner/seed.ts';
import { createFile, p0, textAt } from '../../helpers/store/filled-store.ts';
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
  untilDurable,
} from '../../helpers/store/store-fixture.ts';
import {
  createBareTables,
  INLINE_BYTES_MAX,
  StoredRows,
} from '../../helpers/store/table-layout.ts';

function query(file: string, sql: string): unknown {
  const database = new Database(file);
  const result = database.prepare(sql).pluck().get();
  database.close();
  return result;
}

/** Zero bytes and invalid UTF-8 must survive the concatenation of rows, which SQLite does on text. */
function drawKey(random: Prng): RecordKey {
  const codes = Array.from({ length: random.int(7) }, () => random.pick([0, 1, 0x61, 0xc3, 0xff]));
  return keyOf(String.fromCharCode(...codes) + (random.chance(0.003) ? 'k'.repeat(9000) : ''));
}

test('gets and ranges match a model while the tables grow, shrink and become empty', (t) => {
  t.log(`RINGLET_SEED=${seed}`);
  const random = new Prng(seed);
  const limits = { bufferCountMax: 300, bufferBytesMax: 2 ** 24 };
  const { file, open } = createFile(t, { durability: 'normal', limits });
  const model = new Map<RecordKey, string>();
  const checkReads = (store: NodeStore) => {
    const [after = null, through = null] = [0, 1].map(() =>
      random.chance(0.2) ? null : drawKey(random),
    );
    const [order, countMax] = [random.pick(keyOrders), random.pick([1, 2, 50, 5000])];
    const expected = [...model]
      .filter(([key]) => after === null || isBefore(after, key, order))
      .filter(([key]) => through === null || !isBefore(through, key, order))
      .sort(([a], [b]) => (isBefore(a, b, order) ? -1 : 1));
    const found = store.entries(p0, after, countMax, order, through);
    t.is(
      found.map(({ key, record }) => [key, textOf(record)]).join(),
      expected.slice(0, countMax).join(),
    );
    if (after !== null) t.is(textAt(store, after), model.get(after) ?? null);
  };
  for (const [putCount, removedFraction] of [
    [4000, 0],
    [500, 0.5],
    [0, 0.9],
    [1500, 0.1],
    [0, 1],
    [10, 0],
  ] as const) {
    const store = open();
    const removed = [...model.keys()].filter(() => random.chance(removedFraction));
    for (let index = 0; index < removed.length + putCount; index++) {
      const key = removed[index] ?? drawKey(random);
      if (index < removed.length) {
        store.remove(p0, key);
        model.delete(key);
      } else {
        const length = random.pick([8, 8, INLINE_BYTES_MAX, INLINE_BYTES_MAX + 1, 3000]);
        model.set(key, `${index}`.padEnd(length, 'x'));
        store.put(p0, key, bytesOf(model.get(key)!));
      }
      if (index % 10 === 0) store.commit();
      if (index % 50 === 0) checkReads(store);
    }
    store.close();
    const separate = [...model.values()].filter(({ length }) => length > INLINE_BYTES_MAX);
    const rows = new StoredRows(file);
    t.is(rows.count('records'), model.size);
    t.is(rows.count('values'), separate.length);
    t.is(rows.countManifestKeys(), model.size);
    t.is(query(file, 'PRAGMA integrity_check'), 'ok');
  }
});

test("a record's outline gives its version, expiry and digest without reading its value", (t) => {
  const { file, open } = createFile(t, { limits: defaultLimits });
  const key = keyOf('key');
  const value = bytesOf(`${'x'.repeat(1000)} the end`);
  const record = encodeSequencedRecord({ sequenceNumber: 2 ** 52, value, expiresMs: 12345 }, 3);
  const first = open();
  first.put(p0, key, record);
  first.close();
  damageText(file, 'the end');

  const store = open();
  for (const entry of [store.outlines.get(p0, key)!, store.outlines.entries(p0, null, 5)[0]!]) {
    const outline = entry.record as Uint8Array;
    t.true(outline.length < 40);
    t.is(newestSequenceNumber(outline), 2 ** 52);
    t.is(expiryOf(decodeVersionSet(outline)), 12345);
    t.like(entry.complete, { ...recordDigest(key, record), size: record.length });
  }
  t.is(store.get(p0, key), CORRUPT);
  t.is(store.outlines.get(p0, key)?.record, CORRUPT, 'the store remembers the corrupt value');
  store.put(p0, key, record);
  store.close();
  const repaired = open();
  t.deepEqual(repaired.get(p0, key), record);
  repaired.close();
});

test('a value that failed its checksum once is served again after an intact read', (t) => {
  const { rows, reader, get, flush } = createBareTables(t);
  const [key, record] = [keyOf('key'), bytesOf('x'.repeat(1000))];
  flush([{ partition: p0, key, record }]);
  rows.overwriteValue({ key }, bytesOf('y'.repeat(1000)));
  t.is(get(p0, key), CORRUPT);
  rows.overwriteValue({ key }, record);
  t.deepEqual(get(p0, key), record);
  t.deepEqual(reader.entries(p0, [null, 5]), [{ key, record }]);
});

test("a corrupt value ID does not overwrite another key's value", (t) => {
  const { file, open } = createFile(t, { limits: defaultLimits });
  const first = open();
  for (const key of 'ab') first.put(p0, keyOf(key), bytesOf(key.repeat(1000)));
  first.close();
  const rows = new StoredRows(file);
  rows.redirectValue({ key: 'a' }, { key: 'b' });
  const store = open();
  t.is(textAt(store, 'a'), 'CORRUPT');
  store.put(p0, keyOf('a'), bytesOf('c'.repeat(1000)));
  t.throws(() => store.close(), { code: 'RINGLET_STORE_FAILED' });
  t.is(String(rows.readValue({ key: 'b' })), 'b'.repeat(1000));
});

for (const ending of ['is idle', 'closes']) {
  test(`compaction: a store that ${ending} returns the space of removed records to the file system`, async (t) => {
    const limits = { bufferCountMax: 1000, bufferBytesMax: 2 ** 24 };
    const { file, open } = createFile(t, { limits });
    const keys = Array.from({ length: 2000 }, (_, index) => keyOf(`key ${index}`));
    const first = open();
    for (const key of keys) first.put(p0, key, new Uint8Array(3500));
    first.close();
    const fullBytes = fs.statSync(file).size;
    const store = open();
    for (const key of keys.slice(200)) store.remove(p0, key);
    store.commit();
    await untilDurable(store);
    if (ending === 'closes') store.close();
    else while (store.maintain(1000));
    t.true(fs.statSync(file).size < fullBytes / 3, `${fs.statSync(file).size} of ${fullBytes}`);
    store.discard();
    const last = open();
    t.is(last.entries(p0, null, 2000).filter(({ record }) => record !== CORRUPT).length, 200);
    last.close();
  });
}

test('a batch of new keys replaces a row that the manifest does not list', (t) => {
  const { rows, reader, flush } = createBareTables(t);
  const write = (keys: string) =>
    flush([...keys].map((key) => ({ partition: p0, key: keyOf(key), record: bytesOf(key) })));
  write('a');
  rows.insertUnlisted('records', p0, 'c');
  write('bcd');
  t.is(
    reader
      .entries(p0, [null, 10])
      .map(({ record }) => textOf(record))
      .join(''),
    'abcd',
  );
});

test('overwriting records does not grow the file', (t) => {
  const { file, open } = createFile(t, { limits: defaultLimits });
  const sizes = [1, 2, 3].map((round) => {
    const store = open();
    for (let index = 0; index < 1000; index++) {
      store.put(
        p0,
        keyOf(`key ${index}`),
        new Uint8Array(index % 2 === 0 ? 100 : 1000).fill(round),
      );
    }
    store.close();
    return fs.statSync(file).size;
  });
  t.is(new Set(sizes).size, 1);
});

test('a record above the row limit of SQLite is recovered, flushed and read [slow]', (t) => {
  const { file, open } = createFile(t, { durability: 'normal', limits: defaultLimits });
  const record = Buffer.alloc(513 * 2 ** 20, 'seven b');
  const killed = open();
  killed.workInBackground!(() => {});
  killed.hints.put(p0, keyOf('large'), record);
  t.true(killed.uncommittedBytes! > record.length);
  killed.commit();
  killed.discard();
  open().close();
  t.is(new StoredRows(file).count('values'), 2);
  const store = open();
  t.true(record.equals(store.hints.get(p0, keyOf('large')) as Uint8Array));
  store.close();
});

test('overwriting or removing a split record frees all of its parts', (t) => {
  const file = unpackStore(10, temporaryFolder(t));
  const open = () => openNodeStore(storeOptions(file, { limits: defaultLimits }));
  const countParts = () => new StoredRows(file).countLaterParts();
  open().close();
  t.not(countParts(), 0);
  const store = open();
  for (const { space, partition, key, record } of archivedRecords()) {
    const records = spaceOf(store, space);
    if (partition === 1) records.remove(partitionId(partition), keyOf(key));
    else records.put(partitionId(partition), keyOf(key), record.subarray(0, 1000));
  }
  store.commit();
  store.close();
  t.is(countParts(), 0);
});

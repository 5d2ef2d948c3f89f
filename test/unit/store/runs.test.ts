/**
 * Stores with many runs, which are merged again and again, against a plain list of records. Small
 * limits make a run of every few records.
 */
import path from 'node:path';
import { fc, testProp } from '@fast-check/ava';
import test from 'ava';
import Database from 'better-sqlite3';
import { keyOrders, type RecordKey } from '../../../lib/core/base/address.ts';
import { type SpaceName, spaceNames } from '../../../lib/core/store/keyspace-id.ts';
import { readContent } from '../../../workers/inspect/inspect-store.ts';
import { BloomFilter } from '../../../workers/store/bloom-filter.ts';
import { type NodeStore, openNodeStore } from '../../../workers/store/open-store.ts';
import { OrderedTables } from '../../../workers/store/ordered-tables.ts';
import { openStoreFile } from '../../../workers/store/store-file.ts';
import { FsyncScheduler } from '../../../workers/wal/fsync-scheduler.ts';
import { readWal } from '../../../workers/wal/wal-replay.ts';
import { WriteAheadLog } from '../../../workers/wal/write-ahead-log.ts';
import { WAIT_MS_MAX } from '../../helpers/runner/ask-until.ts';
import { smallLimits } from '../../helpers/store/small-limits.ts';
import {
  bootId,
  bytesOf,
  copyStoreFiles,
  damageText,
  keyOf,
  partitionId,
  spaceOf,
  storedBytes,
  storeOptions,
  temporaryFolder,
  textOf,
  untilDurable,
} from '../../helpers/store/store-fixture.ts';
import '../../helpers/runner/same-cases.ts';

const PARTITION_COUNT = 3;

const puts = fc.array(
  fc.record({
    space: fc.constantFrom(...spaceNames, 'records'),
    partition: fc.nat(PARTITION_COUNT - 1),
    key: fc.nat(40).map((number) => `k${number}`),
    // Long records are in a table of their own.
    length: fc.constantFrom(0, 1, 30, 30, 700, 3000),
  }),
  { minLength: 200, maxLength: 600 },
);

/** All records of a space, listed in pages of this size. */
function list(store: NodeStore, space: SpaceName, pageCount: number, isDescending: boolean) {
  const records = spaceOf(store, space);
  const found: string[] = [];
  for (let partition = records.nextPartition(null); partition !== null; ) {
    const order = keyOrders[isDescending ? 1 : 0];
    let page = records.entries(partition, null, pageCount, order);
    while (page.length > 0) {
      for (const { key, record } of page) found.push(`${partition}/${key}=${textOf(record)}`);
      page = records.entries(partition, page.at(-1)!.key, pageCount, order);
    }
    partition = records.nextPartition(partition);
  }
  return found;
}

testProp(
  'a store with runs has the newest record of each key, in order [slow]',
  [puts, fc.integer({ min: 1, max: 9 })],
  (t, all, pageCount) => {
    const file = path.join(temporaryFolder(t), 'a.db');
    const options = storeOptions(file, { durability: 'normal', limits: smallLimits });
    const expected = new Map<string, string>();
    const check = (store: NodeStore) => {
      for (const space of spaceNames) {
        const own = [...expected]
          .filter(([name]) => name.startsWith(`${space}/`))
          .map(([name, text]) => `${name.slice(space.length + 1)}=${text}`);
        for (const isDescending of [false, true]) {
          const found = list(store, space, pageCount, isDescending);
          t.deepEqual(found.toSorted(), own.toSorted(), space);
        }
      }
    };
    // The first records lie in the ordered tables, below all runs.
    let store = openNodeStore(options);
    for (const [index, { space, partition, key, length }] of all.entries()) {
      const name = `${space}/${partition}/${key}`;
      const text = `${index}${'x'.repeat(length)}`;
      const records = spaceOf(store, space);
      if (length === 0) {
        records.remove(partitionId(partition), keyOf(key));
        expected.delete(name);
      } else {
        records.put(partitionId(partition), keyOf(key), bytesOf(text));
        expected.set(name, text);
      }
      store.commit();
      if (index % 3 === 0) store.maintain(100);
      if (index % 50 === 49) {
        store.close();
        store = openNodeStore({ ...options, writesRuns: true });
        check(store);
      }
    }
    for (const [name, text] of expected) {
      const [space, partition, key] = name.split('/') as [SpaceName, string, string];
      const found = spaceOf(store, space).get(partitionId(Number(partition)), keyOf(key));
      t.is(textOf(found), text, name);
    }
    check(store);
    store.close();
    checkFile(file, expected.size);
  },
  // A failure is told after a minute, even if there may be a smaller one.
  { numRuns: 8, interruptAfterTimeLimit: WAIT_MS_MAX },
);

/** What `ringlet inspect` reads: each key once. */
function checkFile(file: string, recordCount: number): void {
  const database = new Database(file);
  const tables = new OrderedTables(database);
  const rows = spaceNames.flatMap((space) => [...tables.rows(space)]);
  const longCount = database.prepare('SELECT count(*) FROM large').pluck().get();
  const runCount = tables.runs.runs.length;
  database.close();
  const isRight =
    rows.length === recordCount &&
    rows.every(({ record }) => record !== null) &&
    rows.filter(({ record }) => record!.length > 2500).length === longCount;
  if (!isRight || runCount > 8) {
    throw new Error(`${rows.length} rows for ${recordCount} records, ${runCount} runs`);
  }
}

test('larger runs are merged later, what was removed stays so, and the file stays small [slow]', (t) => {
  const file = path.join(temporaryFolder(t), 'a.db');
  const limits = { bufferCountMax: 1100, bufferBytesMax: 2 ** 25 };
  const options = storeOptions(file, { durability: 'normal', limits, writesRuns: true });
  const store = openNodeStore(options);
  const keyCount = 11_000;
  const lastWrites = new Map<number, number>();
  const removed = new Set<number>();
  const check = (number: number) => {
    const found = store.get(partitionId(number % 7), keyOf(`key ${number}`));
    const index = lastWrites.get(number);
    const expected = index === undefined || removed.has(number) ? null : recordAt(index);
    // Comparing by `t` each time would take most of the time.
    const isRight =
      expected === null
        ? found === null
        : found instanceof Uint8Array && Buffer.compare(found, expected) === 0;
    if (!isRight) t.fail(`key ${number}`);
  };
  for (let index = 0; index < 5 * keyCount; index++) {
    const number = (index * 7919) % keyCount;
    // Each round over all keys removes some, which stay removed.
    const round = Math.floor(index / keyCount);
    if (number % 7 < round) continue;
    const [partition, key] = [partitionId(number % 7), keyOf(`key ${number}`)];
    lastWrites.set(number, index);
    if (number % 7 === round) {
      store.remove(partition, key);
      removed.add(number);
    } else store.put(partition, key, recordAt(index));
    if (index % 100 === 99) store.commit();
    if (index % 500 === 499) store.maintain(1000);
    // Reads while runs are merged.
    if (index % 5 === 0) check((index * 31) % keyCount);
  }
  for (const number of lastWrites.keys()) check(number);
  store.close();
  const database = new Database(file);
  const runs = new OrderedTables(database).runs.runs;
  const pageCount = storedBytes(file) / 8192;
  database.close();
  t.true(runs.length > 1 && runs.length <= 24, `${runs.length} runs`);
  t.true(Math.max(...runs.map(({ count }) => count)) > 5000, 'some were merged');
  // Records of 125 bytes, some times as many as there are keys, and room to merge them.
  t.true(pageCount < 2500, `${pageCount} pages`);
});

test('long records that a buffer replaces do not count as damaged while it is written [slow]', async (t) => {
  const file = path.join(temporaryFolder(t), 'a.db');
  const limits = { ...smallLimits, bufferCountMax: 700, bufferBytesMax: 2 ** 25 };
  const store = openNodeStore(storeOptions(file, { limits, writesRuns: true }));
  const partition = partitionId(0);
  let halfCount = 0;
  for (let index = 0; index < 2000; index++) {
    const record = bytesOf('x'.repeat(index < 1000 ? 3000 : 10));
    store.notes.put(partition, keyOf(`key ${index % 1000}`), record);
    if (index % 50 < 49) continue;
    store.commit();
    await untilDurable(store);
    store.maintain(100);
    if (index < 1000) continue;
    t.is(store.notes.entries(partition, null, 1000).length, 1000);
    copyStoreFiles(file, `${file}.copy`);
    const { damagedCount, count, isHalf } = await inspect(`${file}.copy`);
    t.deepEqual([damagedCount, count], [0, 1000]);
    if (isHalf) halfCount++;
  }
  t.true(halfCount > 0, 'some were gone before what replaces them was there');
  t.is(store.stats().corruptCount, 0);
  store.close();
});

/** What `ringlet inspect` says of the files that a killed process has left. */
async function inspect(file: string) {
  const { database, meta } = openStoreFile(file, null, '');
  const log = new WriteAheadLog(file, meta.clusterId, meta.nodeId);
  const journal = readWal(database, log, meta, null, bootId);
  const { signal } = new AbortController();
  const { spaces } = await readContent(database, meta.writtenNumber, journal, signal);
  const isHalf = [...new OrderedTables(database).rows('notes')].some(
    ({ record }) => record === null,
  );
  database.close();
  return { ...spaces.notes, isHalf };
}

for (const [sessions, putCount, factor] of [
  [40, 1500, 4],
  [1, 60_000, 6],
] as const) {
  test(`what is replaced again and again takes no more room, sessions: ${sessions} [slow]`, (t) => {
    const file = path.join(temporaryFolder(t), 'a.db');
    const limits = { ...smallLimits, bufferCountMax: 1500, bufferBytesMax: 2 ** 25 };
    const options = storeOptions(file, { durability: 'normal', limits, writesRuns: true });
    let runCount = 0;
    for (let index = 0, session = 0; session < sessions; session++) {
      const store = openNodeStore(options);
      for (const end = index + putCount; index < end; index++) {
        store.put(partitionId(0), keyOf(`key ${(index * 7919) % 6000}`), recordAt(index));
        if (index % 50 < 49) continue;
        store.commit();
        store.maintain(100);
      }
      store.close();
      const database = new Database(file);
      runCount = Math.max(runCount, new OrderedTables(database).runs.runs.length);
      database.close();
    }
    const bytes = storedBytes(file);
    t.true(runCount <= 8, `${runCount} runs`);
    t.true(bytes < factor * 6000 * 125, `${bytes} bytes`);
  });
}

for (const [what, keyCount, runCountMin, runCountMax] of [
  ['new keys are merged seldom', 14_000, 7, 7],
  ['keys that come again are merged often', 2500, 1, 4],
] as const) {
  test(`runs of ${what}`, (t) => {
    const file = path.join(temporaryFolder(t), 'a.db');
    const limits = { ...smallLimits, bufferCountMax: 2000, bufferBytesMax: 2 ** 25 };
    const options = storeOptions(file, { durability: 'normal', limits, writesRuns: true });
    const store = openNodeStore(options);
    for (let index = 0; index < 14_000; index++) {
      store.put(partitionId(0), keyOf(`key ${(index * 7919) % keyCount}`), recordAt(index));
      if (index % 50 < 49) continue;
      store.commit();
      store.maintain(100);
    }
    store.close();
    // The next session does not know how many rows are replaced, and estimates it.
    const next = openNodeStore(options);
    while (next.maintain(1000));
    next.close();
    const database = new Database(file);
    const runCount = new OrderedTables(database).runs.runs.length;
    database.close();
    t.true(runCount >= runCountMin && runCount <= runCountMax, `${runCount} runs`);
  });
}

test('a store at rest gives back the space of what was removed, without further writes [slow]', (t) => {
  const file = path.join(temporaryFolder(t), 'a.db');
  const limits = { bufferCountMax: 5000, bufferBytesMax: 2 ** 21 };
  const syncs = new FsyncScheduler(Number.POSITIVE_INFINITY);
  const store = openNodeStore(
    storeOptions(file, { limits, fsyncScheduler: syncs, writesRuns: true }),
  );
  const change = (count: number, work: (key: RecordKey) => void) => {
    for (let index = 0; index < count; index++) work(keyOf(`key ${index}`));
    syncs.isBatching = true;
    store.commit();
    syncs.run(true);
    while (store.maintain(1000));
    return storedBytes(file);
  };
  const fullBytes = change(20_000, (key) => store.put(partitionId(0), key, recordAt(0)));
  const leftBytes = change(15_000, (key) => store.remove(partitionId(0), key));
  t.true(leftBytes < fullBytes / 2, `${leftBytes} of ${fullBytes} bytes`);
  t.is(store.entries(partitionId(0), null, 20_000).length, 5000);
  store.close();
});

test('a store that closes gives back the space of long records that were removed', (t) => {
  const file = path.join(temporaryFolder(t), 'a.db');
  const open = () => openNodeStore(storeOptions(file, { durability: 'normal' }));
  const keys = Array.from({ length: 10 }, (_, index) => keyOf(`key ${index}`));
  const first = open();
  for (const key of keys) first.put(partitionId(0), key, new Uint8Array(2 ** 20));
  first.close();
  const second = open();
  for (const key of keys.slice(1)) second.remove(partitionId(0), key);
  second.close();
  t.true(storedBytes(file) < 2 ** 21, `${storedBytes(file)} bytes`);
  const third = open();
  t.is(third.openReport.status, 'opened');
  t.is(textOf(third.get(partitionId(0), keys[0]!))?.length, 2 ** 20);
  third.close();
});

test('a large first buffer goes to a run, and a small one to the table', (t) => {
  for (const recordCount of [100, 6000]) {
    const file = path.join(temporaryFolder(t), 'a.db');
    const store = openNodeStore(storeOptions(file, { durability: 'normal' }));
    for (let index = 0; index < recordCount; index++) {
      store.put(partitionId(0), keyOf(`key ${index}`), new Uint8Array(1800));
    }
    store.close();
    const database = new Database(file);
    const { runs } = new OrderedTables(database).runs;
    database.close();
    t.is(runs.length, recordCount === 100 ? 0 : 1);
  }
});

function recordAt(index: number): Uint8Array {
  const record = new Uint8Array(100);
  new DataView(record.buffer).setUint32(0, index);
  return record;
}

test('a corrupt key in a run that looks like the end of a range does not hide later rows', (t) => {
  const file = path.join(temporaryFolder(t), 'a.db');
  const options = { durability: 'normal', limits: smallLimits, writesRuns: true } as const;
  const first = openNodeStore(storeOptions(file, options));
  for (const key of ['key a', 'key b', 'key c'])
    first.put(partitionId(0), keyOf(key), bytesOf('v'));
  first.close();
  damageText(file, 'key b');

  const store = openNodeStore(storeOptions(file, options));
  const listed = store.entries(partitionId(0), null, 10, 'ascending', keyOf('key c'));
  t.deepEqual(
    listed.map(({ key }) => String(key)),
    ['key a', 'key b', 'key c'],
  );
  store.discard();
});

test('a filter denies no key that it has, and most others', (t) => {
  const filter = BloomFilter.forCount(1000);
  const hashAt = (index: number) => Math.imul(index + 1, 0x9e3779b1);
  for (let index = 0; index < 1000; index++) filter.add(hashAt(index));
  const read = BloomFilter.read(filter.seal())!;
  let wrongCount = 0;
  for (let index = 0; index < 11_000; index++) {
    const mayHave = read.mayHave(hashAt(index));
    if (index < 1000) t.true(mayHave);
    else if (mayHave) wrongCount++;
  }
  t.true(wrongCount < 300, `${wrongCount} of 10,000`);
  const bytes = filter.seal();
  bytes[10]! ^= 1;
  t.is(BloomFilter.read(bytes), null);
});

test('a long record that is replaced or removed leaves nothing in the file', (t) => {
  for (const writesRuns of [false, true]) {
    const file = path.join(temporaryFolder(t), 'a.db');
    const options = { durability: 'normal', limits: smallLimits, writesRuns } as const;
    const store = openNodeStore(storeOptions(file, options));
    const put = (key: string, length: number) =>
      store.put(partitionId(0), keyOf(key), new Uint8Array(length));
    const write = () => {
      store.commit();
      while (store.maintain(100));
    };
    for (const key of ['replaced', 'removed', 'kept']) put(key, 3000);
    // What fills the buffer is written to the file.
    for (let index = 0; index < 100; index++) put(`k${index}`, 1);
    write();
    put('replaced', 10);
    store.remove(partitionId(0), keyOf('removed'));
    write();
    store.close();
    t.notThrows(() => checkFile(file, 102));
  }
});

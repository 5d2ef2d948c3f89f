/** Tests the recovery of a log that is larger than the store's write buffers. */
import fs from 'node:fs';
import path from 'node:path';
import type { ExecutionContext } from 'ava';
import Database from 'better-sqlite3';
import { defaultLimits } from '../../../lib/core/config/limits.ts';
import { defaultMemoryPlan } from '../../../lib/core/config/memory-plan.ts';
import {
  type NodeStore,
  type NodeStoreOptions,
  openNodeStore,
  openStoreSteps,
} from '../../../workers/storage/store/open-store.ts';
import { Disk } from '../../../workers/storage/wal/disk.ts';
import { runBlocking, runInBackground } from '../../../workers/storage/wal/disk-steps.ts';
import test from '../../helpers/runner/serial.ts';
import {
  bytesOf,
  damageText,
  keyOf,
  partitionId,
  storeOptions,
  temporaryFolder,
  textOf,
  untilDurable,
} from '../../helpers/store/store-fixture.ts';
import { type FolderImage, SyncedFiles, writeImage } from '../../helpers/store/synced-files.ts';

const partition = partitionId(0);
/** This plan gives a store the smallest possible share, which is less than half of its log. */
const memory = { ...defaultMemoryPlan, writeBufferBytes: 0 };
const retainsReport: NodeStoreOptions['retainsReport'] = ({ status }) => status === 'rolled-back';
const COMMIT_COUNT = 40;
const KEY_COUNT = 700;

/** Returns a crashed store whose log has inserts, overwrites and removals, and its expected records. */
async function crashedStore(
  t: ExecutionContext,
  change: Partial<NodeStoreOptions> = {},
  valueBytes = 400,
) {
  const folder = temporaryFolder(t);
  const file = path.join(folder, 'a.db');
  const store = openNodeStore(storeOptions(file, { limits: defaultLimits, ...change }));
  const records = new Map<string, string>();
  for (let commit = 0; commit < COMMIT_COUNT; commit++) {
    for (let index = 30 * commit; index < 30 * (commit + 1); index++) {
      const key = keyOf(`key${index % KEY_COUNT}`);
      if (index % 11 === 0) {
        store.remove(partition, key);
        records.delete(key);
      } else {
        records.set(key, `<value ${index}>`.padEnd(valueBytes, '.'));
        store.put(partition, key, bytesOf(records.get(key)!));
      }
    }
    store.commit();
  }
  await untilDurable(store);
  store.discard();
  return { folder, file, records };
}

function assertRecords(t: ExecutionContext, store: NodeStore, records: Map<string, string>): void {
  const listed = store
    .entries(partition, null, KEY_COUNT)
    .map(({ key, record }) => `${key} ${textOf(record)}`);
  const expected = [...records].map((entry) => entry.join(' ')).sort();
  t.is(listed.join('\n'), expected.join('\n'));
  const range = { from: keyOf(''), to: keyOf('z'), order: 'ascending' } as const;
  const page = store.scanOutlines({ ...range, partitions: [partition], countMax: KEY_COUNT });
  const scanned = store.readRecords(page).map((record, at) => `${page[at]!.key} ${textOf(record)}`);
  t.is(scanned.join('\n'), expected.join('\n'));
  const keys = Array.from({ length: KEY_COUNT }, (_, index) => keyOf(`key${index}`));
  t.deepEqual(
    keys.filter((key) => textOf(store.get(partition, key)) !== (records.get(key) ?? null)),
    [],
  );
}

test('a log that exceeds the write buffers is flushed while the store opens', async (t) => {
  const { file, records } = await crashedStore(t, {}, 3000);
  const store = await runInBackground(openStoreSteps(storeOptions(file, { memory })), new Disk());
  t.is(store.openReport.status, 'recovered');
  t.like(store.stats(), { bufferedBytes: 0, isReadOnly: false });
  assertRecords(t, store, records);
  store.close();
});

interface Scenario {
  readonly title: string;
  readonly status: 'recovered' | 'rolled-back';
  readonly written?: Partial<NodeStoreOptions>;
  readonly opened?: Partial<NodeStoreOptions>;
  readonly damage?: (file: string) => void;
}

const scenarios: Scenario[] = [
  { title: 'an intact log', status: 'recovered' },
  // Later commits overwrite all keys of the corrupt row.
  {
    title: 'a corrupt row',
    status: 'rolled-back',
    damage: (file) => damageText(file, '<value 40>'),
  },
  {
    title: 'a missing high-water mark',
    status: 'rolled-back',
    damage: (file) => fs.rmSync(`${file}.mark`),
  },
  {
    title: 'an earlier power loss',
    status: 'rolled-back',
    written: { durability: 'normal' },
    opened: { bootId: 'boot-2' },
  },
];

for (const { title, status, written, opened, damage } of scenarios) {
  test(`a kill or power loss during a replay keeps the records and the verdict on ${title} [slow]`, async (t) => {
    const { folder, file, records } = await crashedStore(t, written);
    damage?.(file);
    const synced = new SyncedFiles(t, folder);
    synced.begin(fs.readdirSync(folder).map((name) => fs.statSync(path.join(folder, name)).ino))();
    const options = storeOptions(file, { memory, retainsReport, ...opened });
    const crashes = new Map<string, { image: FolderImage; bootId: string }>();
    const add = (image: FolderImage, bootId: string) =>
      crashes.set(bootId + Buffer.concat([...image.values()]).toString('latin1'), {
        image,
        bootId,
      });
    const capture = () => {
      add(
        synced.image(() => true),
        options.bootId,
      );
      for (const suffix of ['none', '-wal', '.mark'])
        add(
          synced.image((name) => name.endsWith(suffix)),
          'boot-3',
        );
    };
    synced.onSync = capture;
    const first = runBlocking(openStoreSteps(options), capture);
    synced.onSync = () => {};
    t.is(first.openReport.status, status);
    first.discard();

    const copy = temporaryFolder(t);
    const remainders = new Set<number>();
    for (const { image, bootId } of crashes.values()) {
      writeImage(image, copy);
      const store = openNodeStore(
        storeOptions(path.join(copy, 'a.db'), { limits: defaultLimits, bootId, retainsReport }),
      );
      const { journalBytes } = store.stats();
      remainders.add(journalBytes);
      t.is(store.openReport.status, status);
      assertRecords(t, store, records);
      store.discard();
    }
    t.true(remainders.size >= 3, 'an interrupted replay keeps its progress');
  });
}

test('a loss that no peer can repair is refused before any batch is flushed', async (t) => {
  const { file } = await crashedStore(t);
  damageText(file, '<value 1101>');
  const before = fs.readFileSync(file);
  t.throws(() => openNodeStore(storeOptions(file, { memory, hasPeers: false })), {
    code: 'RINGLET_STORE_ROLLED_BACK',
  });
  t.true(before.equals(fs.readFileSync(file)));
});

test('an earlier power loss is not reported again after a replay and a commit', async (t) => {
  const { file } = await crashedStore(t, { durability: 'normal' });
  for (const status of ['rolled-back', 'recovered']) {
    const store = openNodeStore(storeOptions(file, { memory, bootId: 'boot-2', retainsReport }));
    t.like(store.openReport, { status });
    store.put(partition, keyOf('key1'), bytesOf('new'));
    store.commit();
    store.discard();
  }
});

test('on a full disk, a store reads from its log and completes the replay when there is space', async (t) => {
  const { file, records } = await crashedStore(t);
  let pageCount = 1;
  const store = openNodeStore(storeOptions(file, { memory, diskPagesMax: () => pageCount }));
  t.like(store.stats(), { bufferedBytes: 0, isReadOnly: true });
  assertRecords(t, store, records);
  pageCount = 10_000;
  while (store.stats().isReadOnly) {
    store.maintain(1);
    assertRecords(t, store, records);
  }
  records.set('key1', 'new');
  t.true(store.put(partition, keyOf('key1'), bytesOf('new')));
  store.close();
  const next = openNodeStore(storeOptions(file));
  t.is(next.openReport.status, 'opened');
  assertRecords(t, next, records);
  next.close();
});

test('a disk that fills up in the middle of a replay loses no record', async (t) => {
  const { file, records } = await crashedStore(t, {}, 1000);
  // A table of the user makes the store file reach the size limit before the log does.
  const database = new Database(file);
  database.exec('CREATE TABLE filler AS SELECT zeroblob(3000000)');
  let pageCount = 30 + (database.pragma('page_count', { simple: true }) as number);
  database.close();
  const store = openNodeStore(storeOptions(file, { memory, diskPagesMax: () => pageCount }));
  t.true(store.stats().isReadOnly);
  assertRecords(t, store, records);
  pageCount = 10_000;
  while (store.stats().isReadOnly) store.maintain(1);
  assertRecords(t, store, records);
  store.close();
});

test('a record that is corrupted in the log after the store has opened is never returned', async (t) => {
  const { file } = await crashedStore(t);
  const store = openNodeStore(storeOptions(file, { memory, diskPagesMax: () => 1 }));
  damageText(file, '<value 600>');
  t.throws(() => store.get(partition, keyOf('key600')), { code: 'RINGLET_STORE_FAILED' });
  store.discard();
});

test('a page of outlines does not hold the large values of a log that awaits its replay', async (t) => {
  const { file, records } = await crashedStore(t, {}, 4200);
  const store = openNodeStore(storeOptions(file, { memory, diskPagesMax: () => 1 }));
  const range = { from: keyOf(''), to: keyOf('z'), order: 'ascending' } as const;
  const page = store.scanOutlines({ ...range, partitions: [partition], countMax: 256 });
  t.true(page.every(({ complete }) => complete?.size === 4200));
  assertRecords(t, store, records);
  store.discard();
});

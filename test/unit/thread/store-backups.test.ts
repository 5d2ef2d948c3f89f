/** Tests how a thread schedules the backups of its stores. */
import fs from 'node:fs';
import path from 'node:path';
import { setImmediate } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import type { ActorAddress } from '../../../lib/core/base/address.ts';
import { defaultLimits } from '../../../lib/core/config/limits.ts';
import {
  concurrencyFor,
  copyCountMax,
  StoreBackups,
} from '../../../workers/storage/backup/stores/store-backups.ts';
import { openNodeStore } from '../../../workers/storage/store/open-store.ts';
import { logSuffixes } from '../../../workers/storage/wal/file-names.ts';
import {
  keyOf,
  partitionId,
  storeOptions,
  temporaryFolder,
} from '../../helpers/store/store-fixture.ts';

test('a thread copies medium-sized stores one at a time', async (t) => {
  const folder = temporaryFolder(t);
  const copyOf = (index: number) => path.join(folder, `copy${index}.db`);
  const overlaps: boolean[] = [];
  const stores = [0, 1, 2].map((index) => {
    const store = openNodeStore(storeOptions(path.join(folder, `${index}.db`)));
    t.teardown(() => store.close());
    Object.defineProperty(store, 'dataBytes', { value: 40e6 });
    const backUp = store.backUp.bind(store);
    store.backUp = (...parameters) => {
      const backup = backUp(...parameters)!;
      void backup.work.then(() => overlaps.push(fs.existsSync(copyOf(index + 1))));
      return backup;
    };
    const target = { storePath: copyOf(index), markPath: `${copyOf(index)}.mark` };
    return [index as ActorAddress, store, target] as const;
  });
  const backups = new StoreBackups();
  backups.begin(stores, 3);
  while (!(await backups.wait()).isDone);
  t.deepEqual(overlaps, [false, false, false]);
  t.true(await backups.end());
});

test('the memory budget limits the number of large stores that are copied at a time', (t) => {
  t.is(copyCountMax(128 * 2 ** 20, 1), 1);
  t.true(copyCountMax(defaultLimits.memoryBytesMax, 1) < 100);
});

test('tiny and large stores are copied concurrently', (t) => {
  t.true(concurrencyFor(Array(100).fill(100_000), 1) >= 100);
  t.is(concurrencyFor(Array(5).fill(1e9), 16), 16);
});

const RECORD = new Uint8Array(100_000).fill(1);
const KEYS = Array.from({ length: 20 }, (_, index) => keyOf(`${index}`));

/** Backs up a store with 2 MB of unflushed records, and returns the size of the copied log. */
async function backUpUnflushed(t: ExecutionContext, isMaintained: boolean): Promise<number> {
  const folder = temporaryFolder(t);
  const options = storeOptions(path.join(folder, 'a.db'), { limits: defaultLimits });
  const store = openNodeStore(options);
  store.workInBackground!(() => {});
  for (const key of KEYS) store.put(partitionId(0), key, RECORD);
  store.commit();
  const storePath = path.join(folder, 'copy.db');
  const markPath = `${storePath}.mark`;
  const address = 0 as ActorAddress;
  const backups = new StoreBackups();
  backups.begin([[address, store, { storePath, markPath }]], 1);
  for (; isMaintained && !fs.existsSync(storePath); await setImmediate()) store.maintain(100);
  while (!(await backups.wait()).isDone);
  backups.finish(new Map([[address, store.commitNumber]]));
  while (!(await backups.wait()).isDone);
  store.close();
  const logs = logSuffixes.map((suffix) => storePath + suffix).filter(fs.existsSync);
  const logBytes = logs.reduce((sum, file) => sum + fs.statSync(file).size, 0);
  const copy = openNodeStore({ ...options, path: storePath, markPath });
  t.is(copy.openReport.status, 'recovered');
  for (const key of KEYS)
    t.is(Buffer.compare(copy.get(partitionId(0), key) as Uint8Array, RECORD), 0);
  copy.close();
  return logBytes;
}

test.serial('a store is flushed before it is copied, and its flushed log is skipped', async (t) => {
  t.true((await backUpUnflushed(t, true)) < RECORD.length);
});

test('a backup copies the log if the flush makes no progress [slow]', async (t) => {
  t.true((await backUpUnflushed(t, false)) > KEYS.length * RECORD.length);
});

/** Tests which commits an online backup of a store contains, and how the backup opens. */
import fs from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { type NodeStore, openNodeStore } from '../../../workers/storage/store/open-store.ts';
import { logSuffixes } from '../../../workers/storage/wal/file-names.ts';

import {
  bytesOf,
  keyOf,
  partitionId,
  storeOptions,
  temporaryFolder,
  textOf,
} from '../../helpers/store/store-fixture.ts';
import { SyncedFiles, watchHandles, writeImage } from '../../helpers/store/synced-files.ts';

const p0 = partitionId(0);

function put(store: NodeStore, key: string, value: string): void {
  store.put(p0, keyOf(key), bytesOf(value));
  store.commit();
  store.maintain(1000);
}

function textAt(store: NodeStore, key: string): string | null {
  return textOf(store.get(p0, keyOf(key)));
}

/** A store with tiny limits, and a copy of it that has been begun. */
function beginCopy(t: ExecutionContext) {
  const folder = temporaryFolder(t);
  const options = storeOptions(path.join(folder, 'a.db'));
  const store = openNodeStore(options);
  const target = {
    storePath: path.join(folder, 'copy.db'),
    markPath: path.join(folder, 'copy.mark'),
  };
  const openCopy = () =>
    openNodeStore({ ...options, path: target.storePath, markPath: target.markPath });
  const logBytes = () =>
    logSuffixes.reduce((sum, suffix) => sum + fs.statSync(options.path + suffix).size, 0);
  return { folder, store, openCopy, logBytes, begin: () => store.backUp(target, 1)! };
}

test('an online backup ends at the requested commit, and excludes later ones', async (t) => {
  const { store, openCopy, begin } = beginCopy(t);
  for (let index = 0; index < 100; index++) put(store, `k${index}`, 'old');
  const backup = begin();
  // These writes run between the steps of the backup.
  for (let index = 0; index < 20; index++) {
    put(store, `k${index}`, 'new');
    await new Promise((resolve) => setImmediate(resolve));
  }
  await backup.work;
  // Without the backup, the small buffers would flush these writes out of the journal.
  for (let index = 20; index < 100; index++) put(store, `k${index}`, 'new');
  store.remove(p0, keyOf('k0'));
  store.commit();
  const cut = store.commitNumber;
  for (let index = 0; index < 100; index++) put(store, `k${index}`, 'late');
  backup.finish(cut);
  await backup.work;
  t.is(backup.error, null);
  t.is(backup.progress.copiedBytes, backup.progress.totalBytes);

  const copy = openCopy();
  t.deepEqual(copy.openReport, { status: 'recovered', detail: '' });
  t.not(copy.incarnation, store.incarnation);
  t.is(textAt(copy, 'k0'), null);
  for (let index = 1; index < 100; index++) t.is(textAt(copy, `k${index}`), 'new');
  copy.close();
  store.close();
  const again = openCopy();
  t.is(
    again.incarnation,
    copy.incarnation,
    'the restored store keeps its incarnation when it is reopened',
  );
  again.close();
});

test('log files are retained during a backup, and stop growing after it is aborted', async (t) => {
  const { store, begin, logBytes } = beginCopy(t);
  const fill = () => {
    for (let index = 0; index < 400; index++) put(store, `k${index}`, 'x'.repeat(1000));
  };
  fill();
  const usualBytes = logBytes();
  const backup = begin();
  await backup.work;
  fill();
  const keptBytes = logBytes();
  t.true(keptBytes > 400_000 && usualBytes < 200_000, `${usualBytes}, ${keptBytes}`);
  backup.end();
  fill();
  t.is(logBytes(), keptBytes);
  backup.finish(store.commitNumber);
  await backup.work;
  t.is(backup.error?.code, 'RINGLET_ABORTED');
  store.close();
});

test('a completed backup is fully fsynced and survives a power loss', async (t) => {
  const { store, begin, folder } = beginCopy(t);
  await watchHandles();
  const files = new SyncedFiles(t, folder);
  for (let index = 0; index < 100; index++) put(store, `k${index}`, 'old');
  const backup = begin();
  await backup.work;
  for (let index = 0; index < 50; index++) put(store, `k${index}`, 'new');
  backup.finish(store.commitNumber);
  await backup.work;
  const disk = temporaryFolder(t);
  writeImage(files.image(), disk);
  store.close();

  const options = { path: path.join(disk, 'copy.db'), markPath: path.join(disk, 'copy.mark') };
  const copy = openNodeStore(storeOptions(options.path, options));
  t.deepEqual(copy.openReport, { status: 'recovered', detail: '' });
  for (let index = 0; index < 100; index++) {
    t.is(textAt(copy, `k${index}`), index < 50 ? 'new' : 'old');
  }
  copy.close();
});

test('discarding a store fails its running backup', async (t) => {
  const { store, begin } = beginCopy(t);
  put(store, 'k', 'x');
  const backup = begin();
  store.discard();
  await backup.work;
  t.is(backup.error?.code, 'RINGLET_DATADIR');
});

test.serial(
  'a backup fails if an early fsync of its file fails, although the last one succeeds [slow]',
  async (t) => {
    const { store, begin } = beginCopy(t);
    // A backup syncs after each 32 MiB.
    for (let index = 0; index < 40; index++) put(store, `k${index}`, 'x'.repeat(2 ** 20));
    const { open } = fs.promises;
    t.teardown(() => {
      fs.promises.open = open;
    });
    fs.promises.open = async (...parameters) => {
      fs.promises.open = open;
      const datasync = () =>
        Promise.reject(Object.assign(new Error('EIO: injected'), { code: 'EIO' }));
      return Object.assign(await open(...parameters), { datasync });
    };
    const backup = begin();
    await backup.work;
    t.regex(backup.error?.message ?? '', /EIO: injected/);
    backup.end();
    store.close();
  },
);

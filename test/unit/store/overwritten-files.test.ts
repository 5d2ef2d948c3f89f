/** Another program overwrites, replaces or deletes the files of an open store. */

import fs from 'node:fs';
import { mock } from 'node:test';
import test, { type ExecutionContext } from 'ava';
import Database from 'better-sqlite3';
import type { NodeStore } from '../../../workers/storage/store/open-store.ts';
import { FsyncScheduler } from '../../../workers/storage/wal/fsync-scheduler.ts';
import { needing } from '../../helpers/runner/prerequisites.ts';
import { churn, createChurnFile, isChurned, ROUND_COMMITS } from '../../helpers/store/churn.ts';
import { createFile, p0, putAndCommit, textAt } from '../../helpers/store/filled-store.ts';
import { bytesOf, copyStoreFiles, keyOf } from '../../helpers/store/store-fixture.ts';

const posixTest = needing('a POSIX system', process.platform !== 'win32', test);

const blockingSyncs = new FsyncScheduler(Number.POSITIVE_INFINITY);

const overwrite = (file: string, bytes: Buffer): void => fs.writeFileSync(file, bytes);

function renameOver(file: string, bytes: Buffer): void {
  fs.writeFileSync(`${file}.copy`, bytes);
  fs.renameSync(`${file}.copy`, file);
}

/** Returns an open store whose key `k` has changed since the older copy, which has the same size. */
function openChanged(t: ExecutionContext) {
  const files = createFile(t);
  const [older] = ['old', 'new'].map((value) => {
    const store = files.open();
    putAndCommit(store, 'k', value);
    store.close();
    return { file: fs.readFileSync(files.file), mark: fs.readFileSync(`${files.file}.mark`) };
  });
  return { ...files, older: older!, store: files.open() };
}

/** Runs work on a store that may fail, and then discards it. */
function useAndDiscard(store: NodeStore, work: () => void): void {
  try {
    work();
  } catch {
    // The store may notice the fault at any of its checks.
  }
  store.discard();
}

function statusOf(store: NodeStore): string {
  store.discard();
  return store.openReport.status;
}

const sequels: Record<string, (store: NodeStore) => void> = {
  'a kill': () => {},
  'a close': (store) => store.close(),
  'a write and a close'(store) {
    putAndCommit(store, 'l', 'v');
    store.close();
  },
  'several flushes'(store) {
    for (let index = 0; index < 50; index++) putAndCommit(store, `l${index}`, 'v');
  },
  'a change of the metadata': (store) => store.allowLoss(),
};

for (const [how, replace] of Object.entries({
  'copied over': overwrite,
  'renamed over': renameOver,
})) {
  for (const [sequel, work] of Object.entries(sequels)) {
    posixTest(`an older file that is ${how} an open store is a rollback after ${sequel}`, (t) => {
      const { file, open, older, store } = openChanged(t);
      replace(file, older.file);
      useAndDiscard(store, () => work(store));
      t.is(statusOf(open()), 'rolled-back');
    });
  }

  posixTest(`an older mark that is ${how} an open store does not hide a rollback`, (t) => {
    const { file, open, older, store } = openChanged(t);
    replace(file, older.file);
    replace(`${file}.mark`, older.mark);
    store.discard();
    t.is(statusOf(open()), 'rolled-back');
  });

  posixTest(`a current copy that is ${how} an open store loses nothing`, (t) => {
    const { file, open } = createChurnFile(t);
    const store = open();
    churn(store, ROUND_COMMITS);
    replace(file, fs.readFileSync(file));
    useAndDiscard(store, () => churn(store, ROUND_COMMITS));
    const reopened = open({ hasPeers: false });
    t.true(isChurned(reopened));
    reopened.discard();
  });

  posixTest(`an older SQLite WAL that is ${how} an open store loses nothing`, (t) => {
    const { file, open } = createChurnFile(t);
    const store = open();
    const flushWithoutCheckpoint = (): Buffer => {
      churn(store, 2, false);
      while (store.stats().bufferedCount > 0) store.maintain(1000);
      return fs.readFileSync(`${file}-wal`);
    };
    const older = flushWithoutCheckpoint();
    churn(store, ROUND_COMMITS);
    flushWithoutCheckpoint();
    replace(`${file}-wal`, older);
    useAndDiscard(store, () => store.close());
    const reopened = open({ hasPeers: false });
    t.is(reopened.commitNumber, store.commitNumber);
    t.true(isChurned(reopened));
    reopened.discard();
  });
}

posixTest('a store stops serving reads once its file has been overwritten', (t) => {
  const { file, older, store } = openChanged(t);
  overwrite(file, older.file);
  const endMs = performance.now() + 5000;
  const read = (): void => {
    while (performance.now() < endMs) textAt(store, 'k');
  };
  t.throws(read, { code: 'RINGLET_STORE_FAILED', message: /overwritten/ });
  store.discard();
});

posixTest('a manifest from an overwritten file does not keep reporting keys as absent', (t) => {
  const { file, older, store } = openChanged(t);
  // This read loads the manifest after its check, so the file could have been overwritten in between.
  textAt(store, 'absent');
  overwrite(file, older.file);
  const endMs = performance.now() + 5000;
  const read = (): void => {
    while (performance.now() < endMs) textAt(store, 'absent');
  };
  t.throws(read, { code: 'RINGLET_STORE_FAILED', message: /overwritten/ });
  store.discard();
});

posixTest('a backup fails if the file has been overwritten', async (t) => {
  const { file, image, older, store } = openChanged(t);
  overwrite(file, older.file);
  const backup = store.backUp({ storePath: image, markPath: `${image}.mark` }, 64)!;
  await backup.work;
  t.is(backup.error?.code, 'RINGLET_STORE_CORRUPT');
  store.discard();
});

/** Returns a store that has checkpointed a part of a flush, and a copy of its file from before that. */
function openInFlush(t: ExecutionContext) {
  const { file, open } = createFile(t, {
    limits: { bufferCountMax: 400, bufferBytesMax: 2 ** 20 },
  });
  const keys = Array.from({ length: 400 }, (_, index) => `k${index}`);
  const writeAll = (store: NodeStore, letter: string): void => {
    for (const key of keys) store.put(p0, keyOf(key), bytesOf(letter.repeat(1000)));
    store.commit();
  };
  const first = open({ durability: 'normal' });
  writeAll(first, 'a');
  first.close();
  const store = open({ fsyncScheduler: blockingSyncs });
  const older = fs.readFileSync(file);
  blockingSyncs.isBatching = true;
  writeAll(store, 'b');
  blockingSyncs.run(true);
  for (let left = keys.length; left > 0 && fs.readFileSync(file).equals(older); left--)
    store.maintain(8);
  t.false(fs.readFileSync(file).equals(older));
  t.true(store.stats().bufferedCount > 0);
  return { file, open, keys, older, store };
}

test('the check before a read compares only small parts of the files', (t) => {
  const { store } = openInFlush(t);
  const reads = mock.method(fs, 'readSync');
  const endMs = performance.now() + 5000;
  while (reads.mock.callCount() === 0 && performance.now() < endMs) store.entries(p0, null, 1);
  const bytes = reads.mock.calls.reduce((sum, { result }) => sum + result!, 0);
  reads.mock.restore();
  t.true(bytes > 0 && bytes < 1024, `the check read ${bytes} bytes`);
  store.discard();
});

posixTest(
  'a store stops serving reads if its file is overwritten in the middle of a flush',
  (t) => {
    const { file, older, store } = openInFlush(t);
    overwrite(file, older);
    const endMs = performance.now() + 5000;
    const read = (): void => {
      while (performance.now() < endMs) store.entries(p0, null, 1);
    };
    t.throws(read, { code: 'RINGLET_STORE_FAILED', message: /overwritten/ });
    store.discard();
  },
);

posixTest('a file that is overwritten in the middle of a flush loses nothing', (t) => {
  const { file, open, keys, older, store } = openInFlush(t);
  overwrite(file, older);
  useAndDiscard(store, () => store.close());
  const reopened = open({ hasPeers: false });
  t.deepEqual(new Set(keys.map((key) => textAt(reopened, key)?.[0])), new Set('b'));
  reopened.discard();
});

posixTest('the checkpoint of an exiting process does not hide an older file', (t) => {
  const { file, image, openImage, older, store } = openChanged(t);
  overwrite(file, older.file);
  copyStoreFiles(file, image);
  store.discard();
  // SQLite copies its WAL into the file whenever a connection closes.
  const connection = new Database(image);
  connection.pragma('wal_checkpoint(TRUNCATE)');
  connection.close();
  t.is(statusOf(openImage()), 'rolled-back');
});

posixTest("another node's file does not take on the metadata in the WAL of a killed store", (t) => {
  const foreign = createChurnFile(t, { nodeId: 'b' });
  const other = foreign.open();
  churn(other, ROUND_COMMITS);
  other.close();
  const { file, image, openImage, store } = openChanged(t);
  store.allowLoss();
  overwrite(file, fs.readFileSync(foreign.file));
  copyStoreFiles(file, image);
  store.discard();
  t.throws(() => openImage(), { code: 'RINGLET_DATADIR_FOREIGN' });
});

posixTest('a store restores a mark that was deleted while it was open', (t) => {
  const { file, open, store } = openChanged(t);
  fs.rmSync(`${file}.mark`);
  store.close();
  t.is(statusOf(open()), 'opened');
});

posixTest('the SQLite WAL of an earlier session does not truncate the file', (t) => {
  const { file, open } = createChurnFile(t);
  const first = open();
  const older = fs.readFileSync(`${file}-wal`);
  first.close();
  const store = open();
  churn(store, ROUND_COMMITS);
  store.close();
  overwrite(`${file}-wal`, older);
  const reopened = open({ hasPeers: false });
  t.is(reopened.openReport.status, 'opened');
  t.true(isChurned(reopened));
  reopened.discard();
});

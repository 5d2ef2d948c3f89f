/** Background checkpoints with a power loss or an implicit close at each step. */

import fs from 'node:fs';
import path from 'node:path';
import { setImmediate } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import Database from 'better-sqlite3';
import { checkNodeLinks } from '../../../workers/storage/directory/directory-names.ts';
import { HighWaterMarkFile } from '../../../workers/storage/store/high-water-mark.ts';
import { type NodeStore, openNodeStore } from '../../../workers/storage/store/open-store.ts';
import type { StoreDatabase } from '../../../workers/storage/store/store-database.ts';
import { openStoreFile } from '../../../workers/storage/store/store-file.ts';
import { Disk } from '../../../workers/storage/wal/disk.ts';
import { runInBackground } from '../../../workers/storage/wal/disk-steps.ts';
import { needing } from '../../helpers/runner/prerequisites.ts';
import { churn, createChurnFile, isChurned, ROUND_COMMITS } from '../../helpers/store/churn.ts';
import {
  bootId,
  copyStoreFiles,
  storeOptions,
  temporaryFolder,
} from '../../helpers/store/store-fixture.ts';
import { type FolderImage, SyncedFiles, writeImage } from '../../helpers/store/synced-files.ts';

const posixTest = needing('a POSIX file system', process.platform !== 'win32', test.serial);

const databaseOf = (store: NodeStore) => (store as unknown as { database: StoreDatabase }).database;

function openWatched(t: ExecutionContext) {
  const { file, open } = createChurnFile(t, { durability: 'full' });
  const files = new SyncedFiles(t, path.dirname(file));
  const store = open();
  store.workInBackground!(() => {});
  t.teardown(() => store.discard());
  return { file, files, store, open };
}

/** Writes as a node would, and yields whenever a checkpoint has started an fsync. */
async function* checkpointSteps(store: NodeStore): AsyncGenerator<void> {
  const { checkpointer } = databaseOf(store);
  while (store.commitNumber < 2 * ROUND_COMMITS) {
    if (!store.isStalled) churn(store, 1, false);
    store.maintain(1000);
    if (checkpointer.isWaiting) yield;
    while (checkpointer.isWaiting) await setImmediate();
  }
}

function assertRecovers(t: ExecutionContext, image: FolderImage, commitNumber: number): void {
  const folder = path.join(temporaryFolder(t), 'image');
  // The SQLite file is written first, because a pinned WAL must not be older than it.
  writeImage(new Map([...image].sort(([a], [b]) => a.length - b.length)), folder);
  const store = openNodeStore(storeOptions(path.join(folder, 'a.db'), { bootId: 'boot-2' }));
  t.teardown(() => store.discard());
  t.is(store.openReport.status, 'recovered');
  t.is(store.commitNumber, commitNumber);
  t.true(isChurned(store));
}

posixTest('a power loss at any step of a background checkpoint loses no commit', async (t) => {
  const { files, store } = openWatched(t);
  let stepCount = 0;
  for await (const _ of checkpointSteps(store)) {
    stepCount++;
    for (const unsynced of ['nothing', 'a.db', 'a.db-wal']) {
      assertRecovers(
        t,
        files.image((name) => name === unsynced),
        store.commitNumber,
      );
    }
  }
  t.true(stepCount > 20);
});

posixTest(
  'a power loss after a thread has exited during a checkpoint loses no commit',
  async (t) => {
    for (let stepCount = 17; stepCount <= 20; stepCount++) {
      const { files, store } = openWatched(t);
      let left = stepCount;
      for await (const _ of checkpointSteps(store)) if (--left === 0) break;
      databaseOf(store).connection.close();
      assertRecovers(t, files.image(), store.commitNumber);
    }
  },
);

posixTest('a pinned WAL is ignored after another program has rebuilt the file', async (t) => {
  const { file, store, open } = openWatched(t);
  let left = 19;
  for await (const _ of checkpointSteps(store)) if (--left === 0) break;
  databaseOf(store).connection.close();
  while (fs.statSync(file).mtimeMs <= fs.statSync(`${file}-wal-pinned`).ctimeMs) {
    new Database(file).exec('CREATE TABLE IF NOT EXISTS own (x); VACUUM').close();
  }
  // Like a copy of the directory, this makes the link look newer than the file.
  fs.chmodSync(`${file}-wal-pinned`, 0o600);
  const reopened = open();
  t.true(isChurned(reopened));
  t.deepEqual(databaseOf(reopened).connection.prepare('SELECT * FROM own').all(), []);
  reopened.close();
});

posixTest('the pinned WAL is the only hard link that a data directory accepts', async (t) => {
  const { file, store } = openWatched(t);
  await checkpointSteps(store).next();
  t.is(fs.statSync(`${file}-wal`).nlink, 2);
  t.notThrows(() => checkNodeLinks(path.dirname(file), ['a']));
  fs.linkSync(`${file}-wal`, `${file}-elsewhere`);
  t.throws(() => checkNodeLinks(path.dirname(file), ['a']), { code: 'RINGLET_DATADIR_LINK' });
});

for (const suffix of ['-wal', '-wal-pinned']) {
  posixTest(`a checkpoint may end while the links of a.db${suffix} are checked`, (t) => {
    const file = path.join(temporaryFolder(t), 'a.db');
    fs.writeFileSync(`${file}-wal`, '');
    fs.linkSync(`${file}-wal`, `${file}-wal-pinned`);
    const pinnedStatus = [fs.lstatSync(file + suffix)];
    fs.rmSync(`${file}-wal-pinned`);
    const { lstatSync } = fs;
    t.teardown(() => void Object.assign(fs, { lstatSync }));
    Object.assign(fs, {
      lstatSync: (name: string, options: fs.StatSyncOptions) =>
        (name === file + suffix && pinnedStatus.pop()) || lstatSync(name, options),
    });
    t.notThrows(() => checkNodeLinks(path.dirname(file), ['a']));
    t.is(pinnedStatus.length, 0);
  });
}

posixTest('renewIncarnation() and close() complete a running checkpoint first', async (t) => {
  const { file, store, open } = openWatched(t);
  let count = 0;
  for await (const _ of checkpointSteps(store)) {
    if (++count % 3 === 0) store.renewIncarnation(count);
    if (count === 14) break;
  }
  store.close();
  t.false(fs.existsSync(`${file}-wal-pinned`));
  const reopened = open();
  t.is(reopened.incarnation, 12);
  t.true(isChurned(reopened));
  reopened.close();
});

posixTest(
  'a power loss while a killed store closes in the background loses no commit',
  async (t) => {
    for (let stepCount = 17; stepCount <= 20; stepCount++) {
      const { file, files, store } = openWatched(t);
      let left = stepCount;
      for await (const _ of checkpointSteps(store)) if (--left === 0) break;
      const images: FolderImage[] = [];
      files.onBegin = () =>
        images.push(
          files.image(),
          files.image((name) => name === 'a.db'),
        );
      await runInBackground(store.discardSteps(), new Disk());
      t.false(fs.existsSync(`${file}-wal`) || fs.existsSync(`${file}-wal-pinned`));
      for (const image of [...images, files.image()]) assertRecovers(t, image, store.commitNumber);
    }
  },
);

posixTest('a WAL that was pinned and empty when the process died is unpinned', (t) => {
  const { file, open } = createChurnFile(t);
  open().close();
  fs.writeFileSync(`${file}-wal`, '');
  fs.linkSync(`${file}-wal`, `${file}-wal-pinned`);
  open().close();
  t.false(fs.existsSync(`${file}-wal-pinned`));
});

for (const deleted of [[], ['-wal'], ['-wal', '-log0', '-log1', '.mark']]) {
  posixTest(
    `a restored file gets no pages of a later WAL after deleting ${deleted.join(', ') || 'nothing'}`,
    async (t) => {
      const { file, open } = createChurnFile(t, { durability: 'full' });
      const first = open();
      churn(first, 3);
      first.close();
      const older = fs.readFileSync(file);
      const store = open();
      t.teardown(() => store.discard());
      store.workInBackground!(() => {});
      let left = 17;
      for await (const _ of checkpointSteps(store)) if (--left === 0) break;

      const copy = path.join(temporaryFolder(t), 'a.db');
      fs.writeFileSync(copy, older);
      for (const suffix of ['-wal', '-wal-pinned', '-log0', '-log1', '.mark'])
        if (!deleted.includes(suffix)) fs.copyFileSync(file + suffix, copy + suffix);
      const { database, meta } = openStoreFile(
        copy,
        HighWaterMarkFile.read(`${copy}.mark`).walCheckpoint,
        bootId,
      );
      database.close();
      t.is(meta.writtenNumber, 3);
      t.true(fs.readFileSync(copy).equals(older));

      const restored = openNodeStore(storeOptions(copy));
      t.teardown(() => restored.discard());
      t.is(restored.openReport.status, 'rolled-back');
      const killed = path.join(temporaryFolder(t), 'a.db');
      copyStoreFiles(copy, killed);
      openNodeStore(storeOptions(killed)).discard();
      t.false(fs.existsSync(`${killed}-wal.mismatched`), "the restored file's own WAL is used");
    },
  );
}

/**
 * A store claims its file when it is opened, and again when a full disk has space. It then reuses the
 * log files whose commits are in the tables, so the claim must make the tables durable.
 */
import fs from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import Database from 'better-sqlite3';
import { type NodeStore, openNodeStore } from '../../../workers/storage/store/open-store.ts';
import { FsyncScheduler } from '../../../workers/storage/wal/fsync-scheduler.ts';
import { syncFile } from '../../../workers/system/sync-files.ts';
import { p0, putAndCommit } from '../../helpers/store/filled-store.ts';
import { storeOptions, temporaryFolder } from '../../helpers/store/store-fixture.ts';
import { SyncedFiles, writeImage } from '../../helpers/store/synced-files.ts';

const BUFFER_COUNT = 4;
const WAL_HEADER_BYTES = 32;

function createDisk(t: ExecutionContext) {
  const folder = temporaryFolder(t);
  const file = path.join(folder, 'a.db');
  const files = new SyncedFiles(t, folder);
  const syncs = new FsyncScheduler(Number.POSITIVE_INFINITY);
  const limits = { bufferCountMax: BUFFER_COUNT, bufferBytesMax: 2 ** 20 };
  const open = () => openNodeStore(storeOptions(file, { limits, fsyncScheduler: syncs }));

  /** Makes durable commits, each with a new key. */
  const write = (store: NodeStore, count: number) => {
    for (let left = count; left > 0; left--) {
      syncs.isBatching = true;
      putAndCommit(store, `k${store.commitNumber}`, 'v');
      syncs.run(true);
    }
  };

  /** Counts the keys that survive a power loss in which only the log files keep unsynced writes. */
  const countSurvivors = () => {
    const disk = temporaryFolder(t);
    writeImage(
      files.image((name) => /-log\d$/.test(name)),
      disk,
    );
    const survivor = openNodeStore(storeOptions(path.join(disk, 'a.db'), { bootId: 'boot-2' }));
    const { length } = survivor.entries(p0, null, 1000);
    survivor.discard();
    return length;
  };

  /** Simulates a kill. Unlike `discard`, a kill neither checkpoints nor syncs anything. */
  const kill = (store: NodeStore) => {
    const [synced, written] = [files.image(), files.image(() => true)];
    store.discard();
    writeImage(synced, folder);
    for (const [name, content] of written) {
      syncFile(path.join(folder, name));
      fs.writeFileSync(path.join(folder, name), content);
    }
  };

  return { file, files, open, write, countSurvivors, kill };
}

/** Runs background work until it fails, because SQLite reports a full disk for these statements. */
function fillDisk(store: NodeStore, refused: RegExp): void {
  const sample = new Database(':memory:');
  const statements = Object.getPrototypeOf(sample.prepare('SELECT 1'));
  sample.close();
  const { run, all } = statements;
  for (const [name, original] of Object.entries({ run, all })) {
    statements[name] = function (this: Database.Statement, ...parameters: unknown[]) {
      if (refused.test(this.source)) throw new Database.SqliteError('disk is full', 'SQLITE_FULL');
      return original.apply(this, parameters);
    };
  }
  try {
    while (store.maintain(1000));
  } finally {
    Object.assign(statements, { run, all });
  }
}

for (const run of ['first', 'second']) {
  test.serial(
    `a power loss after a full disk loses no commit, in the ${run} run of a store`,
    (t) => {
      const { open, write, countSurvivors } = createDisk(t);
      if (run === 'second') open().close();
      const store = open();
      t.teardown(() => store.discard());
      write(store, BUFFER_COUNT);
      fillDisk(store, /wal_checkpoint\(PASSIVE/);
      t.true(store.stats().isReadOnly);
      store.maintain(1000);
      t.false(store.stats().isReadOnly);
      for (let count = 0; count < 2 * BUFFER_COUNT; count++) {
        t.is(countSurvivors(), store.durableNumber);
        write(store, 1);
      }
    },
  );
}

test.serial(
  'the check for free space after a full disk does not restart the WAL without an fsync',
  (t) => {
    const { file, files, open, write } = createDisk(t);
    const store = open();
    t.teardown(() => store.discard());
    write(store, BUFFER_COUNT);
    while (store.maintain(1000));
    write(store, BUFFER_COUNT);
    fillDisk(store, /^BEGIN/);
    t.true(store.stats().isReadOnly);
    // With a budget of no records, the probe is the only write.
    store.maintain(0);
    t.false(store.stats().isReadOnly);
    // Otherwise a power loss could leave the old header, and replay some old pages over newer ones.
    t.deepEqual(
      files.image().get('a.db-wal')!.subarray(0, WAL_HEADER_BYTES),
      fs.readFileSync(`${file}-wal`).subarray(0, WAL_HEADER_BYTES),
    );
  },
);

test.serial('a power loss loses no commit that a killed process had not checkpointed', (t) => {
  const { open, write, countSurvivors, kill } = createDisk(t);
  const first = open();
  // The later commits write the first buffer to the tables. Only background work would checkpoint it.
  write(first, 2 * BUFFER_COUNT - 1);
  kill(first);
  const store = open();
  t.teardown(() => store.discard());
  for (let count = 0; count < 2 * BUFFER_COUNT; count++) {
    t.is(countSurvivors(), store.durableNumber);
    write(store, 1);
  }
});

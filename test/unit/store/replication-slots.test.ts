/**
 * A store retains its write-ahead logs and leaves its file unchanged for a replication slot, within
 * limits.
 */
import fs from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { type NodeStore, openNodeStore } from '../../../workers/storage/store/open-store.ts';
import { readSqliteWalId } from '../../../workers/storage/store/sqlite-wal.ts';
import { runBlocking } from '../../../workers/storage/wal/disk-steps.ts';
import { logSuffixes } from '../../../workers/storage/wal/file-names.ts';
import { ROW_HEAD_BYTES } from '../../../workers/storage/wal/log-file.ts';
import {
  COPYING_MS_MAX,
  type ReplicationSlot,
  SLOT_AGE_MS_MAX,
} from '../../../workers/storage/wal/replication-slots.ts';
import { WriteAheadLog } from '../../../workers/storage/wal/write-ahead-log.ts';
import { putAndCommit, textAt } from '../../helpers/store/filled-store.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';
import { storeOptions } from '../../helpers/store/store-fixture.ts';

function prepareStore(t: ExecutionContext) {
  const folder = quickFolder(t);
  const [file, markPath] = [path.join(folder, 'a.db'), path.join(folder, 'a.mark')];
  const options = storeOptions(file, { markPath, durability: 'normal' });
  const leaveNote = (commitNumber: number, copying: string | null = null, ageMs = 0) => {
    const notePath = path.join(folder, 'follower-1.json');
    const note: ReplicationSlot = {
      commits: [
        ['a', commitNumber],
        ['b', 0],
      ],
      copying,
    };
    fs.writeFileSync(notePath, JSON.stringify(note));
    const time = new Date(Date.now() - ageMs);
    fs.utimesSync(notePath, time, time);
  };
  const rows = () =>
    [
      ...runBlocking(
        new WriteAheadLog(file, options.clusterId, 'a').read(0, Number.POSITIVE_INFINITY),
      ),
    ].map((row) => row.commitNumber);
  const hasLogs = () => logSuffixes.some((suffix) => fs.existsSync(file + suffix));
  return { file, markPath, open: () => openNodeStore(options), leaveNote, rows, hasLogs };
}

function commitMany(store: NodeStore, count: number): void {
  for (let index = 0; index < count; index++) {
    putAndCommit(store, `key ${store.commitNumber}`, 'value'.repeat(20));
    store.maintain(1000);
  }
}

test('replication slot: log rows that a follower has not read are retained across flushes and a close', (t) => {
  const { open, leaveNote, rows, hasLogs } = prepareStore(t);
  leaveNote(0);
  const store = open();
  commitMany(store, 300);
  store.close();
  t.deepEqual([rows().length, rows()[0]], [300, 1]);

  leaveNote(300);
  open().close();
  t.false(hasLogs());
});

test('replication slot: the retained log stays bounded while the follower lags by one restart', (t) => {
  const { open, leaveNote, rows } = prepareStore(t);
  for (let session = 0; session < 5; session++) {
    leaveNote(session);
    const store = open();
    commitMany(store, 1);
    store.close();
  }
  t.deepEqual(rows(), [5]);
});

test('a replication slot retains nothing if it has expired, or if its next rows are already gone', (t) => {
  const { open, leaveNote, hasLogs } = prepareStore(t);
  for (const ageMs of [SLOT_AGE_MS_MAX + 1000, 0]) {
    leaveNote(0, null, ageMs);
    const store = open();
    commitMany(store, 5);
    store.close();
    t.false(hasLogs(), `with a slot that is ${ageMs} ms old`);
  }
});

test('a log that is retained for a follower is reset once it has grown too long', (t) => {
  const { file, markPath, leaveNote } = prepareStore(t);
  leaveNote(0);
  const log = Object.assign(new WriteAheadLog(file, 'c', 'a'), {
    markPath,
    retainedBytesMax: 1000,
  });
  runBlocking(log.begin(false));
  let endMax = 0;
  for (let count = 0; count < 100; count++) {
    log.append(new Uint8Array(100));
    endMax = Math.max(endMax, log.end);
    log.rotate(log.commitNumber);
  }
  t.deepEqual([endMax, log.end], [1000 + ROW_HEAD_BYTES, ROW_HEAD_BYTES]);
  log.close();
});

test("a store's file stays unchanged while a follower copies it, unless that follower has died", (t) => {
  const { file, open, leaveNote } = prepareStore(t);
  const store = open();
  leaveNote(0, 'a');
  commitMany(store, 50);
  const state = () => [fs.readFileSync(file).toString('base64'), readSqliteWalId(file)];
  const [before, walBytes] = [state(), fs.statSync(`${file}-wal`).size];
  commitMany(store, 300);
  t.true(fs.statSync(`${file}-wal`).size > walBytes);
  t.true(JSON.stringify(state()) === JSON.stringify(before));
  t.not(textAt(store, 'key 200'), null);

  leaveNote(0, 'a', COPYING_MS_MAX + 1000);
  commitMany(store, 100);
  t.false(JSON.stringify(state()) === JSON.stringify(before));
  store.close();
});

/** An idle store flushes its write buffer and truncates its logs, unless somebody still needs them. */
import fs from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { defaultLimits } from '../../../lib/core/config/limits.ts';
import { LogTail } from '../../../workers/storage/backup/follow/log-tail.ts';
import { openNodeStore } from '../../../workers/storage/store/open-store.ts';
import { logSuffixes } from '../../../workers/storage/wal/file-names.ts';
import { seedOf } from '../../../workers/storage/wal/write-ahead-log.ts';
import { p0, putAndCommit, textAt } from '../../helpers/store/filled-store.ts';
import { IdleClock } from '../../helpers/store/idle-clock.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';
import {
  bytesOf,
  clusterId,
  copyStoreFiles,
  keyOf,
  storeOptions,
} from '../../helpers/store/store-fixture.ts';

const KEY_COUNT = 20;
const VALUE = 'x'.repeat(100_000);
const DATA_BYTES = KEY_COUNT * VALUE.length;
const SMALL_BYTES = 100_000;

function openFilled(t: ExecutionContext, checkpoints = 'background') {
  const folder = quickFolder(t);
  const filesOf = (name: string) => ({
    storePath: path.join(folder, name),
    markPath: path.join(folder, `${name}.mark`),
  });
  const [files, copy] = [filesOf('a.db'), filesOf('copy.db')];
  const clock = new IdleClock();
  const open = ({ storePath, markPath }: typeof files) => {
    const opened = openNodeStore(
      storeOptions(storePath, { ...clock.options, markPath, limits: defaultLimits }),
    );
    t.teardown(() => opened.discard());
    return opened;
  };
  const store = open(files);
  if (checkpoints === 'background') store.workInBackground!(() => {});
  for (let index = 0; index < KEY_COUNT; index++) putAndCommit(store, `k${index}`, VALUE);
  const sizeOf = (...suffixes: string[]) =>
    suffixes.reduce((sum, suffix) => sum + fs.statSync(files.storePath + suffix).size, 0);
  const writeSlot = (commitNumber: number, copying: string | null = null) =>
    fs.writeFileSync(
      path.join(folder, 'follower-1.json'),
      JSON.stringify({ commits: [['a', commitNumber]], copying }),
    );
  return { store, clock, files, copy, open, sizeOf, writeSlot };
}

for (const checkpoints of ['background', 'blocking']) {
  test(`idle store: flushes, truncates all logs and then rests, with ${checkpoints} checkpoints`, async (t) => {
    const { store, clock, sizeOf, files, copy, open } = openFilled(t, checkpoints);
    await clock.pass(store, 0.5);
    t.is(store.stats().bufferedCount, KEY_COUNT);
    await clock.pass(store, 0.5);
    t.is(store.stats().bufferedCount, 0);
    t.true(sizeOf('-wal', ...logSuffixes) < SMALL_BYTES);

    const { startedCount } = clock.disk;
    await clock.pass(store, 100, () => t.is(store.backlog, 'none'));
    t.is(clock.disk.startedCount, startedCount);

    putAndCommit(store, 'later', 'value');
    copyStoreFiles(files.storePath, copy.storePath);
    const recovered = open(copy);
    t.is(recovered.openReport.status, 'recovered');
    t.deepEqual([textAt(recovered, 'k0'), textAt(recovered, 'later')], [VALUE, 'value']);
    await clock.pass(recovered);
    t.is(recovered.stats().bufferedCount, 0);
  });
}

test('idle store: returns the space of deleted records despite a trickle of writes', async (t) => {
  const { store, clock, sizeOf } = openFilled(t);
  await clock.pass(store);
  t.true(sizeOf('') > DATA_BYTES);
  for (let index = 0; index < KEY_COUNT; index++) store.remove(p0, keyOf(`k${index}`));
  for (let count = 0; count < 12; count++) {
    putAndCommit(store, 'heartbeat', `${count}`);
    await clock.pass(store, 0.5);
  }
  // A store keeps up to 1 MiB of free pages.
  t.true(sizeOf('', '-wal', ...logSuffixes) < 2 ** 20 + 2 * SMALL_BYTES);
});

test('idle store: a busy store does not flush early', async (t) => {
  const { store, clock } = openFilled(t);
  for (let count = 0; count < 5; count++) {
    putAndCommit(store, `large ${count}`, VALUE.repeat(11));
    await clock.pass(store, 0.9);
  }
  t.is(store.stats().bufferedCount, KEY_COUNT + 5);
});

test('idle store: bursts of small records are flushed rarely, and after they end', async (t) => {
  const { store, clock } = openFilled(t);
  await clock.pass(store);
  const flushPeriods: number[] = [];
  for (let period = 2; period <= 70; period += 2) {
    for (let index = 0; index < 300; index++) store.put(p0, keyOf(`job${index}`), bytesOf('done'));
    store.commit();
    await clock.pass(store, 2);
    if (store.stats().bufferedCount === 0) flushPeriods.push(period);
  }
  t.deepEqual(flushPeriods, [4, 64]);
  await clock.pass(store, 2);
  t.is(store.stats().bufferedCount, 0);
});

test('idle store: retains the log until a follower has read it, and the follower then continues', async (t) => {
  const { store, clock, sizeOf, files, writeSlot } = openFilled(t);
  const position = { commitNumber: 0, incarnation: store.incarnation, row: null };
  const tail = new LogTail(files, seedOf(clusterId, 'a'), position);
  t.teardown(() => tail.close());
  writeSlot(0);
  await clock.pass(store);
  while (tail.read() !== null);
  t.is(tail.position.commitNumber, KEY_COUNT);

  writeSlot(KEY_COUNT);
  await clock.pass(store);
  t.true(sizeOf(...logSuffixes) < SMALL_BYTES);
  t.is(tail.check(), 'current');
  putAndCommit(store, 'later', 'value');
  t.is(tail.check(), 'moved');
  t.not(tail.read(), null);
});

test('idle store: leaves the database file unchanged while a follower copies it', async (t) => {
  const { store, clock, sizeOf, writeSlot } = openFilled(t);
  const fileBytes = sizeOf('');
  writeSlot(KEY_COUNT, 'a');
  await clock.pass(store, 1, () => writeSlot(KEY_COUNT, 'a'));
  t.is(sizeOf(''), fileBytes);
  t.true(sizeOf(...logSuffixes) > DATA_BYTES);
  writeSlot(KEY_COUNT);
  await clock.pass(store);
  t.true(sizeOf('-wal', ...logSuffixes) < SMALL_BYTES);
});

test('idle store: retains the log until a backup has copied it', async (t) => {
  const { store, clock, sizeOf, copy, open } = openFilled(t);
  const backup = store.backUp(copy, 100)!;
  await backup.work;
  await clock.pass(store);
  backup.finish(store.commitNumber);
  await backup.work;
  t.is(backup.error, null);
  t.is(textAt(open(copy), 'k0'), VALUE);
  await clock.pass(store);
  t.true(sizeOf(...logSuffixes) < SMALL_BYTES);
});

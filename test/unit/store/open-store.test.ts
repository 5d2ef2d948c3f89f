/**
 * Tests how a store opens after a clean close, a crash, a loss of recent commits or an I/O error.
 */
import fs from 'node:fs';
import path from 'node:path';
import test from 'ava';
import Database from 'better-sqlite3';
import { defaultLimits } from '../../../lib/core/config/limits.ts';
import { openNodeStore } from '../../../workers/storage/store/open-store.ts';
import { checkSqliteVersion } from '../../../workers/storage/store/store-file.ts';
import { STORE_FORMAT_VERSION_MAX } from '../../../workers/storage/store/store-format.ts';
import { performance } from '../../../workers/system/host-time.ts';
import { needing } from '../../helpers/runner/prerequisites.ts';
import {
  createFile,
  fill,
  p0,
  prefixLength,
  putAndCommit,
  randomBytes,
  textAt,
  valueAt,
} from '../../helpers/store/filled-store.ts';
import {
  bytesOf,
  copyStoreFiles,
  damageText,
  flipByte,
  keyOf,
  logRows,
  partitionId,
  storeOptions,
  storeSuffixes,
  temporaryFolder,
  untilDurable,
} from '../../helpers/store/store-fixture.ts';
import { SyncedFiles, writeImage } from '../../helpers/store/synced-files.ts';

const posixTest = needing('a POSIX system', process.platform !== 'win32', test);

// --- Identity
// --------------------------------------------------------------------------------------

test('a store keeps its incarnation ID across a clean close and a reboot', (t) => {
  const { open } = createFile(t);
  const store = open();
  t.deepEqual(store.openReport, { status: 'created', detail: '' });
  store.close();
  const again = open({ bootId: 'boot-2' });
  t.deepEqual(again.openReport, { status: 'opened', detail: '' });
  t.is(again.incarnation, store.incarnation);
  again.close();
});

test('a new store needs one fsync per file, and then survives a power loss', async (t) => {
  const folder = temporaryFolder(t);
  const files = new SyncedFiles(t, folder);
  let syncCount = 0;
  files.onSync = () => syncCount++;
  const store = openNodeStore(storeOptions(path.join(folder, 'a.db')));
  t.is(
    syncCount,
    2,
    'only the store and its high-water mark are fsynced, because the logs are empty',
  );

  putAndCommit(store, 'k', 'v');
  await untilDurable(store);
  const disk = path.join(temporaryFolder(t), 'disk');
  writeImage(files.namedImage(), disk);
  store.close();
  const survivor = openNodeStore(storeOptions(path.join(disk, 'a.db'), { bootId: 'boot-2' }));
  t.is(survivor.openReport.status, 'recovered');
  t.is(textAt(survivor, 'k'), 'v');
  t.not(survivor.incarnation, store.incarnation, 'peers may know writes that this store has lost');
  survivor.close();
});

posixTest('store files are readable only by their owner', (t) => {
  const { file, open } = createFile(t);
  const store = open();
  putAndCommit(store, 'k', 'v');
  const names = fs.readdirSync(path.dirname(file)).sort();
  t.deepEqual(names, ['a.db', 'a.db-log0', 'a.db-log1', 'a.db-wal', 'a.db.mark']);
  for (const name of names) {
    t.is(fs.statSync(path.join(path.dirname(file), name)).mode & 0o777, 0o600, name);
  }
  store.discard();
});

const deaths = [
  { durability: 'full', bootId: 'boot-1', status: 'recovered' },
  { durability: 'full', bootId: 'boot-2', status: 'recovered' },
  { durability: 'normal', bootId: 'boot-1', status: 'recovered' },
  { durability: 'normal', bootId: 'boot-2', status: 'rolled-back' },
] as const;

for (const { durability, bootId, status } of deaths) {
  test(`after a crash in boot-1 with durability ${durability}, a store reopens in ${bootId} as ${status}`, (t) => {
    const { file, image, open, openImage } = createFile(t, { durability, limits: defaultLimits });
    const store = open();
    fill(store);
    copyStoreFiles(file, image);
    // The durability setting of the previous run applies, not the current one.
    const again = openImage({ bootId, durability: 'full' });
    t.is(again.openReport.status, status);
    t.is(again.incarnation === store.incarnation, status === 'recovered' && bootId === 'boot-1');
    t.is(prefixLength(t, again), 10);
    again.close();
    const third = openImage({ bootId: 'boot-3' });
    t.is(third.openReport.status, 'opened');
    t.is(third.incarnation, again.incarnation);
    third.discard();
    store.discard();
  });
}

test('a new incarnation ID survives a crash, and a file from before it is detected as a rollback', (t) => {
  const { file, image, open, openImage } = createFile(t, { durability: 'normal' });
  const store = open();
  fill(store);
  const databaseBefore = fs.readFileSync(file);
  store.renewIncarnation(77);
  copyStoreFiles(file, image);
  const again = openImage();
  t.is(again.incarnation, 77);
  t.is(again.openReport.status, 'recovered');
  again.close();
  fs.writeFileSync(image, databaseBefore);
  const old = openImage();
  t.is(old.openReport.status, 'rolled-back');
  t.not(old.incarnation, 77);
  old.discard();
  store.discard();
});

test('store files of another cluster, another node or a newer format are rejected and left unchanged', (t) => {
  const { file, open } = createFile(t);
  open().close();
  const before = fs.readFileSync(file);
  t.throws(() => open({ clusterId: 'other' }), { code: 'RINGLET_DATADIR_FOREIGN' });
  t.throws(() => open({ nodeId: 'b' }), { code: 'RINGLET_DATADIR_FOREIGN' });
  t.deepEqual(fs.readFileSync(file), before);

  const database = new Database(file);
  database.pragma(`user_version = ${STORE_FORMAT_VERSION_MAX + 1}`);
  database.close();
  t.throws(() => open(), { code: 'RINGLET_FORMAT_NEWER' });
});

test('SQLite versions with known data loss bugs are rejected', (t) => {
  for (const version of ['3.51.3', '3.52.1', '3.53.0', '3.54.1', '4.0.0']) {
    t.notThrows(() => checkSqliteVersion(version), version);
  }
  for (const version of ['3.7.0', '3.50.9', '3.51.2', '3.52.0']) {
    t.throws(() => checkSqliteVersion(version), { code: 'RINGLET_SQLITE_VERSION' }, version);
  }
});

// --- Lost suffixes
// ---------------------------------------------------------------------------------

const losses: Record<string, (image: string, databaseBefore: Buffer) => void> = {
  'its log is missing': (image) => fs.rmSync(`${image}-log0`),
  'its log is empty': (image) => fs.truncateSync(`${image}-log0`),
  'its log is cut in half': (image) => fs.truncateSync(`${image}-log0`, endOfRows(image) >> 1),
  'its log has a corrupt byte': (image) => flipByte(`${image}-log0`, endOfRows(image) - 5),
  'its log is random bytes': (image) => fs.writeFileSync(`${image}-log0`, randomBytes(20_000)),
  'an older copy was restored': (image, databaseBefore) => {
    fs.writeFileSync(image, databaseBefore);
    for (const suffix of ['-wal', '-log0']) fs.rmSync(image + suffix);
  },
  'the last commit is missing': (image) => fs.truncateSync(`${image}-log0`, endOfRows(image) - 1),
};

/** Where the last row ends in the first log file of a store. */
function endOfRows(store: string): number {
  return logRows(`${store}-log0`).at(-1)!.end;
}

for (const [title, lose] of Object.entries(losses)) {
  test(`a store detects a rollback and starts a new incarnation if ${title}`, async (t) => {
    const { file, image, open, openImage } = createFile(t, { limits: defaultLimits });
    const first = open();
    first.close();
    const databaseBefore = fs.readFileSync(file);
    const store = open();
    fill(store);
    await untilDurable(store);
    copyStoreFiles(file, image);
    lose(image, databaseBefore);
    const again = openImage();
    t.is(again.openReport.status, 'rolled-back');
    t.not(again.incarnation, store.incarnation);
    t.true(prefixLength(t, again) < 10);
    putAndCommit(again, 'k0', valueAt(0));
    again.close();

    const third = openImage();
    t.is(third.openReport.status, 'opened', 'the problem is reported only once');
    t.is(third.incarnation, again.incarnation);
    third.discard();
    store.discard();
  });
}

test('a store whose database file is missing detects a rollback, and quarantines the orphaned WAL', (t) => {
  const { file, image, open, openImage } = createFile(t);
  const store = open();
  fill(store);
  copyStoreFiles(file, image);
  fs.rmSync(image);
  const again = openImage();
  t.is(again.openReport.status, 'rolled-back');
  t.not(again.incarnation, store.incarnation);
  t.is(prefixLength(t, again), 0);
  t.true(fs.existsSync(`${image}.corrupt-1-wal`));
  again.close();
  fs.rmSync(image);
  const third = openImage();
  t.is(third.openReport.status, 'rolled-back');
  third.discard();
  store.discard();
});

test('losing only unsynced commits from the log is not reported as a rollback', async (t) => {
  const { file, image, open, openImage } = createFile(t, { limits: defaultLimits });
  const store = open();
  fill(store);
  await untilDurable(store);
  copyStoreFiles(file, image);
  putAndCommit(store, 'k10', 'not synced yet');
  fs.copyFileSync(`${file}.mark`, `${image}.mark`);
  const again = openImage();
  t.is(again.openReport.status, 'recovered');
  t.is(again.incarnation, store.incarnation);
  again.discard();
  store.discard();
});

test('a store without peers that has lost commits fails to open until its files are restored or deleted', async (t) => {
  const { file, image, open } = createFile(t, { limits: defaultLimits });
  const store = open();
  fill(store);
  await untilDurable(store);
  copyStoreFiles(file, image);
  store.discard();
  const log = fs.readFileSync(`${image}-log0`);
  const alone = () => openNodeStore(storeOptions(image, { hasPeers: false }));

  fs.rmSync(`${image}-log0`);
  const error = t.throws(alone, { code: 'RINGLET_STORE_ROLLED_BACK' });
  t.true(error?.message.includes('ringlet recover'), 'the error suggests `ringlet recover`');
  t.throws(
    alone,
    { code: 'RINGLET_STORE_ROLLED_BACK' },
    'a second attempt fails with the same error',
  );

  fs.writeFileSync(`${image}-log0`, log);
  const restored = alone();
  t.is(prefixLength(t, restored), 10, 'the restored data is complete');
  restored.discard();

  fs.rmSync(image);
  t.throws(alone, { code: 'RINGLET_STORE_ROLLED_BACK' });
  for (const suffix of storeSuffixes) fs.rmSync(image + suffix, { force: true });
  const accepted = alone();
  t.is(accepted.openReport.status, 'created');
  accepted.discard();
});

test('a store with a missing or corrupt high-water mark opens as rolled-back', (t) => {
  const { file, open } = createFile(t);
  const store = open();
  fill(store);
  store.close();
  fs.rmSync(`${file}.mark`);
  const again = open();
  t.is(again.openReport.status, 'rolled-back');
  t.is(prefixLength(t, again), 10);
  again.close();
  fs.writeFileSync(`${file}.mark`, randomBytes(600));
  const third = open();
  t.is(third.openReport.status, 'rolled-back');
  t.not(third.incarnation, again.incarnation);
  third.discard();
});

// --- Suspicion
// -------------------------------------------------------------------------------------

test('a store reopens as suspect with a new incarnation after an I/O error', (t) => {
  const { file, open } = createFile(t, { hasPeers: false });
  const store = open();
  fill(store);
  store.hints.put(p0, keyOf('hint'), bytesOf('of a sound mind'));
  store.notes.put(p0, keyOf('note'), bytesOf('v'));
  store.close();

  const sound = open({ isSuspect: true });
  const detail = 'the previous run ended with an I/O error';
  t.deepEqual(sound.openReport, { status: 'suspect', detail });
  t.not(sound.incarnation, store.incarnation);
  t.is(prefixLength(t, sound), 10);
  sound.close();

  damageText(file, valueAt(3));
  damageText(file, 'of a sound mind');
  const damaged = open({ isSuspect: true });
  t.deepEqual(damaged.openReport, { status: 'suspect', detail });
  t.not(damaged.incarnation, sound.incarnation);
  t.is(textAt(damaged, 'k3'), 'CORRUPT');
  t.is(textAt(damaged, 'k4'), valueAt(4));
  damaged.close();

  const last = open();
  t.is(last.openReport.status, 'opened', 'the suspect status is not persisted');
  t.is(last.incarnation, damaged.incarnation);
  last.discard();
});

test('after an I/O error, a store still detects lost commits, corruption and missing files', async (t) => {
  const { file, image, open, openImage } = createFile(t, { limits: defaultLimits });
  const store = open();
  fill(store);
  await untilDurable(store);
  copyStoreFiles(file, image);
  store.discard();

  fs.rmSync(`${image}-log0`);
  const rolledBack = openImage({ isSuspect: true });
  t.is(rolledBack.openReport.status, 'rolled-back');
  rolledBack.close();

  const bytes = fs.readFileSync(file);
  bytes[0] = 0;
  fs.writeFileSync(file, bytes);
  const damaged = open({ isSuspect: true });
  t.is(damaged.openReport.status, 'salvaged');
  damaged.close();
  for (const suffix of ['', '.mark']) fs.rmSync(file + suffix);
  const gone = open({ isSuspect: true });
  t.is(gone.openReport.status, 'created');
  gone.discard();
});

test('after an I/O error, a store on a full disk reopens as suspect until it is writable again', (t) => {
  let isFull = false;
  const { file, open } = createFile(t, { diskPagesMax: () => (isFull ? 1 : 1000) });
  const store = open();
  fill(store);
  store.close();
  new Database(file).exec('VACUUM').close();
  isFull = true;
  const readOnly = open({ isSuspect: true });
  t.is(readOnly.openReport.status, 'suspect');
  t.true(readOnly.stats().isReadOnly);
  t.is(prefixLength(t, readOnly), 10);
  readOnly.discard();
  isFull = false;
  const again = open({ isSuspect: true });
  t.is(again.openReport.status, 'suspect');
  t.not(again.incarnation, store.incarnation);
  again.close();
});

test('a store whose process died while creating it counts as new', (t) => {
  const { file, open } = createFile(t);
  for (const end of ['discard', 'close'] as const) {
    open()[end]();
    fs.rmSync(`${file}.mark`);
    const store = open();
    t.deepEqual(store.openReport, { status: 'created', detail: '' });
    if (end === 'close') putAndCommit(store, 'k', 'v');
    store.close();
  }
  fs.rmSync(`${file}.mark`);
  const store = open();
  t.is(store.openReport.status, 'rolled-back', 'the store had commits that could be lost');
  store.close();
});

test('a store reports progress during long reads at startup', (t) => {
  let count = 0;
  const file = path.join(temporaryFolder(t), 'a.db');
  const store = openNodeStore(storeOptions(file, { onProgress: () => count++ }));
  const before = count;
  // Ends with the first report of progress. Without one, the test times out.
  while (count === before) store.hints.entries(partitionId(0), null, 1);
  t.is(count, before + 1);
  store.close();
});

test('a store reports progress during a slow flush on close', (t) => {
  let count = 0;
  const file = path.join(temporaryFolder(t), 'a.db');
  const options = storeOptions(file, { limits: defaultLimits, onProgress: () => count++ });
  const store = openNodeStore(options);
  for (const key of 'abc') store.put(partitionId(0), keyOf(key), new Uint8Array(2 ** 20));
  const before = count;
  const { now } = performance;
  let nowMs = performance.now();
  performance.now = () => {
    nowMs += 1000;
    return nowMs;
  };
  try {
    store.close();
  } finally {
    performance.now = now;
  }
  t.is(count - before, 3);
});

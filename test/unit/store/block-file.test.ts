/** The file with the blocks of runs: its size, its loss and damage, its copies, and disks that fail. */
import fs from 'node:fs';
import path from 'node:path';
import { setImmediate } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { BLOCK_BYTES, BlockFile, STAMP_BYTES } from '../../../workers/store/block-file.ts';
import { BlockList } from '../../../workers/store/block-list.ts';
import { type NodeStore, openNodeStore } from '../../../workers/store/open-store.ts';
import { copyStore } from '../../../workers/store/store-copy.ts';
import { copyChangingFile } from '../../../workers/system/copy-file.ts';
import { FsyncScheduler } from '../../../workers/wal/fsync-scheduler.ts';
import { WriteAheadLog } from '../../../workers/wal/write-ahead-log.ts';
import { needing } from '../../helpers/runner/wanting.ts';
import { churn, createRunFile, isChurned, ROUND_COMMITS } from '../../helpers/store/churn.ts';
import { p0, putAndCommit, randomBytes, textAt } from '../../helpers/store/filled-store.ts';
import { refersTo } from '../../helpers/store/open-files.ts';
import {
  bytesOf,
  copyStoreFiles,
  keyOf,
  storeOptions,
  temporaryFolder,
} from '../../helpers/store/store-fixture.ts';
import {
  type FolderImage,
  SyncedFiles,
  watchHandles,
  writeImage,
} from '../../helpers/store/synced-files.ts';

const posixTest = needing('a POSIX system', process.platform !== 'win32', test);

test('the file of blocks shrinks when the records do, and only its owner can read it', (t) => {
  const { open, blocks, blockBytes } = createRunFile(t);
  const store = open();
  const sizes = Array.from({ length: 12 * ROUND_COMMITS }, () => {
    churn(store, 1);
    return fs.existsSync(blocks) ? blockBytes() : 0;
  });
  t.true(isChurned(store));
  store.close();
  t.true(Math.max(...sizes) < 4 * 160 * 1700, `${sizes}`);
  t.true(Math.min(...sizes.slice(-3 * ROUND_COMMITS)) < Math.max(...sizes) / 3, `${sizes}`);
  if (process.platform !== 'win32') t.is(fs.statSync(blocks).mode & 0o777, 0o600);
  const again = open();
  t.true(isChurned(again));
  again.close();
});

/** Opens a store whose background work will merge two equal runs, and then shrink the block file. */
function openRewritten(t: ExecutionContext, keyCount: number) {
  const syncs = new FsyncScheduler(Number.POSITIVE_INFINITY);
  const limits = { bufferCountMax: keyCount, bufferBytesMax: 2 ** 22 };
  const created = createRunFile(t, { limits, fsyncScheduler: syncs });
  const keys = Array.from({ length: keyCount }, (_, index) => `k${index}`);
  const textOf = (key: string) => key.padEnd(1500, 'x');
  const store = created.open();
  const writeAll = () => {
    for (const key of keys) store.put(p0, keyOf(key), bytesOf(textOf(key)));
    syncs.isBatching = true;
    store.commit();
    syncs.run(true);
  };
  writeAll();
  while (store.maintain(1000));
  writeAll();
  const isIntact = (one: NodeStore) => keys.every((key) => textAt(one, key) === textOf(key));
  return { ...created, store, writeAll, isIntact };
}

/** Runs `work`, and counts the pages that it moves and the entries of the block lists that it rewrites. */
function countMoves(work: () => void) {
  const counts = { movedCount: 0, rewrittenCount: 0 };
  const { moved } = BlockList.prototype;
  BlockList.prototype.moved = function (indexes, targets) {
    counts.movedCount += indexes.length;
    counts.rewrittenCount += this.pages.length;
    return moved.call(this, indexes, targets);
  };
  try {
    work();
  } finally {
    BlockList.prototype.moved = moved;
  }
  return counts;
}

test.serial('the work of shrinking the block file is linear in the size of the run', (t) => {
  for (const keyCount of [1000, 4000]) {
    const { store, blockBytes, isIntact } = openRewritten(t, keyCount);
    const { movedCount, rewrittenCount } = countMoves(() => {
      while (store.maintain(1000));
    });
    const pageCount = keyCount / 5;
    t.true(movedCount > pageCount / 2, `${movedCount} pages were moved`);
    t.true(rewrittenCount <= 16 * pageCount, `${rewrittenCount} entries for ${pageCount} pages`);
    t.true(blockBytes() < 1.1 * pageCount * BLOCK_BYTES);
    t.true(isIntact(store));
    store.close();
  }
});

test.serial('a batch of moved pages survives a crash, a close and a merge of its run', (t) => {
  const { file, image, store, open, openImage, blockBytes, writeAll, isIntact } = openRewritten(
    t,
    1500,
  );
  const copyOneStep = (one: NodeStore) => {
    const { readAll } = BlockFile.prototype;
    let isCopied = false;
    BlockFile.prototype.readAll = function (pages) {
      isCopied ||= pages.length > 1;
      return readAll.call(this, pages);
    };
    try {
      const counts = countMoves(() => {
        while (!isCopied && one.maintain(1000));
      });
      t.true(isCopied && counts.movedCount === 0, 'a batch is in progress');
    } finally {
      BlockFile.prototype.readAll = readAll;
    }
  };
  copyOneStep(store);
  copyStoreFiles(file, image);
  const crashed = openImage();
  t.true(isIntact(crashed));
  copyOneStep(crashed);
  crashed.close();
  const reopened = openImage();
  t.true(isIntact(reopened));
  reopened.close();

  // The next run replaces all rows of the run that is being moved.
  writeAll();
  while (store.maintain(1000));
  t.true(isIntact(store));
  t.true(blockBytes() < 1.1 * 300 * BLOCK_BYTES, `${blockBytes()}`);
  store.close();
  const again = open();
  t.true(isIntact(again));
  again.close();
});

test('keys that are longer than a page are kept, merged and moved', (t) => {
  const { open } = createRunFile(t, { limits: { bufferCountMax: 8, bufferBytesMax: 2 ** 20 } });
  const keys = [10, 8170, 8180, 8190, 20, 16_384, 65_536, 30].flatMap((length, index) =>
    ['a', 'b'].map((first) => `${first}${index}`.padEnd(length, 'k')),
  );
  for (let round = 0; round < 6; round++) {
    const store = open();
    for (const key of keys) {
      t.is(textAt(store, key), round === 0 ? null : `${round - 1}`);
      putAndCommit(store, key, `${round}`);
      while (store.maintain(1000));
    }
    t.is(store.entries(p0, null, 100).length, keys.length);
    store.close();
  }
});

const losses: Record<string, (blocks: string) => void> = {
  missing: (blocks) => fs.rmSync(blocks),
  empty: (blocks) => fs.truncateSync(blocks),
  'one byte short': (blocks) => fs.truncateSync(blocks, fs.statSync(blocks).size - 1),
  'random bytes': (blocks) => fs.writeFileSync(blocks, randomBytes(fs.statSync(blocks).size)),
};

for (const [title, lose] of Object.entries(losses)) {
  test(`a store whose file of blocks is ${title} is set aside, or refused without peers`, (t) => {
    const { file, open, blocks } = createRunFile(t);
    const store = open();
    churn(store, ROUND_COMMITS);
    store.close();
    lose(blocks);
    const names = fs.readdirSync(path.dirname(file));
    t.throws(() => open({ hasPeers: false }), { code: 'RINGLET_STORE_CORRUPT' });
    t.deepEqual(fs.readdirSync(path.dirname(file)), names);
    const replaced = open();
    t.is(replaced.openReport.status, 'quarantined');
    t.regex(replaced.openReport.detail, /^the block file /);
    t.not(replaced.incarnation, store.incarnation);
    t.is(fs.existsSync(`${file}.corrupt-1-blocks`), title !== 'missing');
    t.false(fs.existsSync(blocks));
    replaced.close();
  });
}

test('an older file of blocks is noticed when the store is opened, unless it lacks nothing', (t) => {
  const { file, image, open, openImage, blocks } = createRunFile(t);
  const store = open();
  churn(store, ROUND_COMMITS);
  const older: Buffer[] = [];
  const { maintain } = store;
  let noticedCount = 0;
  store.maintain = (countMax) => {
    const hasMore = maintain.call(store, countMax);
    const bytes = fs.readFileSync(blocks);
    if (older.at(-1)?.equals(bytes) === true) return hasMore;
    for (const old of older.slice(-3)) {
      copyStoreFiles(file, image);
      // The size must not be what gives it away.
      fs.writeFileSync(`${image}-blocks`, Buffer.concat([old, Buffer.alloc(bytes.length)]));
      const opened = openImage();
      if (opened.openReport.status === 'quarantined') noticedCount++;
      else t.true(isChurned(opened));
      opened.discard();
    }
    older.push(bytes);
    return hasMore;
  };
  churn(store, 3 * ROUND_COMMITS);
  store.discard();
  t.true(noticedCount > 10, `${noticedCount}`);
});

test('the blocks of another store with the same writes are not taken for its own', (t) => {
  const [one, other] = [createRunFile(t), createRunFile(t)];
  for (const { open } of [one, other]) {
    const store = open();
    churn(store, 2);
    store.close();
  }
  fs.copyFileSync(other.blocks, one.blocks);
  t.throws(() => one.open({ hasPeers: false }), { code: 'RINGLET_STORE_CORRUPT' });
});

test('a store fails when it meets a damaged block, and is set aside the next time', (t) => {
  const { open, blocks } = createRunFile(t);
  const first = open();
  churn(first, 2);
  first.close();
  fs.writeFileSync(blocks, fs.readFileSync(blocks).fill(0, BLOCK_BYTES, 2 * BLOCK_BYTES));
  const store = open();
  t.throws(() => isChurned(store), { code: 'RINGLET_STORE_FAILED' });
  store.discard();
  const replaced = open();
  t.is(replaced.openReport.status, 'quarantined');
  replaced.close();
});

posixTest(
  'a store with runs notices that its blocks are deleted, and closes if its folder is',
  (t) => {
    const { open, blocks } = createRunFile(t);
    const store = open();
    churn(store, 2);
    fs.rmSync(blocks);
    t.throws(() => store.close(), { message: /-blocks" was deleted while it was open/ });

    const other = createRunFile(t);
    const left = other.open();
    churn(left, 3);
    fs.rmSync(path.dirname(other.file), { recursive: true });
    t.notThrows(() => left.close());
  },
);

test('a disk without room for blocks makes the store read-only, and loses nothing', (t) => {
  for (const pageCountMax of [20, 28, 36, 44, 52, 60]) {
    let pageCount = pageCountMax;
    const { open, blockBytes } = createRunFile(t, { diskPagesMax: () => pageCount });
    const store = open();
    churn(store, 3 * ROUND_COMMITS);
    t.true(store.stats().isReadOnly, `${pageCountMax}`);
    t.true(blockBytes() <= pageCountMax * BLOCK_BYTES);
    t.true(isChurned(store));
    pageCount = 1000;
    while (store.stats().isReadOnly) store.maintain(1000);
    churn(store, ROUND_COMMITS);
    store.close();
    const again = open();
    t.true(isChurned(again));
    again.close();
  }
});

test('a store at rest does not begin a merge again for which the disk had no room', (t) => {
  const { open } = createRunFile(t, { diskPagesMax: () => 80 });
  const store = open();
  churn(store, 2 * ROUND_COMMITS);
  t.true(store.stats().isReadOnly);
  const states = Array.from({ length: 100 }, () => {
    store.maintain(1000);
    return store.stats().isReadOnly;
  });
  t.false(states.includes(true));
  t.true(isChurned(store));
  store.close();
});

test.serial('pages are freed although the disk has no room for another one', (t) => {
  const { open, blocks } = createRunFile(t);
  const store = open();
  churn(store, 2);
  const { writeSync } = fs;
  // The file has a hole where nothing was written yet, and it takes room to fill that.
  const isHole = fs.readFileSync(blocks).readUInt32LE() === 0;
  fs.writeSync = ((...values: [number, Buffer, number, number, number]) => {
    const isStamp = values[3] === STAMP_BYTES && values[4] === 0;
    if (isHole && isStamp) throw Object.assign(new Error('no space'), { code: 'ENOSPC' });
    return writeSync(...values);
  }) as typeof writeSync;
  try {
    churn(store, 3 * ROUND_COMMITS);
  } finally {
    fs.writeSync = writeSync;
  }
  t.false(store.stats().isReadOnly);
  store.close();
});

test.serial('pages that are kept for a follower count towards its limit', (t) => {
  const { file, open, blockBytes } = createRunFile(t);
  const store = open();
  const { isFileCopied } = WriteAheadLog.prototype;
  let keptBytes = 0;
  WriteAheadLog.prototype.isFileCopied = (bytes) => {
    keptBytes = bytes;
    return true;
  };
  try {
    churn(store, 6 * ROUND_COMMITS);
  } finally {
    WriteAheadLog.prototype.isFileCopied = isFileCopied;
  }
  const walBytes = fs.statSync(`${file}-wal`).size;
  t.true(keptBytes > walBytes + blockBytes() / 2, `${[keptBytes, walBytes, blockBytes()]}`);
  store.close();
});

test.serial('a sync of blocks that fails for want of space is not tried again', (t) => {
  const { open, blocks } = createRunFile(t);
  const store = open();
  const { fdatasyncSync } = fs;
  fs.fdatasyncSync = (descriptor) => {
    if (refersTo(descriptor, blocks))
      throw Object.assign(new Error('no space'), { code: 'ENOSPC' });
    fdatasyncSync(descriptor);
  };
  try {
    t.throws(() => churn(store, ROUND_COMMITS), { code: 'RINGLET_STORE_FAILED' });
  } finally {
    fs.fdatasyncSync = fdatasyncSync;
  }
  store.discard();
  const again = open({ isSuspect: true });
  t.true(again.commitNumber > 0 && isChurned(again));
  again.close();
});

test.serial('a loss of power leaves each run its blocks, whatever else was written', (t) => {
  const { file, open } = createRunFile(t);
  const files = new SyncedFiles(t, path.dirname(file));
  const store = open();
  const images: FolderImage[] = [];
  const lose = () => {
    const wal = files.image((name) => name.endsWith('-wal'));
    const names = files.namedImage();
    images.push(new Map([...wal].filter(([name]) => names.has(name) || !name.endsWith('-blocks'))));
    images.push(files.image((name) => name.endsWith('-blocks')));
  };
  files.onBegin = lose;
  // Without a rest the next run follows a merge at once.
  churn(store, 3 * ROUND_COMMITS, false);
  churn(store, 2 * ROUND_COMMITS);
  files.onBegin = () => {};
  store.discard();
  t.true(images.length > 100);
  const folder = path.join(temporaryFolder(t), 'image');
  for (const [number, image] of images.entries()) {
    writeImage(image, folder);
    const opened = openNodeStore(storeOptions(path.join(folder, 'a.db'), { bootId: 'boot-2' }));
    t.not(opened.openReport.status, 'quarantined', `${number}: ${opened.openReport.detail}`);
    t.true(isChurned(opened), `${number}`);
    opened.discard();
  }
});

test.serial('a backup has durable blocks, although runs are merged meanwhile', async (t) => {
  const { file, image, open, blockBytes } = createRunFile(t);
  const store = open();
  churn(store, 2 * ROUND_COMMITS + 2);
  await watchHandles();
  const folder = temporaryFolder(t);
  const files = new SyncedFiles(t, folder);
  const storePath = path.join(folder, path.basename(file));
  const backup = store.backUp({ storePath, markPath: `${storePath}.mark` }, 8)!;
  let isCopied = false;
  backup.work.then(() => {
    isCopied = true;
  });
  for (let [roundCount, seenBytes] = [0, 0]; !isCopied; ) {
    const { copiedBytes } = backup.progress;
    if (copiedBytes > seenBytes && roundCount++ < 6) churn(store, ROUND_COMMITS);
    seenBytes = copiedBytes;
    await setImmediate();
  }
  const { commitNumber } = store;
  backup.finish(commitNumber);
  await backup.work;
  t.is(backup.error, null);
  t.is(backup.progress.copiedBytes, backup.progress.totalBytes);
  const keptBytes = blockBytes();
  churn(store, 3 * ROUND_COMMITS);
  t.true(blockBytes() < keptBytes, 'pages are freed again');
  store.close();

  const disk = path.join(path.dirname(image), 'disk');
  writeImage(files.image(), disk);
  const copy = openNodeStore(storeOptions(path.join(disk, 'a.db')));
  t.deepEqual(copy.openReport, { status: 'recovered', detail: '' });
  t.is(copy.commitNumber, commitNumber);
  t.true(isChurned(copy));
  copy.close();
});

test.serial('a copy is made again if pages were freed before its blocks were copied', async (t) => {
  const { file, image, open, openImage } = createRunFile(t);
  const store = open();
  churn(store, ROUND_COMMITS);
  const heads = ['-wal', '-log0', '-log1'].map((suffix) => file + suffix);
  const { copyFile } = fs.promises;
  let attemptCount = 0;
  fs.promises.copyFile = (source, ...rest) => {
    if (String(source).endsWith('-blocks') && ++attemptCount === 1) {
      const before = heads.map((name) => fs.readFileSync(name));
      churn(store, 2 * ROUND_COMMITS);
      store.discard();
      // The other files must not be what gives it away.
      for (const [index, name] of heads.entries()) fs.writeFileSync(name, before[index]!);
    }
    return copyFile(source, ...rest);
  };
  try {
    const filesOf = (storePath: string) => ({ storePath, markPath: `${storePath}.mark` });
    await copyStore(filesOf(file), filesOf(image));
    t.is(attemptCount, 2);

    const other = createRunFile(t);
    const running = other.open();
    churn(running, 3 * ROUND_COMMITS);
    const { fileBytes, isConsistent: isWhole } = await copyStore(
      filesOf(other.file),
      filesOf(image),
    );
    t.true(isWhole);
    t.is(fileBytes, fs.statSync(other.file).size + other.blockBytes());
    running.discard();
  } finally {
    fs.promises.copyFile = copyFile;
  }
  const copy = openImage();
  t.true(copy.commitNumber === 3 * ROUND_COMMITS && isChurned(copy));
  copy.discard();
});

test('a copy ends although its source is cut off meanwhile', async (t) => {
  const folder = temporaryFolder(t);
  const [source, target] = [path.join(folder, 'source'), path.join(folder, 'target')];
  fs.writeFileSync(source, Buffer.alloc(32 * 2 ** 20, 1));
  const copied = copyChangingFile(source, target);
  while (!fs.statSync(target, { throwIfNoEntry: false })?.size) await setImmediate();
  fs.truncateSync(source, 1000);
  await t.notThrowsAsync(copied);
});

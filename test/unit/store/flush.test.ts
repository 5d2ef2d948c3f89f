/** Flushes of the write buffer with a full disk, a power loss or a concurrent backup. */
import fs from 'node:fs';
import path from 'node:path';
import { setImmediate } from 'node:timers/promises';
import test from 'ava';
import { openNodeStore } from '../../../workers/storage/store/open-store.ts';
import { copyChangingFile } from '../../../workers/system/copy-file.ts';
import { churn, createChurnFile, isChurned, ROUND_COMMITS } from '../../helpers/store/churn.ts';
import { storeOptions, temporaryFolder } from '../../helpers/store/store-fixture.ts';
import {
  type FolderImage,
  SyncedFiles,
  watchHandles,
  writeImage,
} from '../../helpers/store/synced-files.ts';

test('a disk that fills up during a flush makes the store read-only, and loses nothing', (t) => {
  for (const pageCountMax of [18, 24, 30, 36]) {
    let pageCount = pageCountMax;
    const { open } = createChurnFile(t, { diskPagesMax: () => pageCount });
    const store = open();
    churn(store, 3 * ROUND_COMMITS);
    t.true(store.stats().isReadOnly, `${pageCountMax}`);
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

test.serial('a power loss during a flush leaves keys, values and the manifest consistent', (t) => {
  const { file, open } = createChurnFile(t);
  const files = new SyncedFiles(t, path.dirname(file));
  const store = open();
  const images: FolderImage[] = [];
  const lose = () => {
    images.push(
      files.image(),
      files.image((name) => name.endsWith('-wal')),
    );
  };
  files.onBegin = lose;
  churn(store, 3 * ROUND_COMMITS, false);
  churn(store, 2 * ROUND_COMMITS);
  files.onBegin = () => {};
  store.discard();
  t.true(images.length > 50);
  const folder = path.join(temporaryFolder(t), 'image');
  for (const [number, image] of images.entries()) {
    writeImage(image, folder);
    const opened = openNodeStore(storeOptions(path.join(folder, 'a.db'), { bootId: 'boot-2' }));
    t.notRegex(opened.openReport.detail, /renamed/, `${number}: ${opened.openReport.detail}`);
    t.true(isChurned(opened), `${number}`);
    opened.discard();
  }
});

test.serial('a backup that runs concurrently with flushes is complete and durable', async (t) => {
  const { file, image, open } = createChurnFile(t);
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
  store.close();

  const disk = path.join(path.dirname(image), 'disk');
  writeImage(files.image(), disk);
  const copy = openNodeStore(storeOptions(path.join(disk, 'a.db')));
  t.deepEqual(copy.openReport, { status: 'recovered', detail: '' });
  t.is(copy.commitNumber, commitNumber);
  t.true(isChurned(copy));
  copy.close();
});

test('copying a file finishes although the file is truncated concurrently', async (t) => {
  const folder = temporaryFolder(t);
  const [source, target] = [path.join(folder, 'source'), path.join(folder, 'target')];
  fs.writeFileSync(source, Buffer.alloc(32 * 2 ** 20, 1));
  const copied = copyChangingFile(source, target);
  while (!fs.statSync(target, { throwIfNoEntry: false })?.size) await setImmediate();
  fs.truncateSync(source, 1000);
  await t.notThrowsAsync(copied);
});

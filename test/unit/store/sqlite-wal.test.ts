/**
 * Tests the loss of part of SQLite's WAL after a checkpoint. The store must serve no stale record,
 * and must not report a loss if it has all of its data.
 */

import fs from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import Database from 'better-sqlite3';
import { HighWaterMarkFile } from '../../../workers/storage/store/high-water-mark.ts';
import { type NodeStore, openNodeStore } from '../../../workers/storage/store/open-store.ts';
import { copyClosedStore } from '../../../workers/storage/store/store-backup.ts';
import { PAGE_SIZE } from '../../../workers/storage/store/store-file.ts';
import {
  bootId,
  bytesOf,
  copyStoreFiles,
  flipByte,
  keyOf,
  partitionId,
  storeOptions,
  temporaryFolder,
  textOf,
  untilDurable,
} from '../../helpers/store/store-fixture.ts';

const p0 = partitionId(0);
const KEY_COUNT = 10;
/** The size of a WAL frame: a header and one page. */
const FRAME_BYTES = 24 + PAGE_SIZE;
const LOG_HEAD_BYTES = 32;

function open(file: string, boot = bootId): NodeStore {
  const limits = { bufferCountMax: KEY_COUNT, bufferBytesMax: 2 ** 25 };
  return openNodeStore(storeOptions(file, { limits, bootId: boot }));
}

/** Fills a buffer, and has it written to the file in one transaction for each record. */
async function writeAll(store: NodeStore, value: string): Promise<void> {
  for (let index = 0; index < KEY_COUNT; index++) {
    store.put(p0, keyOf(`k${index}`), bytesOf(value));
    store.commit();
  }
  await untilDurable(store);
  while (store.maintain(1));
}

/** Creates the files of a process that was killed after a complete checkpoint. */
async function killedStore(t: ExecutionContext) {
  const folder = temporaryFolder(t);
  const [file, image] = [path.join(folder, 'a.db'), path.join(folder, 'image.db')];
  const store = open(file);
  await writeAll(store, 'old');
  const olderLog = fs.readFileSync(`${file}-wal`);
  await writeAll(store, 'new');
  const log = fs.readFileSync(`${file}-wal`);
  return {
    olderLog,
    log,
    /** The end of the frames that were written since the WAL was restarted. */
    logEnd: LOG_HEAD_BYTES + markOf(file).walCheckpoint!.pageCount * FRAME_BYTES,
    copy: () => {
      copyStoreFiles(file, image);
      return image;
    },
    end: () => store.discard(),
  };
}

function markOf(file: string): HighWaterMarkFile {
  return HighWaterMarkFile.read(`${file}.mark`);
}

function valuesIn(store: NodeStore): string[] {
  const values = Array.from({ length: KEY_COUNT }, (_, index) =>
    textOf(store.get(p0, keyOf(`k${index}`))),
  );
  return [...new Set(values.map(String))];
}

/** Sizes at the end of each page and within it, and those of a log without any page. */
function* cutsOf(logEnd: number): Generator<number> {
  yield* [0, 10, LOG_HEAD_BYTES];
  for (let end = LOG_HEAD_BYTES + FRAME_BYTES; end < logEnd; end += FRAME_BYTES) {
    yield* [end - 100, end];
  }
}

test('a store keeps all records if a fully checkpointed WAL is truncated, corrupted or deleted [slow]', async (t) => {
  const { copy, log, olderLog, logEnd, end } = await killedStore(t);
  const losses: Record<string, (wal: string) => void> = {
    nothing: () => {},
    deleted: (wal) => fs.rmSync(wal),
    older: (wal) => fs.writeFileSync(wal, olderLog),
    'a wrong byte': (wal) => flipByte(wal, LOG_HEAD_BYTES + 3 * FRAME_BYTES + 500),
  };
  for (const size of cutsOf(logEnd)) losses[`cut to ${size}`] = (wal) => fs.truncateSync(wal, size);
  t.true(log.length >= logEnd && Object.keys(losses).length > 20);
  for (const [title, lose] of Object.entries(losses)) {
    const image = copy();
    lose(`${image}-wal`);
    const store = open(image);
    t.is(store.openReport.status, 'recovered', title);
    t.deepEqual(valuesIn(store), ['new'], title);
    store.discard();
  }
  end();
});

test('a store is salvaged if its WAL is truncated after an incomplete checkpoint', async (t) => {
  const { copy, logEnd, end } = await killedStore(t);
  const copyUnfinished = () => {
    const image = copy();
    const mark = new HighWaterMarkFile(`${image}.mark`);
    mark.writeWalCheckpoint({ ...mark.walCheckpoint!, isDone: false });
    mark.close();
    return image;
  };
  const whole = open(copyUnfinished());
  t.is(whole.openReport.status, 'recovered');
  t.deepEqual(valuesIn(whole), ['new']);
  whole.discard();

  for (const size of cutsOf(logEnd)) {
    const image = copyUnfinished();
    fs.truncateSync(`${image}-wal`, size);
    const store = open(image);
    // SQLite itself deletes WALs, so a missing one is no evidence of a loss.
    t.is(store.openReport.status, size < LOG_HEAD_BYTES ? 'recovered' : 'salvaged', `${size}`);
    t.deepEqual(valuesIn(store), ['new'], `${size}`);
    store.discard();
  }

  // The power failed before the log was synced, so nothing was copied.
  const image = copyUnfinished();
  fs.truncateSync(`${image}-wal`, logEnd - FRAME_BYTES);
  const store = open(image, 'boot-2');
  t.is(store.openReport.status, 'recovered');
  store.discard();
  end();
});

test('recovery keeps a WAL to which another application has appended', async (t) => {
  const { copy, end } = await killedStore(t);
  const image = copy();
  const other = new Database(image);
  other.pragma('wal_autocheckpoint = 0');
  other.exec('CREATE TABLE mine (a)');
  const killed = `${image}.killed`;
  copyStoreFiles(image, killed);
  other.close();
  open(killed).discard();
  const database = new Database(killed);
  t.is(database.prepare('SELECT count(*) FROM mine').pluck().get(), 0);
  database.close();
  end();
});

test('the backup of a closed store has all records even if its checkpointed WAL was truncated', async (t) => {
  const { copy, logEnd, end } = await killedStore(t);
  const filesOf = (file: string) => ({ storePath: file, markPath: `${file}.mark` });
  for (const size of [
    LOG_HEAD_BYTES + 3 * FRAME_BYTES,
    LOG_HEAD_BYTES + 6 * FRAME_BYTES,
    logEnd - FRAME_BYTES,
  ]) {
    const image = copy();
    fs.truncateSync(`${image}-wal`, size);
    const backup = path.join(temporaryFolder(t), 'backup.db');
    await copyClosedStore(filesOf(image), filesOf(backup));
    const store = open(backup);
    t.deepEqual(valuesIn(store), ['new'], `truncated to ${size} bytes`);
    store.discard();
  }
  end();
});

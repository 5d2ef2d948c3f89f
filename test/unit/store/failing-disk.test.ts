/** A store on a disk that is full, that fails, or from which its files are deleted while it is open. */
import fs from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { defaultLimits } from '../../../lib/core/config/limits.ts';
import { isRingletError } from '../../../lib/core/errors.ts';
import type { NodeStore } from '../../../workers/storage/store/open-store.ts';
import { storeError, tryWrite } from '../../../workers/storage/store/store-errors.ts';
import { needing } from '../../helpers/runner/prerequisites.ts';
import { churn, createChurnFile, isChurned, ROUND_COMMITS } from '../../helpers/store/churn.ts';
import { createFile, p0, putAndCommit, textAt } from '../../helpers/store/filled-store.ts';
import { refersTo } from '../../helpers/store/open-files.ts';
import { smallLimits } from '../../helpers/store/small-limits.ts';
import { bytesOf, keyOf, untilDurable } from '../../helpers/store/store-fixture.ts';

const posixTest = needing('a POSIX system', process.platform !== 'win32', test);

// --- A full disk
// -----------------------------------------------------------------------------------

test('a store that opens on a full disk fsyncs its log before serving it', (t) => {
  let isFull = false;
  const { file, open } = createFile(t, { diskPagesMax: () => (isFull ? 1 : 1000) });
  const store = open();
  putAndCommit(store, 'k', 'v');
  store.discard();
  isFull = true;
  const synced: string[] = [];
  const { fdatasyncSync } = fs;
  fs.fdatasyncSync = (descriptor) => {
    synced.push(refersTo(descriptor, `${file}-log0`) ? 'the log' : 'another file');
    fdatasyncSync(descriptor);
  };
  try {
    const readOnly = open();
    t.true(readOnly.stats().isReadOnly);
    t.is(textAt(readOnly, 'k'), 'v');
    readOnly.discard();
  } finally {
    fs.fdatasyncSync = fdatasyncSync;
  }
  t.deepEqual(synced, ['the log']);
});

for (const limits of [defaultLimits, smallLimits]) {
  test(`a store on a full disk rejects writes and loses no data (buffer of ${limits.bufferCountMax} records)`, (t) => {
    let pageCountMax = 40;
    const { open } = createFile(t, { limits, diskPagesMax: () => pageCountMax });
    const committed = new Map<string, string>();
    let store = open();
    for (let index = 0; !store.stats().isReadOnly; index++) {
      t.true(index < 5000, 'the disk never fills');
      const [key, value] = [`key ${index}`, String(index).repeat(100)];
      t.true(store.put(p0, keyOf(key), bytesOf(value)));
      try {
        store.commit();
      } catch (error) {
        t.true(isRingletError(error, 'RINGLET_DISK_FULL') && error.definite);
        store.discard();
        store = open();
        t.is(textAt(store, key), null, 'a failed commit has no effect');
        continue;
      }
      committed.set(key, value);
      store.maintain(2);
    }
    for (const [key, value] of committed) t.is(textAt(store, key), value);
    // The store later probes the disk again, and then accepts small writes.
    const { now } = performance;
    performance.now = () => 0;
    try {
      t.false(store.put(p0, keyOf('refused'), bytesOf('x')));
      t.is(textAt(store, 'refused'), null);
      store.commit();
      t.false(store.maintain(2), 'waiting for space does not count as work');
      t.throws(() => store.renewIncarnation(5), { code: 'RINGLET_DISK_FULL' });
    } finally {
      performance.now = now;
    }

    pageCountMax = 1000;
    while (store.stats().isReadOnly) store.maintain(2);
    putAndCommit(store, 'after', 'space');
    store.close();
    const again = open();
    t.is(again.openReport.status, 'opened');
    for (const [key, value] of committed) t.is(textAt(again, key), value);
    t.is(textAt(again, 'after'), 'space');
    again.discard();
  });
}

/** Waits for the running fsync, and returns its error or `null`. */
function nextSync(store: NodeStore): Promise<unknown> {
  return new Promise((resolve) => {
    store.onDurable = resolve;
  });
}

/** Runs `work` while a function of `fs` fails with this error code for one file. */
async function whileFailing(
  name: 'writeSync' | 'fdatasync' | 'ftruncateSync',
  file: string | ((descriptor: number) => boolean),
  code: string,
  work: () => void | Promise<void>,
): Promise<void> {
  const error = Object.assign(new Error(`${code}: injected`), { code });
  const real = fs[name];
  const failing = (descriptor: number, ...parameters: unknown[]) => {
    const isAffected = typeof file === 'string' ? refersTo(descriptor, file) : file(descriptor);
    if (!isAffected) {
      return Reflect.apply(real, fs, [descriptor, ...parameters]);
    }
    const callback = parameters.at(-1);
    if (typeof callback !== 'function') throw error;
    setImmediate(() => callback(error));
  };
  Object.assign(fs, { [name]: failing });
  try {
    await work();
  } finally {
    Object.assign(fs, { [name]: real });
  }
}

test.serial(
  'a commit succeeds even if the disk is too full to write the high-water mark',
  async (t) => {
    for (const code of ['ENOSPC', 'EDQUOT']) {
      const { file, open } = createFile(t, { durability: 'normal', limits: defaultLimits });
      const store = open();
      await whileFailing('writeSync', `${file}.mark`, code, () => putAndCommit(store, 'k', 'v'));
      putAndCommit(store, 'l', 'v');
      store.close();
      const again = open();
      t.is(again.openReport.status, 'opened');
      t.is(textAt(again, 'k'), 'v');
      again.discard();
    }
  },
);

test.serial(
  'an I/O error on the high-water mark after an fsync is reported as a store failure',
  async (t) => {
    for (const code of ['EROFS', 'EIO']) {
      const { file, open } = createFile(t, { limits: defaultLimits });
      const store = open();
      await whileFailing('writeSync', `${file}.mark`, code, async () => {
        const synced = nextSync(store);
        putAndCommit(store, 'k', 'v');
        t.like(await synced, { code: 'RINGLET_STORE_FAILED' });
      });
      store.discard();
    }
  },
);

test.serial('an I/O error in a log file is not reported as a full disk', async (t) => {
  const { file, open } = createFile(t, { limits: defaultLimits });
  const store = open();
  await whileFailing('writeSync', `${file}-log0`, 'EIO', () => {
    t.throws(() => putAndCommit(store, 'k', 'v'), { code: 'RINGLET_STORE_FAILED', message: /EIO/ });
  });
  store.discard();
});

test.serial('a store closes although its log files cannot be deleted', (t) => {
  const { open } = createFile(t);
  const store = open();
  putAndCommit(store, 'k', 'v');
  const { rmSync } = fs;
  fs.rmSync = (file, options) => {
    if (/-log\d$/.test(String(file))) throw Object.assign(new Error('in use'), { code: 'EBUSY' });
    rmSync(file, options);
  };
  try {
    store.close();
  } finally {
    fs.rmSync = rmSync;
  }
  const again = open();
  t.is(again.openReport.status, 'opened');
  t.is(textAt(again, 'k'), 'v');
  again.close();
});

test.serial(
  'a corrupt store can be discarded even if its high-water mark cannot be written',
  async (t) => {
    const { open, file } = createChurnFile(t);
    const first = open();
    churn(first, ROUND_COMMITS);
    first.close();
    const store = open();
    fs.truncateSync(file);
    t.throws(() => isChurned(store), { code: 'RINGLET_STORE_FAILED' });
    // An error here would end the thread with all its nodes, and hide the corruption.
    await whileFailing('writeSync', `${file}.mark`, 'EIO', () => store.discard());
  },
);

test.serial('a failed fsync fails the store, even if the error is ENOSPC', async (t) => {
  const { file, open } = createFile(t, { limits: defaultLimits });
  const store = open();
  await whileFailing('fdatasync', `${file}-log0`, 'ENOSPC', async () => {
    putAndCommit(store, 'k', 'v');
    t.like(await nextSync(store), { code: 'RINGLET_STORE_FAILED' });
  });
  store.discard();
});

test('an exceeded quota counts as a full disk', (t) => {
  for (const code of ['ENOSPC', 'EDQUOT', 'SQLITE_FULL']) {
    const cause = Object.assign(new Error('no'), { code });
    t.is(storeError(cause, 'commit', 'a.db').code, 'RINGLET_DISK_FULL', code);
  }
  const cause = Object.assign(new Error('no'), { code: 'SQLITE_IOERR_FSYNC' });
  t.is(storeError(cause, 'commit', 'a.db').code, 'RINGLET_STORE_FAILED');
});

test.serial(
  'a SQLite write error counts as a full disk only if a probe write confirms it',
  async (t) => {
    const { file } = createFile(t);
    const names = fs.readdirSync(path.dirname(file));
    const cause = Object.assign(new Error('disk I/O error'), { code: 'SQLITE_IOERR_WRITE' });
    const write = () => {
      throw cause;
    };
    // The probe file is unlinked before it is written.
    const probe = (descriptor: number) => fs.fstatSync(descriptor).nlink === 0;
    await whileFailing('writeSync', probe, 'EDQUOT', () => {
      t.false(tryWrite(write, file));
      t.is(storeError(cause, 'write to', file).code, 'RINGLET_DISK_FULL');
    });
    await whileFailing('writeSync', probe, 'EIO', () => {
      t.throws(() => tryWrite(write, file));
      const { code, message } = storeError(cause, 'write to', file);
      t.is(code, 'RINGLET_STORE_FAILED');
      t.regex(message, /EIO.*log for I\/O errors/);
    });
    t.is(storeError(cause, 'write to', file).code, 'RINGLET_STORE_FAILED');
    t.deepEqual(fs.readdirSync(path.dirname(file)), names);
  },
);

// --- Files that are gone
// ----------------------------------------------------------------------------

const disappearances: Record<string, (file: string) => void> = {
  'its database file is deleted': (file) => fs.rmSync(file),
  'its write-ahead log is deleted': (file) => fs.rmSync(`${file}-wal`),
  'its log file is deleted': (file) => fs.rmSync(`${file}-log0`),
  'its database file is replaced': (file) => {
    fs.copyFileSync(file, `${file}.copy`);
    fs.renameSync(`${file}.copy`, file);
  },
  'its directory is deleted': (file) => fs.rmSync(path.dirname(file), { recursive: true }),
};

posixTest(
  "close() succeeds if the store's directory was deleted, but fails if only its file was",
  (t) => {
    for (const durability of ['full', 'normal'] as const) {
      const { file, open } = createFile(t, { durability });
      const store = open();
      putAndCommit(store, 'k', 'v');
      fs.rmSync(path.dirname(file), { recursive: true });
      t.notThrows(() => store.close());
      const other = createFile(t, { durability });
      const left = other.open();
      fs.rmSync(other.file);
      t.throws(() => left.close(), { code: 'RINGLET_STORE_FAILED' });
    }
  },
);

for (const [title, disappear] of Object.entries(disappearances)) {
  posixTest(
    `durability full: an open store stops acknowledging writes soon after ${title}`,
    async (t) => {
      const { file, open } = createFile(t, { limits: defaultLimits });
      const store = open();
      putAndCommit(store, 'k', 'v');
      await untilDurable(store);
      disappear(file);
      // Not every fsync checks all files.
      const endMs = performance.now() + 5000;
      let error: unknown = null;
      while (error === null && performance.now() < endMs) {
        putAndCommit(store, 'l', 'v');
        error = await nextSync(store);
      }
      t.true(store.durableNumber < store.commitNumber);
      t.true(isRingletError(error, 'RINGLET_STORE_FAILED'));
      t.regex(String(error), /was (deleted|replaced) while it was open/);
      store.discard();
    },
  );

  posixTest(`durability normal: an open store fails its writes soon after ${title}`, (t) => {
    const { file, open } = createFile(t, { durability: 'normal', limits: defaultLimits });
    const store = open();
    putAndCommit(store, 'k', 'v');
    disappear(file);
    const endMs = performance.now() + 5000;
    const write = () => {
      while (performance.now() < endMs) putAndCommit(store, 'l', 'v');
    };
    t.throws(write, { code: 'RINGLET_STORE_FAILED' });
    store.discard();
  });
}

for (const suffix of ['', '-wal']) {
  const title = `a failed background fsync of a.db${suffix} fails the store, and loses nothing`;
  needing(
    'a POSIX file system',
    process.platform !== 'win32',
    test.serial,
  )(title, async (t) => {
    const { file, open } = createFile(t, {
      limits: { bufferCountMax: 1000, bufferBytesMax: 2 ** 24 },
    });
    const store = open();
    store.workInBackground!(() => {});
    for (let index = 0; index < 1000; index++)
      store.put(p0, keyOf(`${index}`), new Uint8Array(4000));
    store.commit();
    await untilDurable(store);
    const flush = async () => {
      while (store.stats().bufferedCount > 0) {
        store.maintain(100);
        await new Promise((resolve) => setImmediate(resolve));
      }
    };
    await whileFailing('fdatasync', file + suffix, 'ENOSPC', async () => {
      await t.throwsAsync(flush, { code: 'RINGLET_STORE_FAILED' });
    });
    store.discard();
    t.true(fs.existsSync(`${file}-wal-pinned`));
    const reopened = open();
    t.is(reopened.entries(p0, null, 2000).length, 1000);
    reopened.close();
  });
}

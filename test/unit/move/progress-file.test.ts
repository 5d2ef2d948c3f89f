/** Tests the file that records the progress of a migration. */
import fs, { mkdirSync, rmSync } from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import path from 'node:path';
import test from 'ava';
import { ProgressFile } from '../../../lib/dynamodb/move/progress-file.ts';
import { WrittenItems } from '../../../lib/dynamodb/move/written-items.ts';
import { needing } from '../../helpers/runner/prerequisites.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

test('a finished migration does not fail because its progress file cannot be saved', async (t) => {
  const folder = path.join(temporaryFolder(t), 'gone');
  mkdirSync(folder);
  const file = ProgressFile.open(path.join(folder, 'progress.json'), 'a', 'b');
  rmSync(folder, { recursive: true });
  const saving = t.throwsAsync(file.save(), { name: 'ProgressFileError' });
  await t.notThrowsAsync(file.remove());
  await saving;
});

test('migration: the progress file is fsynced before its rename, and its directory afterward', async (t) => {
  const folder = temporaryFolder(t);
  const name = path.join(folder, 'progress.json');
  const synced: string[] = [];
  const handle = await open(path.join(folder, 'other'), 'w');
  const methods: Pick<FileHandle, 'sync'> = Object.getPrototypeOf(handle);
  await handle.close();
  const { sync } = methods;
  const { fsyncSync } = fs;
  methods.sync = function (this: FileHandle) {
    if (fs.existsSync(`${name}.new`)) synced.push(fs.readFileSync(`${name}.new`, 'utf8'));
    return sync.call(this);
  };
  fs.fsyncSync = (descriptor) => {
    if (fs.fstatSync(descriptor).ino === fs.statSync(folder).ino) synced.push('folder');
    fsyncSync(descriptor);
  };
  t.teardown(() => {
    methods.sync = sync;
    fs.fsyncSync = fsyncSync;
  });
  await ProgressFile.open(name, 'a', 'b').save();
  t.deepEqual(synced, [fs.readFileSync(name, 'utf8'), 'folder']);
});

test.serial(
  'migration: a progress file for a different source or target is rejected',
  async (t) => {
    const name = path.join(temporaryFolder(t), 'progress.json');
    const state = { segments: [], itemCount: 7, byteCount: 9, shards: null, sinceSeconds: 1 };
    await ProgressFile.open(name, 'a', 'b').add('orders', { ...state, sums: null });
    t.is(ProgressFile.open(name, 'a', 'b').table('orders')?.itemCount, 7);
    const expected = {
      name: 'ProgressFileError',
      message: /migration from "a" to "b"\. Finish that migration/,
    };
    for (const [from, to] of [
      ['a', 'other'],
      ['other', 'b'],
      ['b', 'a'],
    ] as const) {
      t.throws(() => ProgressFile.open(name, from, to), expected, `${from} to ${to}`);
    }
  },
);

needing(
  'POSIX file modes',
  process.platform !== 'win32',
  test.serial,
)('migration: only the owner can read the progress files', async (t) => {
  const name = path.join(temporaryFolder(t), 'progress.json');
  await ProgressFile.open(name, 'a', 'b').save();
  using _ = new WrittenItems(`${name}.items`, false);
  for (const file of [name, `${name}.items`]) t.is(fs.statSync(file).mode & 0o777, 0o600);
});

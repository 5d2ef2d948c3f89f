/** A rename is retried while Windows reports that the file is in use. */
import fs from 'node:fs';
import path from 'node:path';
import { mock } from 'node:test';
import test, { type ExecutionContext } from 'ava';
import { renameFile, renameFileAsync } from '../../../workers/system/rename-file.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

/** Creates two files, and makes the first renames of one over the other fail with the given codes. */
function failingRename(t: ExecutionContext, codes: readonly string[]) {
  const directory = temporaryFolder(t);
  const [from, to] = [path.join(directory, 'new'), path.join(directory, 'current')];
  fs.writeFileSync(from, 'new');
  fs.writeFileSync(to, 'old');
  const pending = [...codes];
  const { renameSync } = fs;
  const rename = (source: fs.PathLike, target: fs.PathLike) => {
    const code = source === from ? pending.shift() : undefined;
    if (code !== undefined) throw Object.assign(new Error(code), { code });
    renameSync(source, target);
  };
  const mocks = [
    mock.method(fs, 'renameSync', rename),
    mock.method(fs.promises, 'rename', async (...paths: [string, string]) => rename(...paths)),
  ];
  t.teardown(() => {
    for (const one of mocks) one.mock.restore();
  });
  return { from, to };
}

for (const rename of [renameFile, renameFileAsync]) {
  test.serial(`${rename.name} retries until the file is no longer in use`, async (t) => {
    const { from, to } = failingRename(t, ['EPERM', 'EBUSY', 'EACCES']);
    await rename(from, to, [0, 0, 0]);
    t.is(fs.readFileSync(to, 'utf8'), 'new');
  });

  test.serial(`${rename.name} throws the last error and keeps both files`, async (t) => {
    const { from, to } = failingRename(t, ['EBUSY', 'EPERM']);
    await t.throwsAsync(async () => rename(from, to, [0]), { code: 'EPERM' });
    t.is(fs.readFileSync(from, 'utf8'), 'new');
    t.is(fs.readFileSync(to, 'utf8'), 'old');
  });

  test.serial(`${rename.name} does not retry other errors`, async (t) => {
    const { from, to } = failingRename(t, ['ENOSPC']);
    await t.throwsAsync(async () => rename(from, to, [0, 0]), { code: 'ENOSPC' });
  });
}

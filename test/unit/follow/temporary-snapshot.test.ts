/** Tests the error when there is no space for a temporary copy of a data directory. */
import fs from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { quote } from '../../../lib/core/errors.ts';
import { createTemporarySnapshot } from '../../../workers/storage/backup/snapshot/temporary-snapshot.ts';
import { fillFolder } from '../../helpers/store/data-folder.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';

test('a disk-full error reports the location of the temporary copy', async (t) => {
  const parent = quickFolder(t);
  const data = path.join(parent, 'data');
  await fillFolder(data);
  const { copyFile } = fs.promises;
  t.teardown(() => {
    fs.promises.copyFile = copyFile;
  });
  fs.promises.copyFile = async (source, ...rest) => {
    if (!String(source).startsWith(data)) return copyFile(source, ...rest);
    throw Object.assign(new Error('ENOSPC: no space left on device'), { code: 'ENOSPC' });
  };
  const { signal } = new AbortController();
  const code = 'RINGLET_DISK_FULL';
  const message = `There is not enough space in ${quote(parent)} for a temporary copy of ${quote(data)}. Free up space there.`;
  const error = await t.throwsAsync(createTemporarySnapshot(data, { signal }, parent), { code });
  t.true(error.message.startsWith(message), error.message);
  await t.throwsAsync(createTemporarySnapshot(data, { signal }), { code, message: /set TMPDIR/ });
  t.deepEqual(fs.readdirSync(parent), ['data']);
});

/** Which failures of a directory's fsync are errors. */
import fs from 'node:fs';
import { mock } from 'node:test';
import test from 'ava';
import { syncDirectory } from '../../../workers/system/sync-files.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

test('a file system without fsync for directories is tolerated, but an I/O error is not', (t) => {
  const directory = temporaryFolder(t);
  const syncFailingWith = (code: string) => () => {
    const fsync = mock.method(fs, 'fsyncSync', () => {
      throw Object.assign(new Error(code), { code });
    });
    try {
      syncDirectory(directory);
    } finally {
      fsync.mock.restore();
    }
  };
  t.notThrows(syncFailingWith('EINVAL'));
  t.throws(syncFailingWith('EIO'), { code: 'EIO' });
});

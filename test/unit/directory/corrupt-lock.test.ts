/** The lock file holds no data, so damage to it must not keep a cluster from opening. */
import fs from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { findOwner, lockDirectory } from '../../../workers/storage/directory/directory-lock.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';

const HEADER_BYTES = 108;

test('a directory can be locked after any bit of its lock file has flipped [slow]', (t) => {
  const directory = quickFolder(t);
  const file = path.join(directory, 'ringlet.lock');
  lockDirectory(directory).close();
  const intact = fs.readFileSync(file);
  const failures: string[] = [];
  for (const [offset, byte] of intact.entries()) {
    if (offset >= HEADER_BYTES && byte === 0) continue;
    for (let bit = 0; bit < 8; bit++) {
      fs.writeFileSync(file, Uint8Array.from(intact).with(offset, byte ^ (1 << bit)));
      try {
        findOwner(directory);
        lockDirectory(directory).close();
      } catch (error) {
        failures.push(`byte ${offset}, bit ${bit}: ${error}`);
      }
    }
  }
  t.deepEqual(failures, []);
});

/** Flipped bits in the row headers, keys and page headers of a store's files. */
import path from 'node:path';
import test from 'ava';
import { Prng } from '../../../lib/core/base/prng.ts';
import { defaultLimits } from '../../../lib/core/config/limits.ts';
import { fillForFlips, flipFields } from '../../helpers/flips/field-flips.ts';
import { seed } from '../../helpers/runner/seed.ts';
import { createFile } from '../../helpers/store/filled-store.ts';
import { unpackArchive } from '../../helpers/store/store-archive.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

const FLIP_COUNT = Number(process.env.RINGLET_FLIPS ?? 300);

test('a flipped bit in the tables never shortens a result without an error [slow]', (t) => {
  t.log(`RINGLET_SEED=${seed}`);
  const { file, open } = createFile(t, { limits: defaultLimits });
  fillForFlips(open);
  t.deepEqual(flipFields(file, FLIP_COUNT, new Prng(seed)), []);
});

// The archive holds the result of `fillForFlips` in both layouts of format 5.
for (const [name, layout] of [
  ['runs', 'sorted runs'],
  ['tables', 'ordered tables'],
]) {
  test(`a flipped bit in ${layout} never makes a migration lose rows silently [slow]`, (t) => {
    t.log(`RINGLET_SEED=${seed}`);
    const folder = temporaryFolder(t);
    unpackArchive('flips-store-format-5', folder);
    t.deepEqual(flipFields(path.join(folder, `${name}.db`), FLIP_COUNT, new Prng(seed)), []);
  });
}

/** Flipped bits in the row headers, keys and page headers of a store's files. */
import test from 'ava';
import { Prng } from '../../../lib/core/base/prng.ts';
import { defaultLimits } from '../../../lib/core/config/limits.ts';
import { fillForFlips, flipFields } from '../../helpers/flips/field-flips.ts';
import { seed } from '../../helpers/runner/seed.ts';
import { createFile } from '../../helpers/store/filled-store.ts';

const FLIP_COUNT = Number(process.env.RINGLET_FLIPS ?? 300);

test('a flipped bit in the tables never shortens a result without an error [slow]', (t) => {
  t.log(`RINGLET_SEED=${seed}`);
  const { file, open } = createFile(t, { limits: defaultLimits });
  fillForFlips(open);
  t.deepEqual(flipFields(file, FLIP_COUNT, new Prng(seed)), []);
});

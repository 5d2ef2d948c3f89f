/** What a killed process leaves is settled before anybody hears of it. `npm run verify -- kills` has more rounds. */
import path from 'node:path';
import test from 'ava';
import { Prng } from '../../../lib/core/base/prng.ts';
import { killOnce } from '../../faults/kills/suite.ts';
import { seed } from '../../helpers/runner/seed.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

test('no item changes without a write after a kill, and indexes are equal to their table', async (t) => {
  t.log(`RINGLET_SEED=${seed}`);
  const random = new Prng(seed);
  const dataDir = path.join(temporaryFolder(t), 'data');
  for (let round = 0; round < 2; round++) t.deepEqual(await killOnce(dataDir, round, random), []);
});

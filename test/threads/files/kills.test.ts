/**
 * The in-doubt writes of a killed process are resolved before any client can read them. `npm run verify --
 * kills` runs more rounds.
 */
import path from 'node:path';
import test from 'ava';
import { Prng } from '../../../lib/core/base/prng.ts';
import { killOnce } from '../../faults/kills/suite.ts';
import { seed } from '../../helpers/runner/seed.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

test('after the process is killed, repeated reads return the same items and indexes match their table', async (t) => {
  t.log(`RINGLET_SEED=${seed}`);
  const random = new Prng(seed);
  const dataDir = path.join(temporaryFolder(t), 'data');
  for (let round = 0; round < 2; round++) t.deepEqual(await killOnce(dataDir, round, random), []);
});

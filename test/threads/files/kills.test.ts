/**
 * The in-doubt writes of a killed process are resolved before any client can read them. `npm run verify --
 * kills` runs more rounds.
 */
import test from 'ava';
import { suite } from '../../faults/kills/suite.ts';
import { runSuite } from '../../faults/supervisor/suite.ts';
import { seed } from '../../helpers/runner/seed.ts';

test('after the process is killed, repeated reads return the same items and indexes match their table', async (t) => {
  t.log(`RINGLET_SEED=${seed}`);
  const { problems } = await runSuite(suite, { seed, rounds: 2 }, t.log);
  t.deepEqual(problems, []);
});

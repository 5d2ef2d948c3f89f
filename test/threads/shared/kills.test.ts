/**
 * No write is lost or duplicated when the host process is killed. `npm run verify -- shared-kills` runs more
 * rounds.
 */
import test from 'ava';
import { suite } from '../../faults/shared/suite.ts';
import { runSuite } from '../../faults/supervisor/suite.ts';
import { seed } from '../../helpers/runner/seed.ts';

test('failover: after the host is killed, no write is lost or duplicated, and all processes read the same data', async (t) => {
  t.log(`RINGLET_SEED=${seed}`);
  const options = { seed, rounds: 1, processes: 3, containers: 0, items: 100 };
  const { problems } = await runSuite(suite, { ...options, faults: ['kill'] }, t.log);
  t.deepEqual(problems, []);
});

/**
 * No write is lost or duplicated when the host process is killed. `npm run verify -- shared-kills` runs more
 * rounds.
 */
import path from 'node:path';
import test from 'ava';
import { Prng } from '../../../lib/core/base/prng.ts';
import { SharedKills } from '../../faults/shared/suite.ts';
import { seed } from '../../helpers/runner/seed.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

test('failover: after the host is killed, no write is lost or duplicated, and all processes read the same data', async (t) => {
  t.log(`RINGLET_SEED=${seed}`);
  const dataDir = path.join(temporaryFolder(t), 'data');
  const kills = await SharedKills.open(dataDir, new Prng(seed), { processes: 3 });
  t.deepEqual((await kills.runRound(0, ['killed'])).problems, []);
  t.deepEqual(await kills.close(1), []);
});

/**
 * Tests that maps in a table keep their guarantees while a process is killed and faults are
 * injected into requests. `npm run verify -- table-kills` runs more rounds.
 */
import test from 'ava';
import { Prng } from '../../../lib/core/base/prng.ts';
import { TableKills } from '../../faults/table/suite.ts';
import { seed } from '../../helpers/runner/seed.ts';

test('changes by several processes are applied once and in order, despite a kill and lost responses', async (t) => {
  t.log(`RINGLET_SEED=${seed}`);
  await using kills = new TableKills('ringlet', new Prng(seed));
  const { problems, counts } = await kills.runRound(250);
  t.deepEqual(problems, []);
  for (const name of ['kills', 'lostAnswers', 'told changes judged'])
    t.truthy(counts.get(name), name);
});

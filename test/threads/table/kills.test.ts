/**
 * Tests that maps in a table keep their guarantees while a process is killed and faults are
 * injected into requests. `npm run verify -- table-kills` runs more rounds.
 */

import test from 'ava';
import { runSuite } from '../../faults/supervisor/suite.ts';
import { suite } from '../../faults/table/suite.ts';
import { seed } from '../../helpers/runner/seed.ts';

test('changes by several processes are applied once and in order, despite a kill and lost responses', async (t) => {
  t.log(`RINGLET_SEED=${seed}`);
  const options = { seed, rounds: 1, changes: 250, round: 250, server: 'ringlet' } as const;
  const { problems, counts } = await runSuite(suite, options, t.log);
  t.deepEqual(problems, []);
  for (const name of ['kills', 'server fault lostAnswers', 'watch events checked'])
    t.truthy(counts.get(name), name);
});

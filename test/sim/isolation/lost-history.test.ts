/** Tests a count during which one commit exceeds the memory of the history. The seed once showed a torn count. */
import test from 'ava';
import { runBulkSeed } from '../../../lib/sim/bulk/run-bulk-seed.ts';
import { drawPlan } from '../../../lib/simulator.ts';

test('a count that loses its history starts again [slow]', async (t) => {
  const { violation } = await runBulkSeed(drawPlan(20_490), {}, ['I34']);
  t.is(violation, null);
});

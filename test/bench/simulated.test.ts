/** The latency of maps in virtual time must stay within the baselines in `bench/simulated/baselines/`. */
import test from 'ava';
import { gates } from '../../bench/simulated/settings.ts';
import { run } from './scripts.ts';

for (const name of Object.keys(gates)) {
  test(`maps are no slower than their simulated baseline: ${name}`, async (t) => {
    const output = await run('run.ts', 'simulated', name).catch(
      ({ stdout, stderr }) => stdout + stderr,
    );
    t.regex(output, /errors, passed$/m);
  });
}

test('the comparison with threads has a figure for each of the two', async (t) => {
  const output = await run(
    'run.ts',
    'simulated',
    '--against-threads',
    '--duration',
    '0.3',
    'R=1 W=3',
  );
  t.regex(output, /R=1 W=3 \| [\d.]+ \/ [\d.]+ \| [\d.]+ \/ 8\d\.\d \|/);
});

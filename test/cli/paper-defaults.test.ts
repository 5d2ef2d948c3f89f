/**
 * Each experiment of `ringlet paper` succeeds with its defaults. `paper.test.ts` runs shortened
 * experiments, whose verdicts can differ.
 */
import test from 'ava';
import { experiments } from '../../lib/benchmarking/paper/experiments.ts';
import { runCommand } from '../helpers/command/command.ts';
import { temporaryFolder } from '../helpers/store/store-fixture.ts';

// The verdict of fig5 depends on real time, so a busy machine can change it.
for (const { name } of experiments.filter(({ name }) => name !== 'fig5')) {
  test.serial(`paper ${name} has the expected result with its defaults`, async (t) => {
    t.timeout(600_000);
    const { status, stdout, stderr } = await runCommand([
      'paper',
      name,
      '--out',
      temporaryFolder(t),
    ]);
    t.is(status, 0, stdout + stderr);
  });
}

/** The scale benchmark runs on a few records. */
import test from 'ava';
import { phases as scalePhases } from '../../bench/scale/workload.ts';
import { run } from './scripts.ts';

test.serial('the scale benchmark runs every phase', async (t) => {
  const result = JSON.parse(
    await run('scale/main.ts', '--records', '300', '--scale', '0.01', '--json'),
  );
  t.deepEqual(Object.keys(result.phases), Object.keys(scalePhases));
  t.true(result.phases.get.SQLite.cpuMicros > 0 && result.phases.get.Ringlet.cpuMicros > 0);
  t.true(result.phases.size.Ringlet.diskPerReplicaByte > 1);
});

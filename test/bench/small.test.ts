/** The microbenchmarks and the benchmarks of overload and ablations run briefly. */
import test from 'ava';
import { ablations } from '../../bench/ablations/catalog.ts';
import { applyChanges } from '../../bench/harness/source-changes.ts';
import { readText } from '../helpers/project/project-files.ts';
import { run } from './scripts.ts';

test('the micro benchmarks run', async (t) => {
  t.regex(await run('micro/main.ts', '--smoke'), /pack ReplicaPut/);
});

test.serial(
  'the overload benchmark offers a multiple of the capacity of each workload',
  async (t) => {
    const { rows } = JSON.parse(await run('run.ts', 'overload', '--smoke', '--json'));
    const steps = (workload: string) => [null, 2].map((load) => ({ workload, load }));
    t.like(rows, [...steps('transfers'), ...steps('bookings')]);
    t.true(rows[0].opsPerSecond > 0 && rows[2].opsPerSecond > 0 && rows[3].peakMiB > 0);
  },
);

test('every ablation still applies to the source', (t) => {
  for (const [name, { changes }] of Object.entries(ablations))
    for (const { file } of changes)
      t.notThrows(() => applyChanges(file, readText(file), changes), name);
});

test.serial('the ablation benchmark runs a trial with and without a fast path', async (t) => {
  const given = ['client-cache', '--rounds', '1', '--smoke', '--json'];
  const { rows } = JSON.parse(await run('run.ts', 'ablations', ...given));
  t.like(rows, [{ name: 'client-cache', on: [{ failedCount: 0 }], off: [{ failedCount: 0 }] }]);
});

/** The footprint benchmark runs on a few records. */
import test from 'ava';
import { run } from './scripts.ts';

test.serial('the footprint benchmark runs every step in a simulated container', async (t) => {
  const { rows } = JSON.parse(
    await run(
      'footprint/main.ts',
      ...[
        'sessions',
        'load',
        'cycles',
        'close',
        'stream',
        'quick-restart',
        'growth',
        '--containers',
        '512',
      ],
      ...['--records', '100', '--sizes', '50,100', '--scale', '0.01', '--json'],
    ),
  );
  for (const side of ['SQLite', 'Ringlet in 512 MiB']) {
    t.true(rows.sessions[side].idleDiskMiB > 0 && rows.sessions[side].recoveryPeakMiB > 0);
    t.true(rows.load[side].getsPerSecond > 0 && rows.cycles[side].afterLastMiB > 0);
    t.true(rows.close[side].closeSeconds > 0 && rows.growth[side]['insertsPerSecond at 100'] > 0);
  }
  t.true(rows.stream['Ringlet in 512 MiB'].insertsPerSecond > 0);
  t.true(rows['quick-restart']['Ringlet in 512 MiB'].openSeconds > 0);
  const { budgetMiB } = rows.load['Ringlet in 512 MiB'];
  t.true(budgetMiB > 0 && budgetMiB < 512);
});

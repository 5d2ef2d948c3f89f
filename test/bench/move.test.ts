/** The migration benchmark runs on a small table. */
import test from 'ava';
import { run } from './scripts.ts';

test('migration benchmark: a table is unchanged after a round trip during which the command is killed', async (t) => {
  const stdout = await run(
    'move.ts',
    ...['--items', '300', '--kills', '1', '--through', 'ringlet', '--json'],
  );
  const { isEqual, killCount } = JSON.parse(stdout);
  t.true(isEqual);
  t.true(killCount > 0);
});

test('migration benchmark: maps are unchanged after a round trip through a table', async (t) => {
  const stdout = await run(
    'move.ts',
    ...['--maps', '--items', '100', '--kills', '0', '--through', 'ringlet', '--json'],
  );
  t.true(JSON.parse(stdout).isEqual);
});

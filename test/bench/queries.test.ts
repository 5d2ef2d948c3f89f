/** The query benchmark runs on a few records. */
import test from 'ava';
import { bulkRows, rows as queryRows } from '../../bench/queries/catalog.ts';
import { run } from './scripts.ts';

test.serial('the query benchmark gets the results of SQLite in every row', async (t) => {
  const names = ['buffered', 'remote'];
  const small = ['--records', '60', '--scale', '0.005', '--rounds', '1', '--json'];
  const { rows } = JSON.parse(await run('queries/main.ts', ...small, '--variants', ...names));
  t.deepEqual(Object.keys(rows), Object.keys({ ...bulkRows, ...queryRows }));
  const sides: { variant: string; messages: number }[] = rows['key-page'];
  t.deepEqual(
    sides.filter(({ messages }) => messages > 0).map(({ variant }) => variant),
    names,
  );
});

test.serial('only the last rounds of the query benchmark repeat their keys', async (t) => {
  const small = ['--records', '1000', '--scale', '0.005', '--rounds', '1', '--json'];
  const { rows } = JSON.parse(await run('queries/main.ts', 'get', ...small));
  const [sqlite, own] = rows.get;
  t.true(sqlite.coldCpuMicros > 0 && own.coldCpuMicros > 0 && own.warmCpuMicros > 0);
  t.true(own.messages > 0);
  t.true(own.warmMessages < own.messages / 2);
});

/** The blog benchmark runs on a few articles. */
import test from 'ava';
import { rowNames as blogRows } from '../../bench/blog/catalog.ts';
import { run } from './scripts.ts';

test.serial('the blog gets the responses of SQLite in every row', async (t) => {
  const options = ['--articles', '200', '--scale', '0.02', '--trials', '1', '--json'];
  const result = JSON.parse(await run('run.ts', 'blog', ...options));
  t.deepEqual(Object.keys(result.cpuMs), blogRows);
  t.true(result.cpuMs['steady-feed'].Ringlet[0] > 0 && result.diskMiB.load.SQLite[0] > 0);
});

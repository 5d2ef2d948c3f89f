/** Tests edge cases of the recipes that their example programs do not cover. */
import fs from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { Cluster, connect } from '../../../lib/index.ts';
import { loadRecipe } from '../../helpers/project/recipes.ts';
import { NetClock } from '../../helpers/runner/net-clock.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';

let cluster: Cluster;
test.before(async () => {
  cluster = await Cluster.open({ nodes: 3, threads: 1 });
});
test.after.always(() => cluster?.close());

test('rate limit recipe: a client that retries constantly is not starved', async (t) => {
  const { RateLimit } = await loadRecipe<typeof import('../../../examples/rate-limit.ts')>(
    t,
    'rate-limit',
  );
  const limit = new RateLimit(cluster, 'requests', 1, 50);
  using clock = new NetClock();
  const isOver = clock.deadline(5000);
  let count = 0;
  while (count < 4 && !isOver()) {
    if (await limit.allows('ann')) count++;
  }
  t.is(count, 4);
});

test('rate limit recipe: setting the clock back does not lock a client out', async (t) => {
  const { RateLimit } = await loadRecipe<typeof import('../../../examples/rate-limit.ts')>(
    t,
    'rate-limit',
  );
  const limit = new RateLimit(cluster, 'paid', 1, 1);
  await cluster.map('paid').set('ann', { left: 0, sinceMs: Date.now() + 3_600_000 });
  t.deepEqual([await limit.allows('ann'), await limit.allows('ann')], [true, false]);
});

test('cache recipe: the fetched value is returned even if it cannot be cached', async (t) => {
  const { cached } = await loadRecipe<typeof import('../../../examples/cache.ts')>(t, 'cache');
  const { error } = console;
  console.error = () => {};
  t.teardown(() => {
    console.error = error;
  });
  const values: Readonly<Record<string, unknown>> = { large: 'x'.repeat(2 ** 20), small: 'x' };
  const get = cached(cluster.map('pictures'), async (key) => values[key]);
  t.is(await get('none'), undefined);
  t.is(await get('large'), values.large);
  const client = await connect(await cluster.client());
  client.close();
  const getWithout = cached(client.map('pictures'), async (key) => values[key]);
  t.is(await getWithout('small'), 'x');
});

test('backup recipe: pruning removes only old backups of the same cluster', async (t) => {
  const { backUp } = await loadRecipe<typeof import('../../../examples/backups.ts')>(t, 'backups');
  const folder = quickFolder(t);
  await cluster.backup(path.join(folder, '2020-01-02T00-00-00.000Z'));
  const others = ['.note', '2019 invoices', '2020-01-01T00-00-00.000Z'];
  for (const name of others) fs.mkdirSync(path.join(folder, name));
  fs.writeFileSync(path.join(folder, others[2]!, 'cluster.json'), '{"clusterId":"another"}');
  const stop = new AbortController();
  const backup: typeof cluster.backup = (...parameters) => {
    stop.abort();
    return cluster.backup(...parameters);
  };
  await backUp({ backup } as never, { folder, everyMs: 1, keep: 1 }, stop.signal);
  const names = fs.readdirSync(folder).filter((name) => !others.includes(name));
  t.is(names.length, 1);
  t.notRegex(names[0]!, /^2020/);
  t.true(others.every((name) => fs.existsSync(path.join(folder, name))));
});

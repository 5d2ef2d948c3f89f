/** The recipes of `docs/recipes.md` and `docs/testing.md` work with concurrent callers, and across a restart. */
import fs from 'node:fs';
import path from 'node:path';
import { promisify } from 'node:util';
import type { SessionData } from 'express-session';
import Keyv from 'keyv';
import type { RingletLevel } from '../../../lib/adapters/level.ts';
import type { SessionStore } from '../../../lib/adapters/session.ts';
import { Cluster } from '../../../lib/index.ts';
import { acrossRestart, upTo } from '../../helpers/docs/concurrent-callers.ts';
import { statementsOf } from '../../helpers/docs/page-statements.ts';
import { loadRecipe } from '../../helpers/project/recipes.ts';
import test from '../../helpers/runner/serial.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';

const section = (heading: string) => statementsOf('docs/recipes.md', heading);

test('the fixed-window limit allows three requests', async (t) => {
  const run = section('Rate limiting');
  await acrossRestart(t, async ({ concurrently, round }) => {
    const results = await concurrently(async (cluster) => {
      // The window must outlast the test, however busy the machine is.
      const requests = cluster.map('requests', { ttlMs: 3_600_000 });
      const { isAllowed } = await run<{ isAllowed(user: string): Promise<boolean> }>(
        { requests },
        'async function isAllowed',
      );
      return isAllowed('alice');
    });
    t.is(results.filter(Boolean).length, round === 1 ? 3 : 0);
  });
});

test('the token bucket allows one burst', async (t) => {
  const { RateLimit } = await loadRecipe<typeof import('../../../examples/rate-limit.ts')>(
    t,
    'rate-limit',
  );
  await acrossRestart(t, async ({ concurrently, round }) => {
    const results = await concurrently((cluster) =>
      new RateLimit(cluster, 'requests', 3, 0.0001).allows('ann'),
    );
    t.is(results.filter(Boolean).length, round === 1 ? 3 : 0);
  });
});

test('the checkout never oversells', async (t) => {
  const { checkOut } = await loadRecipe<typeof import('../../../examples/checkout.ts')>(
    t,
    'checkout',
  );
  await acrossRestart(t, async ({ cluster, concurrently, round }) => {
    const stock = cluster.map<number>('stock');
    if (round === 1)
      await stock.setMany([
        ['tea', 15],
        ['ink', 100],
      ]);
    const failures = await concurrently(async (cluster, caller) => {
      await cluster.map('carts').set(`${caller}`, { ink: 2, tea: 1 });
      return checkOut(cluster, `${caller}`).then(
        () => [],
        (error: Error) => error.message,
      );
    });
    t.deepEqual(failures.flat(), Array(round === 1 ? 0 : 5).fill('Not enough tea in stock'));
    t.deepEqual(await stock.getMany(['tea', 'ink']), round === 1 ? [5, 80] : [0, 70]);
  });
});

test('concurrent misses of the cache share one fetch', async (t) => {
  const { cached } = await loadRecipe<typeof import('../../../examples/cache.ts')>(t, 'cache');
  let fetchCount = 0;
  await acrossRestart(t, async ({ cluster, concurrently }) => {
    const get = cached(cluster.map<number>('weather'), async () => ++fetchCount);
    t.deepEqual(await concurrently(() => get('Paris')), Array(10).fill(1));
  });
});

test('scheduled backups see one state of concurrent writers', async (t) => {
  const { backUp } = await loadRecipe<typeof import('../../../examples/backups.ts')>(t, 'backups');
  const root = quickFolder(t);
  const folder = path.join(root, 'backups');
  await acrossRestart(t, async ({ cluster, concurrently }) => {
    const stop = new AbortController();
    const backup: Cluster['backup'] = (...parameters) =>
      cluster.backup(...parameters).finally(() => stop.abort());
    const done = backUp({ backup } as Cluster, { folder, everyMs: 1, keep: 1 }, stop.signal);
    await concurrently(async (cluster) => {
      const counts = cluster.map<number>('counts');
      while (!stop.signal.aborted)
        await cluster.transaction(
          [
            [counts, 'up'],
            [counts, 'down'],
          ],
          ([up = 0, down = 0]) => [up + 1, down - 1],
        );
    });
    await done;
  });
  t.is(fs.readdirSync(folder).length, 1);
  const dataDir = path.join(root, 'restored');
  await Cluster.restore(folder, dataDir);
  await using restored = await Cluster.open({ dataDir, requestTimeoutMs: 60_000 });
  const [up, down] = await restored.map<number>('counts').getMany(['up', 'down']);
  t.true(up! >= 10 && up === -down!, `${up} and ${down}`);
});

test('a destroyed session stays destroyed while other requests save it', async (t) => {
  const run = section('Sessions for Express and Fastify');
  const session = { cookie: { originalMaxAge: null } } as SessionData;
  const open = async (cluster: object) =>
    (await run<{ store: SessionStore }>({ cluster }, 'const store')).store;
  await acrossRestart(t, async ({ cluster, concurrently, round }) => {
    await concurrently(async (cluster, caller) => {
      const store = await open(cluster);
      const set = promisify(store.set.bind(store));
      await Promise.all([set(`${caller}`, session), set('shared', session)]);
      await (caller === 5
        ? promisify(store.destroy.bind(store))('shared')
        : set('shared', session));
    });
    const store = await open(cluster);
    const get = promisify(store.get.bind(store));
    t.falsy(await get('shared'));
    for (const caller of upTo(round * 10)) t.deepEqual(await get(`${caller}`), session);
  });
});

test('the Keyv and abstract-level adapters return one value for a contended key', async (t) => {
  const run = section('Keyv and abstract-level');
  await acrossRestart(t, async ({ cluster, concurrently, round }) => {
    type Scope = { cache: Keyv; users: RingletLevel<string, number> };
    const open = (cluster: object) => run<Scope>({ cluster, Keyv }, 'const cache', 'const users');
    await concurrently(async (cluster, caller) => {
      const scope = await open(cluster);
      await Promise.all([
        scope.cache.set(`${caller}`, caller),
        scope.users.put(`${caller}`, caller),
      ]);
      const { printed } = await run(
        scope,
        'await cache.set',
        'console.log(await cache',
        'await users.put',
        'console.log(await users',
        'await users.close',
      );
      t.deepEqual(printed, [[{ cart: ['book'] }], [{ age: 30 }]]);
    });
    const { cache, users } = await open(cluster);
    const callers = upTo(round * 10);
    t.deepEqual(
      [await cache.get(callers.map(String)), await users.getMany(callers.map(String))],
      [callers, callers],
    );
    await users.close();
  });
});

test('failed logins are counted', async (t) => {
  const run = statementsOf('docs/testing.md', 'Unit tests');
  const { recordFailure } = await run<{
    recordFailure(store: object, user: string): Promise<number>;
  }>({}, 'function recordFailure');
  await acrossRestart(t, async ({ concurrently, round }) => {
    t.is(Math.max(...(await concurrently((cluster) => recordFailure(cluster, 'ann')))), round * 10);
  });
});

/** Tests that a change of an item keeps its expiry, unless the call or the map gives another one. */
import { type Cluster, withExpiry } from '../../../lib/index.ts';
import { HOUR_MS, type Suite, upTo } from './fixture.ts';

const increment = (count = 0): number => count + 1;

export function testKeptExpiry(test: Suite): void {
  test('each kind of change keeps the expiry by default', async (t, { one, name }) => {
    const map = one.map<number>(name);
    const changes = [
      () => map.update('k', increment),
      () => map.update('k', increment, { ttlMs: undefined }),
      () => map.update('k', increment, { withEntry: true }),
      () => one.transaction([[map, 'k']], ([count]) => [increment(count)]),
      () => (one as Cluster).transaction((tx) => tx.map(map).update('k', increment)),
      async () => map.set('k', 2, { ifVersion: (await map.entry('k')).version }),
      () => map.updateMany(increment),
    ];
    for (const change of changes) {
      await map.set('k', 1, { ttlMs: HOUR_MS });
      const { expiresMs } = await map.entry('k');
      await change();
      t.like(await map.entry('k'), { value: 2, expiresMs }, String(change));
    }
  });

  test('each explicit form removes the expiry', async (t, { one, name }) => {
    const map = one.map<number>(name);
    const version = async () => (await map.entry('k')).version;
    const changes = [
      () => map.set('k', 2),
      () => map.update('k', increment, { keepExpiry: false }),
      () => map.update('k', increment, { ttlMs: Number.POSITIVE_INFINITY }),
      () => map.update('k', increment, { expiresMs: null }),
      () => map.update('k', () => withExpiry(2, { expiresMs: null })),
      () => one.transaction([[map, 'k']], () => [2], { keepExpiry: false }),
      () => one.transaction([[map, 'k']], () => [withExpiry(2, { expiresMs: null })]),
      async () => map.set('k', 2, { ifVersion: await version(), expiresMs: null }),
    ];
    for (const change of changes) {
      await map.set('k', 1, { ttlMs: HOUR_MS });
      await change();
      t.like(await map.entry('k'), { value: 2, expiresMs: null }, String(change));
    }
  });

  test("a map's TTL restarts with each change", async (t, { one, name }) => {
    const map = one.map<number>(name, { ttlMs: 10 * HOUR_MS });
    const changes = [
      () => map.update('k', increment),
      () => one.transaction([[map, 'k']], () => [2]),
      async () => map.set('k', 2, { ifVersion: (await map.entry('k')).version }),
    ];
    for (const change of changes) {
      await map.set('k', 1, { ttlMs: HOUR_MS });
      const before = await map.entry('k');
      await change();
      t.true((await map.entry('k')).expiresMs! > before.expiresMs! + HOUR_MS, String(change));
    }
  });

  test('an update keeps the expiry that a concurrent one has just set', async (t, {
    one,
    name,
  }) => {
    const map = one.map<number>(name);
    const fixedMs = Date.now() + 10 * HOUR_MS;
    const firsts = [{ ttlMs: HOUR_MS }, { expiresMs: fixedMs }, { keepExpiry: false }];
    const seen = await Promise.all(
      firsts.map(async (first, at) => {
        const key = `k${at}`;
        await map.set(key, 0, { ttlMs: 5 * HOUR_MS });
        await Promise.all(upTo(20).map((n) => map.update(key, increment, n === 10 ? first : {})));
        return map.entry(key);
      }),
    );
    t.like(seen, [
      { value: 20 },
      { value: 20, expiresMs: fixedMs },
      { value: 20, expiresMs: null },
    ]);
    t.true((seen[0]!.expiresMs ?? Infinity) < fixedMs - 7 * HOUR_MS);
  });
}

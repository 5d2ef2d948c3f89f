/** Tests per-item expiry times in virtual time. */
import test from 'ava';
import type { ItemKey } from '../../lib/core/base/key.ts';
import { SimulatedCluster, withExpiry } from '../../lib/simulator.ts';

test('each item of a transaction expires at the time that is attached to its value', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 1, nodes: 3 });
  const usual = cluster.map<number>('usual', { ttlMs: 4000 });
  const lasting = cluster.map<number>('lasting');
  const items = [
    [usual, 'a'],
    [usual, 'b'],
    [lasting, 'c'],
    [lasting, 'd'],
    [lasting, 'e'],
  ] as const;
  const expiresMs = cluster.wallMs + 2000;
  const written = cluster.transaction(items, () => [
    1,
    withExpiry(2, { expiresMs: null }),
    3,
    withExpiry(4, { expiresMs }),
    withExpiry(5, { ttlMs: 3000 }),
  ]);
  t.deepEqual(await cluster.settle(written), [1, 2, 3, 4, 5]);
  const beganMs = cluster.wallMs;
  const entries = await cluster.settle(Promise.all(items.map(([map, key]) => map.entry(key))));
  const [a, b, c, d, e] = entries.map((entry) => entry.expiresMs);
  t.deepEqual([b, c, d], [null, null, expiresMs]);
  t.true(a! > beganMs + 3000 && a! <= beganMs + 4000);
  t.true(e! > beganMs + 2000 && e! <= beganMs + 3000);
  await cluster.run(expiresMs - cluster.wallMs);
  t.deepEqual(await cluster.settle(cluster.transaction(items)), [1, 2, 3, undefined, 5]);
  await cluster.run(5000);
  const left = await cluster.settle(cluster.transaction(items));
  t.deepEqual(left, [undefined, 2, 3, undefined, undefined]);
});

test('an update sees the expiry time of an item, and can keep or change it', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 2, nodes: 3 });
  const map = cluster.map<number>('m', { ttlMs: 60_000 });
  const endOf = async (key: ItemKey) => (await cluster.settle(map.entry(key))).expiresMs;
  t.is(await endOf('a'), undefined);
  const count = () =>
    cluster.settle(
      map.update('a', (count = 0, { expiresMs }) => withExpiry(count + 1, { expiresMs }), {
        withEntry: true,
      }),
    );
  t.is(await count(), 1);
  const first = await endOf('a');
  t.true(first! > cluster.wallMs, 'a new item gets the default TTL');
  await cluster.run(1000);
  t.is(await count(), 2);
  t.is(await endOf('a'), first);
  await cluster.settle(map.update('a', (value) => value!));
  t.true((await endOf('a'))! > first!);
  // Changing only the expiry time creates a new version.
  const moveTo = (expiresMs: number | null) =>
    cluster.settle(
      cluster.transaction(
        [[map, 'a']],
        ([value], [{ version }]) => {
          t.not(version, '0');
          return [withExpiry(value!, { expiresMs })];
        },
        { withEntries: true },
      ),
    );
  const { version } = await cluster.settle(map.entry('a'));
  t.deepEqual(await moveTo(first!), [2]);
  t.is(await endOf('a'), first);
  const moved = await cluster.settle(map.entry('a'));
  t.not(moved.version, version);
  t.deepEqual(await moveTo(first!), [2]);
  t.is((await cluster.settle(map.entry('a'))).version, moved.version, 'the item was not rewritten');
  await moveTo(null);
  t.is(await endOf('a'), null);
  await cluster.settle(map.set('a', 3, { expiresMs: cluster.wallMs - 1 }));
  t.is(await cluster.settle(map.get('a')), undefined);
});

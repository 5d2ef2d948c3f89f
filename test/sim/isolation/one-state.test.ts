/** Tests that one call which reads several items sees one state, while writers are busy. */
import test from 'ava';
import { openRows } from '../../helpers/isolation/simulated-rows.ts';
import { openTuned } from '../../helpers/isolation/tuned-cluster.ts';
import { listOf } from '../../helpers/runner/list-of.ts';

test('getMany, pages, counts and short listings see one state while items move', async (t) => {
  const { cluster, rows, run } = openRows({ nodes: 5, links: { latencyMs: 2, jitterMs: 8 } });
  const coins = [1, 2, 3, 4, 5, 6];
  const keys = coins.flatMap((coin) => [`a${coin}`, `z${coin}`]);
  await run(() => rows.setMany(coins.map((coin) => [`a${coin}`, { value: coin }])));
  let [isDone, moveCount] = [false, 0];
  const move = async (coin: number) => {
    const ends = [
      [rows, `a${coin}`],
      [rows, `z${coin}`],
    ] as const;
    // The item also moves to the other end of the index.
    const flip = (row?: { value: number }) => row && { value: -row.value };
    for (; !isDone; moveCount++) await cluster.transaction(ends, ([a, z]) => [flip(z), flip(a)]);
  };
  const check = (found: readonly ({ value: number } | undefined)[]) =>
    t.deepEqual(found.flatMap((row) => (row ? Math.abs(row.value) : [])).sort(), coins);
  const read = async () => {
    for (let round = 0; round < 15; round++) {
      check(await rows.getMany(keys));
      t.deepEqual(
        (await listOf(rows.keys({ limit: 6 }))).map((key) => Number(key[1])).sort(),
        coins,
      );
      for (const query of [{}, { index: 'value' as const }]) {
        check((await rows.page({ ...query, limit: 6 })).items.map(({ value }) => value));
        check(await listOf(rows.values({ ...query, limit: 1000 })));
        t.is(await rows.count(query), coins.length);
      }
    }
  };
  const stop = () => {
    isDone = true;
  };
  await run(() => Promise.all([read().finally(stop), ...coins.map(move)]));
  t.true(moveCount > 100);
});

test('listings above the limits on rows and bytes are streamed, and return every item once', async (t) => {
  const { cluster, run } = openRows({
    limits: { memoryBytesMax: 128 * 2 ** 20, valueBytesMax: 2 ** 20 },
  });
  const texts = cluster.map<string>('texts');
  const keys = [...'abcdefghijkl'];
  await run(async () => {
    // Together, the values exceed 1/32 of the budget.
    for (const key of keys) await texts.set(key, key.repeat(500_000));
    for (const limit of [11, 1000, 1001]) {
      const found = await listOf(texts.values({ limit }));
      t.deepEqual(
        found.map((text) => text[0]),
        keys.slice(0, limit),
      );
    }
    t.is((await texts.page({ limit: 11 })).items.length, 11);
  });
});

test('a slow loop lists the items whose TTL is extended in time, on every page', async (t) => {
  const { cluster, numbers, run } = openRows();
  const leases = Array.from({ length: 100 }, (_, at) => [`k${100 + at}`, at] as const);
  await run(() => numbers.setMany(leases, { ttlMs: 5000 }));
  const keys = numbers.keys();
  await run(() => keys.next());
  await run(() => numbers.setMany(leases.slice(0, 90), { ttlMs: 60_000 }));
  await cluster.run(6000);
  t.is((await run(() => listOf(keys))).length, 89);
});

test('a get that finds no record does not return the value of an earlier get that it overlaps', async (t) => {
  const { cluster, numbers, run } = openTuned();
  const { items } = Reflect.get(cluster, 'mapEnvironment');
  await run(async () => {
    await numbers.set('a', 1);
    const { read } = items;
    let count = 0;
    // The second get is answered after a delete by another client, from a cache that keeps no tombstone.
    items.read = async (...request: unknown[]) => {
      const isFirst = count++ === 0;
      const item = await read.apply(items, request);
      await cluster.sleep(isFirst ? 10 : 20);
      return isFirst ? item : { itemVersion: 0, value: null, expiresMs: 0 };
    };
    t.deepEqual(await Promise.all([numbers.get('a'), numbers.get('a')]), [1, undefined]);
  });
});

/** Tests the retries of transactions that have conflicted on a key which they only read. */
import test from 'ava';
import type { RecordKey } from '../../../lib/core/base/address.ts';
import { RangeSet, rangeOfKey } from '../../../lib/maps/contract/format/range-set.ts';
import { Reservation } from '../../../lib/maps/sequencer/pipeline/reservations.ts';
import { open } from '../../helpers/isolation/order-fixture.ts';
import { upTo } from '../../helpers/isolation/tuned-cluster.ts';

const CALLBACK_MS = 40;

function openShop(options = {}) {
  const fixture = open(options);
  const { cluster, map } = fixture;
  return {
    ...fixture,
    /** Copies the price to an item, and returns the prices that its attempts have read. */
    async order(key: string, writesPrice = (_attempt: number) => false): Promise<number[]> {
      const prices: number[] = [];
      await cluster.transaction(async (tx) => {
        const price = (await tx.map(map).get('price')) ?? 0;
        prices.push(price);
        const isWriter = writesPrice(prices.length);
        // A writer commits while the readers that have started with it are still running.
        await cluster.sleep(isWriter ? CALLBACK_MS - 5 : CALLBACK_MS);
        await tx.map(map).set(key, price);
        if (isWriter) await tx.map(map).set('price', price + 1);
      });
      return prices;
    },
    /** Changes the price while the first attempts of the orders are running. */
    async withConflict<Result>(orders: Promise<Result>[]): Promise<Result[]> {
      await cluster.sleep(CALLBACK_MS / 2);
      await map.set('price', 100);
      return Promise.all(orders);
    },
  };
}

for (const count of [20, 1000])
  test(`the retries of ${count} transactions that only read the same key run concurrently`, async (t) => {
    const { cluster, run, order, withConflict } = openShop();
    await run(async () => {
      const startMs = cluster.nowMs;
      const prices = await withConflict(upTo(count).map((at) => order(`order ${at}`)));
      t.true(prices.filter(({ length }) => length === 2).length >= 20);
      t.true(prices.every((one) => one.length <= 2 && one.at(-1) === 100));
      t.true(cluster.nowMs - startMs < (count * CALLBACK_MS) / 4);
    });
  });

test('orders keep up with a price that keeps changing, and need at most one retry', async (t) => {
  const { cluster, map, run, order } = openShop({ syncMs: 30 });
  await run(async () => {
    const timed = async (delayMs: number, call: () => Promise<unknown>) => {
      await cluster.sleep(delayMs);
      const startMs = cluster.nowMs;
      await call();
      return cluster.nowMs - startMs;
    };
    let attemptCountMax = 0;
    const place = async (key: string) => {
      const { length } = await order(key);
      attemptCountMax = Math.max(attemptCountMax, length);
    };
    const latencies = await Promise.all([
      ...upTo(15).map((at) => timed(50 + 100 * at, () => map.set('price', at + 1))),
      ...upTo(300).map((at) => timed(5 * at, () => place(`order ${at}`))),
    ]);
    t.is(attemptCountMax, 2);
    t.true(Math.max(...latencies) < 1000, `a call took ${Math.max(...latencies)} ms`);
  });
});

test('the retries of readers and writers of a key exclude each other', async (t) => {
  const { map, run, order, withConflict } = openShop();
  await run(async () => {
    const prices = await withConflict(
      upTo(8).map((at) => order(`order ${at}`, () => at % 2 === 0)),
    );
    t.deepEqual(new Set(prices.map(({ length }) => length)), new Set([2]));
    t.is(await map.get('price'), 104);
  });
});

test('a stream of slow readers does not starve a burst of writers', async (t) => {
  const { cluster, map, run } = openShop();
  await run(async () => {
    const startMs = cluster.nowMs;
    const slowly = (delayMs: number, key: string) =>
      cluster.transaction(async (tx) => {
        const price = (await tx.map(map).get('price')) ?? 0;
        await cluster.sleep(delayMs);
        await tx.map(map).set(key, price + 1);
      });
    const readers = upTo(100).map((at) =>
      cluster.sleep(50 * at).then(() => slowly(200, `order ${at}`)),
    );
    await Promise.all(upTo(100).map(() => slowly(5, 'price')));
    t.true(cluster.nowMs - startMs < 2000, `the writers took ${cluster.nowMs - startMs} ms`);
    await Promise.all(readers);
    t.is(await map.get('price'), 100);
  });
});

test('a retry that reads a key waits for one that has reserved a range around it', async (t) => {
  const { cluster, map, run, order, withConflict } = openShop();
  await run(async () => {
    let attemptCount = 0;
    const counting = cluster.transaction(async (tx) => {
      attemptCount++;
      const count = await tx.map(map).count({ prefix: 'p' });
      await cluster.sleep(CALLBACK_MS - 5);
      if (attemptCount > 1) await tx.map(map).set('price', 101);
      await tx.map(map).set('count', count);
    });
    const [prices] = await withConflict([order('order')]);
    await counting;
    t.deepEqual([attemptCount, prices], [2, [0, 101]]);
  });
});

test('retries that go on to write a shared key succeed in their next attempt', async (t) => {
  const { map, run, order, withConflict } = openShop();
  await run(async () => {
    const orders = upTo(8).map((at) => order(`order ${at}`, (attempt) => attempt > 1));
    const prices = await withConflict(orders);
    t.is(Math.max(...prices.map(({ length }) => length)), 3);
    t.is(await map.get('price'), 108);
  });
});

test('a reservation shares only keys that it has reserved, and each of them once', (t) => {
  const rangesOf = (...keys: string[]) => (keys as RecordKey[]).map(rangeOfKey);
  const reserved = new RangeSet(rangesOf('a', 'b'));
  const { sharedKeys } = new Reservation('1', reserved, false, rangesOf('a', 'a', 'c'));
  t.deepEqual(sharedKeys, ['a']);
});

test('a retry that reads many busy keys commits while the load continues [slow]', async (t) => {
  const { cluster, map, run } = openShop();
  const loadMs = 6000;
  const keys = upTo(10).map((at) => `price ${at}`);
  const order = (key: string, read: readonly string[]) =>
    cluster.transaction(async (tx) => {
      const [price = 0] = await tx.map(map).getMany(read);
      await cluster.sleep(250);
      await tx.map(map).set(key, price);
    });
  await run(async () => {
    const every = (intervalMs: number, firstMs: number, call: (at: number) => Promise<unknown>) =>
      upTo(loadMs / intervalMs).map((at) =>
        cluster.sleep(firstMs + at * intervalMs).then(() => call(at)),
      );
    const load = keys.flatMap((key, number) => [
      ...every(200, 37 * number, (at) => order(`order ${at} at ${key}`, [key])),
      ...every(100, 13 * number, (at) => map.set(key, at)),
    ]);
    await cluster.sleep(1000);
    const startMs = cluster.nowMs;
    await order('order of all', keys);
    t.true(cluster.nowMs - startMs < loadMs / 2, `it took ${cluster.nowMs - startMs} ms`);
    await Promise.all(load);
  });
});

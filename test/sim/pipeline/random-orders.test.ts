/** Runs random orders, whose retries share a price, beside transactions that change it, under random faults. */
import assert from 'node:assert/strict';
import test from 'ava';
import { isRingletError } from '../../../lib/core/errors.ts';
import { describeFailure, simulate } from '../../../lib/simulator/model-host/simulate.ts';
import type { SimulateScope } from '../../../lib/simulator/model-host/simulate-options.ts';
import type { SimulatedCluster } from '../../../lib/simulator/model-host/simulated-cluster.ts';
import { upTo } from '../../helpers/isolation/tuned-cluster.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import { seed } from '../../helpers/runner/seed.ts';

const SEED_COUNT = 6;
const ORDER_COUNT = 30;
const RAISE_COUNT = 6;

type Outcome = 'committed' | 'failed' | 'unknown';

interface Shop {
  readonly outcomes: readonly Outcome[];
  /** The largest number of second attempts of orders that ran at once. */
  readonly retryCountMax: number;
}

const mapsOf = (cluster: SimulatedCluster) => ({
  prices: cluster.map<number>('prices'),
  /** The price that each order has paid. */
  orders: cluster.map<number>('orders'),
  /** For each earlier price, the number of orders that had paid it when it was raised. */
  sales: cluster.map<number>('sales'),
});

function outcomeOf(error: unknown): Outcome {
  if (!isRingletError(error)) throw error;
  return error.definite ? 'failed' : 'unknown';
}

async function runShop(cluster: SimulatedCluster, { random }: SimulateScope): Promise<Shop> {
  const { prices, orders, sales } = mapsOf(cluster);
  let retryCount = 0;
  let retryCountMax = 0;
  const order = (key: string) => {
    let attemptCount = 0;
    return cluster.transaction(async (tx) => {
      const isRetry = ++attemptCount === 2;
      const price = (await tx.map(prices).get('tea')) ?? 0;
      if (isRetry) retryCountMax = Math.max(retryCountMax, ++retryCount);
      await cluster.sleep(random.int(100));
      if (isRetry) retryCount--;
      await tx.map(orders).set(key, price);
    });
  };
  const raise = () =>
    cluster.transaction(async (tx) => {
      const price = (await tx.map(prices).get('tea')) ?? 0;
      const paid = await listOf(tx.map(orders).values());
      await tx.map(sales).set(String(price), paid.filter((one) => one === price).length);
      await tx.map(prices).set('tea', price + 1);
    });
  const soon = (call: () => Promise<unknown>) =>
    cluster
      .sleep(random.int(400))
      .then(call)
      .then((): Outcome => 'committed', outcomeOf);
  const outcomes = await Promise.all([
    ...upTo(ORDER_COUNT).map((at) => soon(() => order(String(at)))),
    ...upTo(RAISE_COUNT).map(() => soon(raise)),
  ]);
  return { outcomes, retryCountMax };
}

/** In a serial order, no order pays a price after that has been raised. */
async function checkShop(cluster: SimulatedCluster, { outcomes }: Shop): Promise<void> {
  const { prices, orders, sales } = mapsOf(cluster);
  const paid = await orders.getMany(upTo(ORDER_COUNT).map(String));
  for (const [at, price] of paid.entries())
    if (outcomes[at] !== 'unknown')
      assert.equal(price !== undefined, outcomes[at] === 'committed', `order ${at}`);
  const earlier = upTo((await prices.get('tea')) ?? 0);
  const raises = outcomes.slice(ORDER_COUNT);
  assert(earlier.length >= raises.filter((one) => one === 'committed').length, 'a raise is lost');
  assert.deepEqual(
    await sales.getMany(earlier.map(String)),
    earlier.map((price) => paid.filter((one) => one === price).length),
  );
}

for (const readsDirectly of [true, false])
  test(`orders that share a price are serializable under faults, ${readsDirectly ? 'with' : 'without'} caches [slow]`, async (t) => {
    const shops: Shop[] = [];
    const { failures } = await simulate({
      from: seed,
      seeds: SEED_COUNT,
      nodes: 3,
      partitions: 8,
      readsDirectly,
      shrink: 'none',
      workload: runShop,
      check(cluster, shop) {
        shops.push(shop);
        return checkShop(cluster, shop);
      },
    });
    t.deepEqual(failures.map(describeFailure), []);
    t.true(
      shops.some(({ retryCountMax }) => retryCountMax > 1),
      `no retries ran concurrently from seed ${seed}`,
    );
  });

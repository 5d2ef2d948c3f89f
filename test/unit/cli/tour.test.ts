/** `ringlet tour`, on a store in memory. */
import test from 'ava';
import {
  type Basket,
  basketCodec,
  mergeBaskets,
  Shoppers,
} from '../../../lib/cli/demo/shoppers.ts';
import { SiblingStore } from '../../helpers/cluster/sibling-store.ts';

const never = new AbortController().signal;

test('tour: shopping baskets round-trip through their codec', (t) => {
  const basket: Basket = new Set([0, 5, 300, 2 ** 40]);
  t.deepEqual(basketCodec.decode(basketCodec.encode(basket)), basket);
});

test('tour: the shopping workload resolves siblings and detects a lost write', async (t) => {
  let requests = 0;
  const store = new SiblingStore<Basket>({
    resolve: mergeBaskets,
    fail: () => {
      requests += 1;
      if (requests === 4000) shoppers.stop();
      return null;
    },
  });
  const shoppers = new Shoppers(store, 1, never);
  await shoppers.shop(32);
  t.true(shoppers.store.counts.writes > 500);
  t.true(shoppers.store.counts.siblingsResolved > 0);
  t.is(await shoppers.countLost(), 0);

  const [key, versions] = [...store.versions][0]!;
  const size = mergeBaskets(versions.map(({ value }) => value)).size;
  store.versions.delete(key);
  t.is(await shoppers.countLost(1), size);
  const { get } = store;
  store.get = (name) => {
    if (name === key) store.versions.set(key, versions);
    return get.call(store, name);
  };
  t.is(await shoppers.countLost(), 0, 'a write that becomes visible later does not count as lost');
});

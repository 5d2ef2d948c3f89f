/** Tests that no change holds a hot key for a round trip of its own, even if links with latency rule out the cache. */
import test from 'ava';
import { handleOf } from '../../../lib/maps/api/public/cluster-map.ts';
import type { Decide } from '../../../lib/maps/contract/store/item-change.ts';
import type { MapEnvironment } from '../../../lib/maps/contract/store/map-environment.ts';
import { SimulatedCluster } from '../../../lib/simulator.ts';
import { upTo } from '../../helpers/isolation/tuned-cluster.ts';

type Account = { readonly balance: number };
type Shop = Awaited<ReturnType<typeof open>>;

const COUNT = 120;

async function open(latencyMs: number, readCache = true) {
  const cluster = SimulatedCluster.open({
    nodes: 3,
    partitions: 1024,
    syncMs: 2,
    readsDirectly: true,
    readCache,
  });
  const accounts = cluster.map<Account>('accounts');
  const indexed = cluster.map<Account>('indexed', { indexes: { balance: 'balance' } });
  await cluster.settle(indexed.count({ index: 'balance' }));
  await cluster.settle(accounts.set('shop', { balance: 0 }));
  cluster.network.setDefault({ latencyMs });
  return {
    cluster,
    accounts,
    indexed,
    /** Adds 1 to some accounts, apart from the one that is only read. */
    add: (keys: readonly string[], unchanged?: string) =>
      cluster.transaction(
        keys.map((key) => [accounts, key] as const),
        (values) =>
          values.map((value, at) =>
            keys[at] === unchanged ? value : { balance: (value?.balance ?? 0) + 1 },
          ),
      ),
    /** Starts the calls at an interval, and returns the number of round trips that the slowest has taken. */
    async slowestOf(call: (at: number) => Promise<unknown>, intervalMs: number): Promise<number> {
      const timed = async (at: number): Promise<number> => {
        await cluster.sleep(at * intervalMs);
        const startMs = cluster.nowMs;
        await call(at);
        return (cluster.nowMs - startMs) / (2 * latencyMs);
      };
      return Math.max(...(await cluster.settle(Promise.all(upTo(COUNT).map(timed)))));
    },
  };
}

const workloads: Readonly<Record<string, (shop: Shop, at: number) => Promise<unknown>>> = {
  'the shared item comes first': ({ add }, at) => add(['shop', `buyer ${at}`]),
  'the shared item comes last': ({ add }, at) => add([`buyer ${at}`, 'shop']),
  'the shared item is only read': ({ add }, at) => add(['price', `buyer ${at}`], 'price'),
  'two items are shared': ({ add }, at) => add(['price', `buyer ${at}`, 'shop'], 'price'),
  'buyers appear twice': ({ add }, at) => add(['shop', `buyer ${at % (COUNT / 2)}`]),
  'the other items have index entries': ({ cluster, accounts, indexed }, at) =>
    cluster.transaction(
      [
        [accounts, 'shop'],
        [indexed, `buyer ${at}`],
      ],
      ([shop]) => [{ balance: shop!.balance + 1 }, { balance: at }],
    ),
  'add() finds an existing item': ({ accounts }) => accounts.add('shop', { balance: 1 }),
  'transactions only read': ({ cluster, accounts }) => cluster.transaction([[accounts, 'price']]),
};

for (const [name, call] of Object.entries(workloads)) {
  for (const [latencyMs, intervalMs] of [
    [25, 0],
    [100, 10],
  ] as const) {
    test(`${name}: ${latencyMs} ms of latency, ${intervalMs} ms between calls`, async (t) => {
      const shop = await open(latencyMs);
      const roundTripCount = await shop.slowestOf((at) => call(shop, at), intervalMs);
      t.log(`The slowest call takes ${roundTripCount.toFixed(1)} round trips.`);
      t.true(roundTripCount < 12);
    });
  }
}

test('without a cache, a transaction does not read an item whose write has committed during its wait', async (t) => {
  const { cluster, accounts, add } = await open(25, false);
  const blocker = () => add(['shop', 'other'], 'other');
  const calls = [
    add(['buyer']),
    cluster.sleep(70).then(blocker),
    cluster.sleep(75).then(() =>
      cluster.transaction(
        [
          [accounts, 'shop'],
          [accounts, 'buyer'],
        ],
        (values) => {
          t.true(cluster.nowMs - startMs < 150);
          return values;
        },
      ),
    ),
  ];
  const startMs = cluster.nowMs;
  t.deepEqual((await cluster.settle(Promise.all(calls)))[2], [{ balance: 1 }, { balance: 1 }]);
});

test('a callback cannot change the bytes that the next holder of the lock gets', async (t) => {
  const { cluster, accounts } = await open(25, false);
  const { items } = Reflect.get(cluster, 'mapEnvironment') as MapEnvironment;
  const { location, settingsOf } = handleOf(accounts, 'shop');
  const seen = new Set<number>();
  const spoil: Decide = ([item]) => {
    seen.add(item!.value![0]!++);
    return [null];
  };
  await cluster.settle(
    Promise.all(upTo(3).map(() => items.change('update', [location], spoil, settingsOf({})))),
  );
  t.is(seen.size, 1);
});

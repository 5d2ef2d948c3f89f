/** Tests the web UI's item calls on a simulated cluster. */

import test from 'ava';
import { json } from '../../../lib/core/base/json.ts';
import { createItemCalls } from '../../../lib/local-cluster/web-ui/items/item-calls.ts';
import type { StoreName } from '../../../lib/local-cluster/web-ui/items/item-view.ts';
import { REQUESTS_BUCKET } from '../../../lib/local-cluster/web-ui/own-buckets.ts';
import { SimulatedCluster } from '../../../lib/simulator/model-host/simulated-cluster.ts';
import { hostTime } from '../../../workers/system/host-time.ts';

test('web UI: items can be listed, edited, deleted and restored without extending their TTL', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 1, nodes: 3 });
  const calls = createItemCalls(
    {
      config: cluster.config,
      nodeIds: cluster.nodeIds,
      get wallMs() {
        return cluster.wallMs;
      },
      buckets: async () => [REQUESTS_BUCKET, 'own'],
      maps: async () => ['own'],
      bucket: (name, options) => cluster.bucket(name, options),
      map: (name, options) => cluster.map(name, options),
    },
    hostTime,
  );
  const bucket = cluster.bucket('own', { codec: json(), ttlMs: 60_000 });
  const map = cluster.map('own', { ttlMs: 60_000 });
  await cluster.settle(bucket.put('a', 1));
  await cluster.settle(map.set('a', 1));
  const listed = await cluster.settle(calls.listStores(null));
  t.deepEqual(
    listed.map(({ kind, name }) => `${kind} ${name}`),
    ['bucket own', 'map own', `bucket ${REQUESTS_BUCKET}`],
    'application data is listed first',
  );
  const stores = listed.slice(0, 2);
  const read = async (store: StoreName) => {
    const item = await cluster.settle(calls.readItem({ store, key: 'a' }));
    return item!;
  };
  await cluster.run(30_000);
  for (const store of stores) {
    const { items } = await cluster.settle(calls.listItems({ store, filter: [], after: null }));
    t.deepEqual(items, [
      { key: 'a', label: ['a'], preview: '1', siblingCount: 1, expiresMs: items[0]!.expiresMs },
    ]);
    const value = { format: 'json', text: '2' } as const;
    await cluster.settle(calls.saveItem({ store, ...(await read(store)), value }));
    const removal = await cluster.settle(calls.removeItem({ store, ...(await read(store)) }));
    t.is(await cluster.settle(calls.readItem({ store, key: 'a' })), null);
    await cluster.settle(calls.restoreItem(removal));
    t.like(await read(store), { preview: '2' });
  }
  // The changes have not extended the TTL.
  await cluster.run(31_000);
  for (const store of stores) {
    t.is(await cluster.settle(calls.readItem({ store, key: 'a' })), null, store.kind);
  }

  // While a node is down, the bucket's settings cannot be read from all replicas.
  const store = { kind: 'bucket', name: 'own' } as const;
  cluster.node('c').kill();
  const list = () => cluster.settle(calls.listItems({ store, filter: [], after: null }));
  t.deepEqual((await list()).items, []);
  const latest = cluster.bucket('own', { codec: json(), lastWriterWins: true });
  await cluster.settle(latest.put('a', 1));
  const value = { format: 'json', text: '2' } as const;
  await cluster.settle(calls.saveItem({ store, key: 'b', version: null, value }));
  t.deepEqual(
    (await list()).items.map(({ key }) => key),
    ['a', 'b'],
  );
  const added = await cluster.settle(latest.items({ gte: 'b' }).next());
  t.like(
    added.value,
    { key: 'b', lastWriterWins: true },
    "the web UI uses the application's conflict policy",
  );
});

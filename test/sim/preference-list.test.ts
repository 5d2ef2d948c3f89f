/** `preferenceList()` names the nodes that store an item, so that a test can aim its faults at them. */
import test from 'ava';
import type { Bucket, MapKey } from '../../lib/index.ts';
import { SimulatedCluster } from '../../lib/simulator.ts';
import { seed } from '../helpers/runner/seed.ts';

const keys: MapKey[] = ['ann', ['ann', 'x'], 7, ['ann', 7, 1], Uint8Array.of(255)];

test('an item is unavailable without two of its listed nodes, whatever its key type', async (t) => {
  for (const key of keys) {
    const cluster = SimulatedCluster.open({ seed, nodes: 8 });
    const map = cluster.map<number>('items', { keyType: 'any' });
    await cluster.settle(map.set(key, 1));
    const nodes = cluster.preferenceList(map, key);
    const inView = cluster.snapshot(async (view) => cluster.preferenceList(view.map(map), key));
    t.deepEqual(await cluster.settle(inView), nodes);
    for (const id of nodes.slice(0, 2)) cluster.node(id).crash();
    t.regex(await cluster.settle(map.set(key, 2).catch(({ code }) => code)), /UNAVAILABLE|TIMEOUT/);
  }
});

test('replicas() rejects a map instead of showing the bucket with its name', (t) => {
  const cluster = SimulatedCluster.open({ seed, nodes: 3 });
  const map = cluster.map('items') as unknown as Bucket<unknown>;
  t.throws(() => cluster.replicas(map, 'ann'), { code: 'RINGLET_OPTION_INVALID' });
});

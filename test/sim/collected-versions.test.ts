/** Tests that garbage collection does not change the outcome of a conditional write. */
import test, { type ExecutionContext } from 'ava';
import { string } from '../../lib/index.ts';
import { SimulatedCluster } from '../../lib/simulator.ts';

const stale = { code: 'RINGLET_CONTEXT_STALE' };

function openCluster() {
  return SimulatedCluster.open({ seed: 1, nodes: 3, background: { collectMs: 500 } });
}

/** Runs garbage collection, and checks that it removes every record whose key contains `gone`. */
async function collect(t: ExecutionContext, cluster: SimulatedCluster) {
  const { world } = cluster;
  const countRecords = () =>
    world.nodes
      .flatMap((node) => [...world.store(node).all()])
      .filter(({ key }) => key.includes('gone')).length;
  t.true(countRecords() > 0);
  await cluster.run(200_000);
  t.is(countRecords(), 0);
}

test('the version of a missing item stays valid after its record is garbage-collected', async (t) => {
  const cluster = openCluster();
  const map = cluster.map<number>('m');
  const [deleted, expired] = ['gone by delete', 'gone by expiry'];
  const liveVersion = await cluster.settle(map.set(deleted, 1));
  await cluster.settle(map.delete(deleted));
  await cluster.settle(map.set(expired, 1, { ttlMs: 1000 }));
  await cluster.run(2000);
  const afterDelete = await cluster.settle(map.entry(deleted));
  const afterExpiry = await cluster.settle(map.entry(expired));
  await collect(t, cluster);

  await t.throwsAsync(cluster.settle(map.set(deleted, 2, { ifVersion: liveVersion })), stale);
  await cluster.settle(map.set(deleted, 3, { ifVersion: afterDelete.version }));
  await cluster.settle(map.set(expired, 4, { ifVersion: afterExpiry.version }));
  t.deepEqual(await cluster.settle(map.getMany([deleted, expired])), [3, 4]);
});

test('the context of a deleted key stays valid after its tombstone is garbage-collected', async (t) => {
  const cluster = openCluster();
  const bucket = cluster.bucket('b', { codec: string });
  await cluster.settle(bucket.set('gone', 'first'));
  await cluster.settle(bucket.delete('gone'));
  const { context } = await cluster.settle(bucket.get('gone'));
  await collect(t, cluster);

  await cluster.settle(bucket.put('gone', 'second', { ifContext: context }));
  await t.throwsAsync(cluster.settle(bucket.put('gone', 'third', { ifContext: context })), stale);
  t.deepEqual((await cluster.settle(bucket.get('gone'))).siblings, ['second']);
});

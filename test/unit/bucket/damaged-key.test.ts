/**
 * A key with corrupt replicas can be replaced or deleted, based on the remaining intact replicas.
 */
import test from 'ava';
import type { ClusterEnvironment } from '../../../lib/cluster/cluster.ts';
import { importLines } from '../../../lib/cluster/import.ts';
import { string } from '../../../lib/core/base/codecs.ts';
import { ClusterMap, environmentOfMap } from '../../../lib/maps/api/public/cluster-map.ts';
import type { MapEnvironment } from '../../../lib/maps/contract/store/map-environment.ts';
import { openItems } from '../../../lib/maps/sequencer/access/open-items.ts';
import { SimulatedCluster } from '../../../lib/simulator/model-host/simulated-cluster.ts';

/** Creates a cluster with one key whose first `damagedCount` replicas are corrupt. */
async function openDamaged(damagedCount: number) {
  const cluster = SimulatedCluster.open({ seed: 11, nodes: 5, readRepairSample: 0 });
  const bucket = cluster.bucket('b', { codec: string });
  const own = Reflect.get(bucket, 'environment') as ClusterEnvironment;
  const environment = { ...own, items: openItems(own) };
  await cluster.settle(bucket.put('k', 'before'));
  await cluster.runUntilQuiet();
  const owners = cluster.preferenceList(bucket, 'k').map((id) => cluster.node(id));
  for (const owner of owners.slice(0, damagedCount)) owner.rotRecord();
  const siblings = async () => (await cluster.settle(bucket.get('k', { fanout: 'all' }))).siblings;
  return { cluster, bucket, environment, owners, siblings };
}

for (const damagedCount of [2, 3]) {
  test(`a key can be deleted when ${damagedCount} of its 3 replicas are corrupt`, async (t) => {
    const { cluster, bucket, siblings } = await openDamaged(damagedCount);
    await cluster.settle(bucket.delete('k'));
    t.deepEqual(await siblings(), []);
    await cluster.runUntilQuiet();
    t.deepEqual(await siblings(), []);
  });

  test(`an import replaces a bucket key when ${damagedCount} of its 3 replicas are corrupt`, async (t) => {
    const { cluster, environment, siblings } = await openDamaged(damagedCount);
    const lines = [JSON.stringify({ bucket: 'b', key: 'k', text: 'after' })];
    const { writtenCount } = await cluster.settle(importLines(environment, lines, {}));
    t.is(writtenCount, 1);
    t.deepEqual(await siblings(), ['after']);
  });
}

for (const damagedCount of [2, 3]) {
  test(`an import replaces a map item when ${damagedCount} of its 3 replicas are corrupt`, async (t) => {
    const cluster = SimulatedCluster.open({ seed: 11, nodes: 3, readRepairSample: 0 });
    const map = cluster.map<number>('m');
    const environment = environmentOfMap(map) as Parameters<typeof importLines>[0];
    await cluster.settle(map.set('k', 1));
    await cluster.runUntilQuiet();
    for (const id of cluster.nodeIds.slice(0, damagedCount)) {
      // The map also stores a metadata record. The second hit destroys the item's version too.
      for (let hit = 0; hit < 2; hit++) while (cluster.node(id).rotRecord() !== 'k');
    }
    await t.throwsAsync(cluster.settle(map.get('k')), { code: 'RINGLET_RECORD_CORRUPT' });
    const lines = [JSON.stringify({ map: 'm', key: 'k', json: 2 })];
    const { writtenCount } = await cluster.settle(importLines(environment, lines, {}));
    t.is(writtenCount, 1);
    t.is(await cluster.settle(map.get('k')), 2);
  });
}

test('a delete that falls back to reading the intact replicas keeps its original deadline', async (t) => {
  const { cluster, bucket, owners } = await openDamaged(2);
  const [first, second, sound] = owners.map(({ id }) => id) as [string, string, string];
  // The two corrupt replicas respond slowly, and the intact one does not respond in time.
  const slow: [from: string, to: string, latencyMs: number][] = [
    [first, second, 100],
    [second, first, 100],
    [sound, first, 10_000],
    [sound, second, 10_000],
  ];
  for (const [from, to, latencyMs] of slow) await cluster.network.link(from, to).set({ latencyMs });
  const startMs = cluster.nowMs;
  await t.throwsAsync(cluster.settle(bucket.delete('k', { timeoutMs: 300 })));
  t.true(cluster.nowMs - startMs < 400, `${cluster.nowMs - startMs} ms`);
});

test('a delete fails while the only intact replica may be on a node that is down', async (t) => {
  const { cluster, bucket, owners, siblings } = await openDamaged(2);
  owners[2]!.crash();
  await cluster.run(10);
  await t.throwsAsync(cluster.settle(bucket.delete('k')), { code: 'RINGLET_UNAVAILABLE' });
  owners[2]!.restart();
  await cluster.run(1000);
  t.deepEqual((await cluster.settle(bucket.get('k', { r: 1 }))).siblings, ['before']);
  await cluster.settle(bucket.delete('k'));
  t.deepEqual(await siblings(), []);
});

test('a conditional write with ifContext is rejected when all replicas are corrupt', async (t) => {
  const { cluster, bucket } = await openDamaged(0);
  const { context: ifContext } = await cluster.settle(bucket.get('k'));
  for (const id of cluster.preferenceList(bucket, 'k')) cluster.node(id).rotRecord();
  const code = 'RINGLET_RECORD_CORRUPT';
  await t.throwsAsync(cluster.settle(bucket.delete('k', { ifContext })), { code });
  await t.throwsAsync(cluster.settle(bucket.put('k', 'after', { ifContext })), { code });
});

test('a conditional write with ifVersion is rejected when all replicas are corrupt', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 11, nodes: 3, readRepairSample: 0 });
  const first = cluster.map<number>('m');
  await cluster.settle(first.set('k', 1));
  const { version: ifVersion } = await cluster.settle(first.entry('k'));
  await cluster.runUntilQuiet();
  for (const id of cluster.nodeIds) while (cluster.node(id).rotRecord() !== 'k');
  // The process that has written the item remembers it.
  const own = environmentOfMap(first) as MapEnvironment & ClusterEnvironment;
  const map = new ClusterMap<number>('m', {}, { ...own, items: openItems(own) });
  const code = 'RINGLET_RECORD_CORRUPT';
  await t.throwsAsync(cluster.settle(map.delete('k', { ifVersion })), { code });
  await t.throwsAsync(cluster.settle(map.set('k', 2, { ifVersion })), { code });
  await t.throwsAsync(cluster.settle(map.get('k')), { code });
  t.true(await cluster.settle(map.delete('k')));
  t.is(await cluster.settle(map.get('k')), undefined);
});

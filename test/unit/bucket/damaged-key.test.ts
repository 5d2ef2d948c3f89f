/** Keys with damaged copies can be replaced and deleted, based on the sound copies that are left. */
import test from 'ava';
import type { ClusterEnvironment } from '../../../lib/api/cluster/cluster.ts';
import { importLines } from '../../../lib/api/cluster/import.ts';
import { ClusterMap } from '../../../lib/api/map/cluster-map.ts';
import type { MapEnvironment } from '../../../lib/api/map/map-environment.ts';
import { openItems } from '../../../lib/api/map/open-items.ts';
import { string } from '../../../lib/core/base/codecs.ts';
import { SimulatedCluster } from '../../../lib/sim/simulated-cluster.ts';

/** A cluster with one key, whose copies at its first owners are damaged. */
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
  test(`a key is deleted that is damaged in ${damagedCount} of 3 copies`, async (t) => {
    const { cluster, bucket, siblings } = await openDamaged(damagedCount);
    await cluster.settle(bucket.delete('k'));
    t.deepEqual(await siblings(), []);
    await cluster.runUntilQuiet();
    t.deepEqual(await siblings(), []);
  });

  test(`an import replaces a key that is damaged in ${damagedCount} of 3 copies`, async (t) => {
    const { cluster, environment, siblings } = await openDamaged(damagedCount);
    const lines = [JSON.stringify({ bucket: 'b', key: 'k', text: 'after' })];
    const { writtenCount } = await cluster.settle(importLines(environment, lines, {}));
    t.is(writtenCount, 1);
    t.deepEqual(await siblings(), ['after']);
  });
}

for (const damagedCount of [2, 3]) {
  test(`an import replaces an item of a map with ${damagedCount} of 3 damaged copies`, async (t) => {
    const cluster = SimulatedCluster.open({ seed: 11, nodes: 3, readRepairSample: 0 });
    const map = cluster.map<number>('m');
    const environment = Reflect.get(map, 'environment') as Parameters<typeof importLines>[0];
    await cluster.settle(map.set('k', 1));
    await cluster.runUntilQuiet();
    for (const id of cluster.nodeIds.slice(0, damagedCount)) {
      // The map has a record for itself, too.
      while (cluster.node(id).rotRecord() !== 'k');
    }
    await t.throwsAsync(cluster.settle(map.get('k')), { code: 'RINGLET_RECORD_CORRUPT' });
    const lines = [JSON.stringify({ map: 'm', key: 'k', json: 2 })];
    const { writtenCount } = await cluster.settle(importLines(environment, lines, {}));
    t.is(writtenCount, 1);
    t.is(await cluster.settle(map.get('k')), 2);
  });
}

test('reading the sound copies takes no more time than the read that failed had', async (t) => {
  const { cluster, bucket, owners } = await openDamaged(2);
  const [first, second, sound] = owners.map(({ id }) => id) as [string, string, string];
  // That both are damaged is known late, and what the third one has never.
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

test('while the only sound copy may be on a node that is down, nothing is deleted', async (t) => {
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

test('a write with ifContext is refused if damage hides whether the key has changed', async (t) => {
  const { cluster, bucket } = await openDamaged(0);
  const { context: ifContext } = await cluster.settle(bucket.get('k'));
  for (const id of cluster.preferenceList(bucket, 'k')) cluster.node(id).rotRecord();
  const code = 'RINGLET_RECORD_CORRUPT';
  await t.throwsAsync(cluster.settle(bucket.delete('k', { ifContext })), { code });
  await t.throwsAsync(cluster.settle(bucket.put('k', 'after', { ifContext })), { code });
});

test('a write with ifVersion is refused if damage hides whether the item has changed', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 11, nodes: 3, readRepairSample: 0 });
  const first = cluster.map<number>('m');
  await cluster.settle(first.set('k', 1));
  const { version: ifVersion } = await cluster.settle(first.entry('k'));
  await cluster.runUntilQuiet();
  for (const id of cluster.nodeIds) while (cluster.node(id).rotRecord() !== 'k');
  // The process that has written the item remembers it.
  const own = Reflect.get(first, 'environment') as MapEnvironment & ClusterEnvironment;
  const map = new ClusterMap<number>('m', {}, { ...own, items: openItems(own) });
  const code = 'RINGLET_RECORD_CORRUPT';
  await t.throwsAsync(cluster.settle(map.delete('k', { ifVersion })), { code });
  await t.throwsAsync(cluster.settle(map.set('k', 2, { ifVersion })), { code });
  await t.throwsAsync(cluster.settle(map.get('k')), { code });
  t.true(await cluster.settle(map.delete('k')));
  t.is(await cluster.settle(map.get('k')), undefined);
});

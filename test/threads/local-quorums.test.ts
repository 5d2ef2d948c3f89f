/** Real clusters whose buckets use local quorums by default. */
import test from 'ava';
import { Cluster } from '../../lib/index.ts';
import { replTargetOf } from '../../lib/local-cluster/repl/cluster-target.ts';
import { temporaryFolder } from '../helpers/store/store-fixture.ts';

test("a membership change is rejected if a zone could no longer meet the cluster's local quorums", async (t) => {
  await using cluster = await Cluster.open({
    nodes: 7,
    zones: 3,
    threads: 1,
    durability: 'memory',
    replication: { n: 6, local: true },
  });
  for (const [plan, problem] of [
    [cluster.plan().leave('b'), /zone-2 would have only 1 .* local R=2 and W=2/],
    [cluster.plan().join('h', { rack: 'zone-4' }), /zone-4 would have only 1 /],
    [cluster.plan().setRack('a', null), /every node to be in a zone/],
  ] as const) {
    await t.throwsAsync(plan.commit(), { code: 'RINGLET_RING_CHANGE', message: problem });
  }
  for (const plan of [
    cluster.plan().leave('a'),
    cluster.plan().join('h'),
    cluster.plan().replace('b', 'h'),
  ]) {
    t.deepEqual((await plan.preview()).problems, []);
  }
});

test('the REPL and the API list the maps that an isolated zone has missed', async (t) => {
  await using cluster = await Cluster.open({
    nodes: 3,
    zones: 3,
    threads: 1,
    partitions: 16,
    durability: 'memory',
    requestTimeoutMs: 60_000,
    replication: { local: true },
  });
  await cluster.network.partition([['a']]);
  const names = [...'abcdefghijklmnop'];
  for (const name of names) await cluster.map(name, { location: 'zone-2' }).set('key', 1);
  t.deepEqual(await replTargetOf(cluster, { kind: 'map', name: 'a' }).maps(), names);
  t.deepEqual(await cluster.maps(), names);
});

test('an impossible local quorum creates no cluster, so a retry can add nodes', async (t) => {
  const replication = { n: 6, r: 2, w: 2, local: true };
  const options = { dataDir: temporaryFolder(t), zones: 3, threads: 1, replication };
  await t.throwsAsync(Cluster.open(options), { code: 'RINGLET_QUORUM_IMPOSSIBLE' });
  await (await Cluster.open({ ...options, nodes: 6 })).close();
  await using reopened = await Cluster.open(options);
  t.is(reopened.nodeIds.length, 6);
});

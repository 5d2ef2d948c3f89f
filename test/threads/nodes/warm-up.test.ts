/** The warm-up with which a large cluster opens. */
import type { ExecutionContext } from 'ava';
import { Cluster, type ClusterOptions, string } from '../../../lib/index.ts';
import { keysOf } from '../../helpers/cluster/cluster-threads.ts';
import test from '../../helpers/runner/serial.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

/** With these limits, the stores of {@link createCluster} count as large. */
const limits = { bufferBytesMax: 64 * 1024 };

async function createCluster(t: ExecutionContext): Promise<string> {
  const dataDir = temporaryFolder(t);
  await using cluster = await Cluster.open({ dataDir, nodes: 3, durability: 'normal' });
  const entries = Array.from(
    { length: 200 },
    (_, index) => [`k${index}`, 'v'.repeat(1000)] as const,
  );
  await cluster.map('items', { codec: string }).setMany(entries);
  return dataDir;
}

async function countReadsOfOpening(options: ClusterOptions): Promise<number> {
  await using cluster = await Cluster.open(options);
  const nodes = (await cluster.stats()).flatMap((thread) => thread.nodes);
  return nodes.reduce((sum, { counters }) => sum + counters.getCount, 0);
}

test('warm-up: only a cluster with large stores reads a sample, unless warmUpMs is 0', async (t) => {
  const dataDir = await createCluster(t);
  t.is(await countReadsOfOpening({ dataDir, warmUpMs: 60_000 }), 0);
  t.is(await countReadsOfOpening({ dataDir, limits, warmUpMs: 0 }), 0);
  t.true((await countReadsOfOpening({ dataDir, limits, warmUpMs: 60_000 })) > 20);
});

test('warm-up: its reads are excluded from the latency metrics', async (t) => {
  const dataDir = await createCluster(t);
  await using cluster = await Cluster.open({ dataDir, limits, warmUpMs: 60_000 });
  t.like(cluster.latencies(), { get: { count: 0 }, put: { count: 0 } });
});

test('warm-up: the cluster opens and serves its items if the warm-up times out', async (t) => {
  const dataDir = await createCluster(t);
  for (const warmUpMs of [1, 10, 30]) {
    await using cluster = await Cluster.open({ dataDir, limits, warmUpMs });
    const items = cluster.map('items', { codec: string });
    await items.set('k0', `after ${warmUpMs}`);
    t.is(await items.get('k0'), `after ${warmUpMs}`);
    t.is(await items.count(), 200);
  }
});

test('warm-up: a bucket with a lower replication factor gets no additional replicas', async (t) => {
  const dataDir = await createCluster(t);
  const options = { codec: string, replication: { n: 2, r: 2, w: 2 } };
  const keys = keysOf('k', 100);
  {
    await using cluster = await Cluster.open({ dataDir });
    await Promise.all(keys.map((key) => cluster.bucket('b', options).put(key, 'v')));
  }
  await using cluster = await Cluster.open({ dataDir, limits, warmUpMs: 60_000 });
  await cluster.repair();
  for (const key of keys) {
    const replicas = await cluster.replicas(cluster.bucket('b', { codec: string }), key);
    t.is(replicas.filter(({ siblings }) => siblings.length > 0).length, 2, key);
  }
});

/** Zones on real threads: replica placement, the latency between zones, and data directories. */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import test from 'ava';
import { bytes, Cluster, type ClusterOptions, string } from '../../../lib/index.ts';

const directory = fs.mkdtempSync(path.join(os.tmpdir(), 'ringlet-zones-'));
test.after.always(() => fs.rmSync(directory, { recursive: true, force: true }));

const LATENCY_MS = 40;
const zoned = { zones: 3, zoneLatencyMs: LATENCY_MS, durability: 'memory', threads: 2 } as const;

async function racksOf(cluster: Cluster): Promise<Record<string, string | null>> {
  return Object.fromEntries((await cluster.ring()).members.map(({ id, rack }) => [id, rack]));
}

/** Writes through `from` until it sends a message to `to`, and returns that message's delay. */
async function delayBetween(cluster: Cluster, from: string, to: string): Promise<number> {
  let delayMs: number | undefined;
  const stop = await cluster.network.observe({ from: [from], to: [to] }, ({ verdict }) => {
    delayMs ??= verdict.type === 'delay' ? verdict.delayMs : 0;
  });
  const probes = cluster.bucket('probes', { codec: bytes, replication: { n: 6, w: 3 } });
  while (delayMs === undefined) await probes.put('key', new Uint8Array(), { coordinator: from });
  await stop();
  return Math.round(delayMs);
}

test.serial('with five nodes in three zones, every key has a replica in each zone', async (t) => {
  await using cluster = await Cluster.open({ zones: 3, durability: 'memory', threads: 0 });
  const racks = await racksOf(cluster);
  t.deepEqual(racks, { a: 'zone-1', b: 'zone-2', c: 'zone-3', d: 'zone-1', e: 'zone-2' });
  const { members, rackSpread } = await cluster.plan().preview();
  t.is(rackSpread.before, 1);
  // Node c is alone in its zone, so it stores a replica of every partition.
  t.is(members.find(({ id }) => id === 'c')?.before, cluster.config.partitions);
});

test.serial(
  'the latency between zones survives healing, link faults, restarts and joins [slow]',
  async (t) => {
    await using cluster = await Cluster.open(zoned);
    t.is(await delayBetween(cluster, 'a', 'd'), 0);
    t.is(await delayBetween(cluster, 'a', 'b'), LATENCY_MS);
    await cluster.network.link('b', 'c').set({ latencyMs: 5 });
    t.is(await delayBetween(cluster, 'b', 'c'), LATENCY_MS + 5);
    await cluster.network.heal();
    await cluster.node('b').kill();
    await cluster.node('b').restart();
    t.is(await delayBetween(cluster, 'b', 'a'), LATENCY_MS);
    t.is(await delayBetween(cluster, 'b', 'e'), 0);
    await (await cluster.plan().join('f').commit()).done;
    t.is((await racksOf(cluster)).f, 'zone-3');
    t.is(await delayBetween(cluster, 'f', 'c'), 0);
    t.is(await delayBetween(cluster, 'a', 'f'), LATENCY_MS);
  },
);

test.serial(
  'caches do not hide the round trip between zones from quorum reads [slow]',
  async (t) => {
    await using cluster = await Cluster.open({ ...zoned, nodes: 3 });
    const bucket = cluster.bucket('bucket', { codec: string });
    const map = cluster.map('map', { codec: string });
    await Promise.all([bucket.put('tea', 'green'), map.set('tea', 'green')]);
    for (const read of [() => bucket.get('tea'), () => map.get('tea')]) {
      for (let attempt = 0; attempt < 3; attempt++) {
        const startMs = performance.now();
        await read();
        t.true(performance.now() - startMs >= 2 * LATENCY_MS - 1);
      }
    }
  },
);

test.serial('a data directory keeps its zones, and rejects other zones [slow]', async (t) => {
  const open = async (name: string, options: ClusterOptions) => {
    const dataDir = path.join(directory, name);
    await using cluster = await Cluster.open({ dataDir, durability: 'normal', ...options });
    return await racksOf(cluster);
  };
  const racks = await open('zoned', { nodes: 3, zones: 3 });
  t.deepEqual(await open('zoned', {}), racks);
  t.deepEqual(await open('zoned', { zones: 3, zoneLatencyMs: 1 }), racks);
  await t.throwsAsync(open('zoned', { zones: 2 }), { message: /Set `zones` to 3/ });
  await open('plain', { nodes: 3 });
  await t.throwsAsync(open('plain', { zones: 3 }), { message: /nodes that are not in a zone/ });
});

test.serial(
  'the original zone options still open a data directory after ring changes [slow]',
  async (t) => {
    const dataDir = path.join(directory, 'changed');
    const options = {
      dataDir,
      durability: 'normal',
      nodes: 4,
      zones: 4,
      zoneLatencyMs: 1,
    } as const;
    {
      await using cluster = await Cluster.open(options);
      await (await cluster.plan().leave('d').commit()).done;
    }
    await using cluster = await Cluster.open(options);
    t.deepEqual(await racksOf(cluster), { a: 'zone-1', b: 'zone-2', c: 'zone-3' });
    t.is(cluster.config.zoneLatencyMs, 1);
  },
);

test.serial(
  'a process cannot join a shared directory with zone options that would fail after a failover [slow]',
  async (t) => {
    const dataDir = path.join(directory, 'shared');
    const options = { dataDir, durability: 'normal', shared: true } as const;
    await using _host = await Cluster.open({ ...options, nodes: 3 });
    const opening = Cluster.open({ ...options, zones: 3 }).then((cluster) => cluster.close());
    await t.throwsAsync(opening, { code: 'RINGLET_DATADIR_FOREIGN' });
  },
);

test.serial('impossible zone options are rejected', async (t) => {
  const cases: [ClusterOptions, RegExp][] = [
    [{ nodes: 2, zones: 3 }, /each zone needs a node/],
    [{ zones: 1, zoneLatencyMs: 40 }, /at least two zones/],
    [{ zones: 2, zoneLatencyMs: 251 }, /from 0 to 250/],
    [{ zones: 1, nodes: [{ id: 'a', folder: directory }] }, /its own `rack` or `folder`/],
  ];
  for (const [options, message] of cases) {
    await t.throwsAsync(Cluster.open(options), { code: 'RINGLET_OPTION_INVALID', message });
  }
});

test.serial('a local quorum is checked against the stored nodes of a data directory', async (t) => {
  const replication = { n: 6, w: 2, local: true };
  const options = {
    dataDir: path.join(directory, 'local'),
    durability: 'normal',
    zones: 3,
    replication,
  } as const;
  {
    await using created = await Cluster.open({ ...options, nodes: 6 });
    await created.bucket('notes').put('key', Uint8Array.of(1));
  }
  await t.throwsAsync(Cluster.open({ ...options, replication: { ...replication, w: 3 } }), {
    message: /Set `w` to 1 or 2/,
  });
  await using cluster = await Cluster.open(options);
  t.like(cluster.config.replication, { r: 2, w: 2, local: true });
  t.true(await cluster.bucket('notes').has('key'));
});

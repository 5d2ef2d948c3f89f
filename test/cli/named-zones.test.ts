/** Named zones on real threads: faults, ring changes and the data directory. */

import { serve } from '../../lib/emulators/serve.ts';
import { Cluster } from '../../lib/index.ts';
import { openReplCluster } from '../helpers/command/repl-cluster.ts';
import test from '../helpers/runner/serial.ts';

const options = {
  nodes: 4,
  partitions: 8,
  durability: 'normal',
  zones: ['us', 'eu', 'ap'],
  zoneLatencyMs: { '*': 1, ap: 2 },
} as const;

test('the API, the REPL and the servers inject faults into a zone', async (t) => {
  const { cluster, run } = await openReplCluster(t, options);
  const down = () => cluster.nodeIds.filter((id) => !cluster.node(id).isUp);
  const status = await run('location eu', 'status');
  t.true(status.includes('Zones: us (a,d), eu (b), ap (c)'));
  t.true(status.includes('One-way latency: us:eu 1 ms, us:ap 2 ms, eu:ap 2 ms'));
  await cluster.node('us').kill();
  t.deepEqual(down(), ['a', 'd']);
  await run('restart us');
  t.true(cluster.node('us').isUp);
  await using server = await serve(cluster, { port: 0 });
  await server.setFaults({ killed: ['us'] });
  t.deepEqual(down(), ['a', 'd']);
  await server.setFaults();
  t.deepEqual(down(), []);
});

test('ring changes accept the names of zones, and the directory keeps them', async (t) => {
  const { cluster, run, rejects } = await openReplCluster(t, options);
  await rejects('join e rack=ue', /use us, eu, ap or, for a new zone, zone:NAME/);
  await rejects('join eu', /both be named eu/);
  t.throws(() => cluster.plan().replace('us', 'e'), { message: /single node/ });
  const swap = cluster.plan().setRack('eu', 'ap').setRack('ap', 'eu');
  t.deepEqual((await swap.preview()).problems, []);
  await cluster.plan().join('e').join('f', { rack: 'zone:sa' }).leave('us').commit();
  await run('wait');
  await cluster.close();

  const { dataDir } = cluster;
  for (const given of [{ zones: ['us', 'eu', 'af'] }, { zones: 3, zoneLatencyMs: { '*': 1 } }]) {
    await t.throwsAsync(Cluster.open({ dataDir, ...given }), { message: /`zones` to eu,ap,sa/ });
  }
  await using reopened = await Cluster.open({ dataDir, ...options, location: 'sa' });
  t.deepEqual(
    reopened.config.nodes.map(({ id, rack }) => `${id} ${rack}`),
    ['b zone:eu', 'c zone:ap', 'e zone:eu', 'f zone:sa'],
  );
});

/** The request metrics count map requests and their failures, however the cluster was opened. */
import path from 'node:path';
import { Cluster, connect } from '../../../lib/index.ts';
import { ratesBetween, requestTotals } from '../../../lib/local-cluster/web-ui/request-window.ts';
import test from '../../helpers/runner/serial.ts';
import { SharedProcess, sharedOptions } from '../../helpers/shared/shared-process.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

const roles = [
  'an exclusive cluster',
  'a host',
  'a client process',
  'a host after a failover',
  'a client thread',
] as const;

for (const role of roles) {
  test(`metrics: ${role} counts map requests and their failures`, async (t) => {
    const dataDir = path.join(temporaryFolder(t), 'data');
    const isSecond = role === 'a client process' || role === 'a host after a failover';
    const first = isSecond ? await SharedProcess.start(t, { dataDir }) : null;
    const shared = role !== 'an exclusive cluster';
    await using cluster = await Cluster.open({ ...sharedOptions, dataDir, shared });
    if (role === 'a host after a failover') await first!.kill();
    const client = role === 'a client thread' ? await connect(await cluster.client()) : cluster;
    const map = client.map<number>('counts');
    await map.get('k');
    await map.set('k', 0);

    const before = client.latencies();
    for (let count = 0; count < 20; count++) {
      await map.set('k', count);
      await map.get('k');
    }
    const healthy = client.latencies();
    t.true(healthy.put.count >= before.put.count + 20);
    t.true(healthy.get.count >= before.get.count + 20);

    for (const id of cluster.nodeIds) await cluster.node(id).kill();
    const start = requestTotals(await cluster.metricFamilies(), 0);
    await t.throwsAsync(map.get('other', { timeoutMs: 100 }));
    await t.throwsAsync(map.set('k', 1, { timeoutMs: 100 }));
    t.true(client.latencies().get.failedCount > healthy.get.failedCount);
    t.true(client.latencies().put.failedCount > healthy.put.failedCount);
    const end = requestTotals(await cluster.metricFamilies(), 1000);
    t.like(ratesBetween(start, end), { perSecond: 0, p50Ms: null, p99Ms: null });

    const countFailures = async () => requestTotals(await cluster.metricFamilies(), 0).failedCount;
    const failedCount = await countFailures();
    await t.throwsAsync(cluster.map('counts').count({ timeoutMs: 100 }));
    t.true((await countFailures()) > failedCount);
  });
}

test('a client process counts the requests that fail because there is no host', async (t) => {
  const dataDir = path.join(temporaryFolder(t), 'data');
  const host = await SharedProcess.start(t, { dataDir });
  await using cluster = await Cluster.open({ ...sharedOptions, dataDir, host: false });
  await host.kill();
  for (let count = 0; count < 3; count++) {
    await t.throwsAsync(cluster.map('counts').get('k', { timeoutMs: 50 }));
  }
  t.like(cluster.latencies().get, { count: 3, failedCount: 3 });
});

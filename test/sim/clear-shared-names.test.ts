/** Tests that a corrupt item does not hide that a job queue and the application share a map. */
import test from 'ava';
import { MapFormat } from '../../lib/maps/api/format/map-format.ts';
import { environmentOfMap } from '../../lib/maps/api/public/cluster-map.ts';
import { SimulatedCluster } from '../../lib/simulator.ts';
import { rotRecord } from '../helpers/store/rot-record.ts';
import { shareQueueName } from '../helpers/store/shared-queue-name.ts';

for (const method of ['clear', 'drop'] as const) {
  test(`${method}() keeps the jobs if a corrupt item precedes the application's items`, async (t) => {
    const cluster = SimulatedCluster.open({ seed: 1, nodes: 1 });
    const map = cluster.map('m');
    const write = () => map.setMany(Object.entries({ k: 1, l: 1 }));
    const queue = await cluster.settle(shareQueueName(cluster, 'm', write));
    await cluster.run(1000);
    const { partition, recordKey } = new MapFormat('m', environmentOfMap(map)).locate('k');
    const { world } = cluster;
    t.true(rotRecord(world.disk(world.nodes[0]!), partition, recordKey));
    await t.throwsAsync(cluster.settle(map[method]()), { code: 'RINGLET_RECORD_CORRUPT' });
    await cluster.settle(map.delete('k'));
    await t.throwsAsync(cluster.settle(map[method]()), { code: 'RINGLET_SUSPICIOUS_CALL' });
    t.true(await cluster.settle(queue.jobs.has('job')));
  });
}

/** Tests that the processes of a shared directory build a new index once, and that the last one to close flushes. */
import fs from 'node:fs';
import path from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { Cluster } from '../../../lib/index.ts';
import { handleOf } from '../../../lib/maps/api/public/cluster-map.ts';
import { BackfillLeases } from '../../../lib/maps/sequencer/index/backfill-leases.ts';
import { ProcessClient } from '../../../workers/shared/process-client.ts';
import { askUntil, WAIT_MS_MAX } from '../../helpers/runner/ask-until.ts';
import test from '../../helpers/runner/serial.ts';
import { connectToItems } from '../../helpers/shared/item-connection.ts';
import { SharedProcess, sharedOptions } from '../../helpers/shared/shared-process.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

const ITEM_COUNT = 2000;

/** Declares an index and queries it. The process suspends itself at its decode number `stopCount`. */
async function declare(cluster: Cluster, stopCount: number) {
  let decodeCount = 0;
  const codec = {
    name: 'issue',
    encode: (value: { rank: number }) => Buffer.from(JSON.stringify(value)),
    decode: (bytes: Uint8Array) => {
      if (++decodeCount === stopCount) process.kill(process.pid, 'SIGSTOP');
      return JSON.parse(Buffer.from(bytes).toString());
    },
  };
  const issues = cluster.map('issues', { codec });
  if (stopCount < 0)
    await issues.setMany(
      Array.from({ length: -stopCount }, (_, rank) => [`k${rank}`, { rank }] as const),
    );
  const count =
    stopCount < 0 ? 0 : await issues.withIndexes({ byRank: 'rank' }).count({ index: 'byRank' });
  return { count, decodeCount };
}

test('several processes that declare an index build it once [slow]', async (t) => {
  const dataDir = path.join(temporaryFolder(t), 'data');
  await using cluster = await Cluster.open({ ...sharedOptions, dataDir });
  await declare(cluster, -ITEM_COUNT);
  const workers = await Promise.all([1, 2, 3].map(() => SharedProcess.start(t, { dataDir })));
  const results = await Promise.all(workers.map((worker) => worker.call(declare, 0)));
  t.like(results, Array(3).fill({ count: ITEM_COUNT }));
  const decodeCount = results.reduce((sum, result) => sum + result.decodeCount, 0);
  t.true(decodeCount < 2 * ITEM_COUNT, `The processes decoded ${decodeCount} values.`);
});

test('another process finishes an index whose builder has exited [slow]', async (t) => {
  const dataDir = path.join(temporaryFolder(t), 'data');
  await using cluster = await Cluster.open({
    ...sharedOptions,
    dataDir,
    requestTimeoutMs: WAIT_MS_MAX,
  });
  await declare(cluster, -ITEM_COUNT);
  const builder = await SharedProcess.start(t, { dataDir });
  builder.call(declare, ITEM_COUNT / 2).catch(() => {});
  await builder.untilSuspended();
  const waiting = declare(cluster, 0);
  await builder.kill();
  t.like(await waiting, { count: ITEM_COUNT });
});

test('the lease on a backfill ends when its client disconnects', async (t) => {
  await using cluster = await Cluster.open({ nodes: 1, threads: 0, durability: 'memory' });
  const { items: own, settingsOf } = handleOf(cluster.map('m'), 'a');
  const leases = new BackfillLeases({ nowMs: 0, wallMs: 0 });
  const none = { id: 0, completedCount: 0 };
  const { items, port } = connectToItems({
    indexes: {
      ...own.indexes,
      leaseFill: async (map, lease) => leases.take(map, lease),
      releaseFill: async (map, id) => leases.release(map, id),
    },
  });
  await items.indexes.leaseFill!('m', none, settingsOf({}));
  t.is(leases.take('m', none).id, 0);
  port.close();
  t.truthy(await askUntil(() => leases.take('m', none).id));
});

test('the write buffers are flushed if the successor closes before it has taken over', async (t) => {
  const dataDir = path.join(temporaryFolder(t), 'data');
  const host = await SharedProcess.start(t, { dataDir });
  const successor = await Cluster.open({ ...sharedOptions, dataDir });
  await successor.map('m').set('k', 1);
  const { reportPrepared } = ProcessClient.prototype;
  t.teardown(() => Object.assign(ProcessClient.prototype, { reportPrepared }));
  let closed: Promise<void> | undefined;
  ProcessClient.prototype.reportPrepared = function () {
    reportPrepared.call(this);
    closed = setImmediate().then(() => successor.close());
  };
  await host.call((cluster) => cluster.close());
  await (closed ?? successor.close());
  for (const file of fs.readdirSync(dataDir))
    if (/-log[01]$/.test(file)) fs.rmSync(path.join(dataDir, file));
  await using next = await Cluster.open({ ...sharedOptions, dataDir });
  t.is(await next.map('m').get('k'), 1);
});

/** A cluster whose nodes run in the thread that opened it. */
import fs from 'node:fs';
import path from 'node:path';
import { queryObjects } from 'node:v8';
import test from 'ava';
import { Cluster, string } from '../../../lib/index.ts';
import { NodeThread } from '../../../workers/thread/node-thread.ts';
import { openThreads } from '../../helpers/cluster/cluster-threads.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

const options = { nodes: 3, threads: 0, requestTimeoutMs: 30_000 } as const;

test('with threads: 0, items survive node kills and reopening the cluster', async (t) => {
  const dataDir = temporaryFolder(t);
  {
    await using cluster = await Cluster.open({ ...options, dataDir });
    const teas = cluster.map<number>('teas');
    await teas.set('green', 2);
    for (const id of cluster.nodeIds) {
      await cluster.node(id).kill();
      await teas.update('green', (minutes = 0) => minutes + 1);
      await cluster.node(id).restart();
    }
    t.is(await teas.get('green'), 5);
  }
  await using again = await Cluster.open({ ...options, dataDir, threads: 1 });
  t.is(await again.map<number>('teas').get('green'), 5);
});

test('with threads: 0, a backup contains the written data', async (t) => {
  const folder = temporaryFolder(t);
  await using cluster = await Cluster.open({ ...options, dataDir: path.join(folder, 'data') });
  const teas = cluster.bucket('teas', { codec: string });
  await teas.set('green', 'sencha');
  const copy = path.join(folder, 'copy');
  await cluster.backup(copy);
  t.true(fs.existsSync(path.join(copy, 'cluster.json')));
  await using restored = await Cluster.open({ ...options, dataDir: copy });
  t.is((await restored.bucket('teas', { codec: string }).get('green')).value, 'sencha');
});

test('with threads: 0, terminated nodes restart with their data', async (t) => {
  const { cluster, host, events } = await openThreads(t, options);
  const { nodeIds } = cluster;
  const teas = cluster.map<number>('teas');
  await teas.set('green', 2);
  await host.terminateThread(0);
  await events.members('down', nodeIds);
  t.is(await teas.get('green'), 2);
});

test('with threads: 0, an in-memory node keeps its records after kill() and loses them after wipe()', async (t) => {
  for (const threads of [0, 1]) {
    await using cluster = await Cluster.open({ ...options, threads, durability: 'memory' });
    // With one replica, no other node can restore the record.
    const teas = cluster.bucket('teas', { codec: string, replication: { n: 1, r: 1, w: 1 } });
    await teas.set('green', 'sencha');
    for (const id of cluster.nodeIds) {
      await cluster.node(id).kill();
      await cluster.node(id).restart();
    }
    t.is((await teas.get('green')).value, threads === 0 ? 'sencha' : undefined);
    for (const id of cluster.nodeIds) {
      await cluster.node(id).wipe();
      await cluster.node(id).restart();
    }
    t.is((await teas.get('green')).value, undefined);
  }
});

test.serial('with threads: 0, closed clusters are garbage-collected [slow]', async (t) => {
  for (let count = 0; count < 10; count++) {
    await (await Cluster.open({ ...options, durability: 'memory' })).close();
  }
  t.true(queryObjects(NodeThread, { format: 'count' }) < 5);
});

test('with threads: 0, close() rejects if a store file was deleted', async (t) => {
  const dataDir = temporaryFolder(t);
  const cluster = await Cluster.open({ ...options, dataDir });
  // W=3 leaves no write in flight, which would detect the missing file before `close` does.
  await cluster.bucket('teas', { codec: string }).put('green', 'sencha', { w: 3 });
  fs.rmSync(path.join(dataDir, 'a.db'));
  await t.throwsAsync(cluster.close(), { code: 'RINGLET_STORE_FAILED', message: /deleted/ });
});

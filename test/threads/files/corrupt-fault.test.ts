/** `cluster.node(id).corrupt()` damages a real file, which the node salvages and repairs. */
import fs from 'node:fs';
import path from 'node:path';
import { Cluster } from '../../../lib/index.ts';
import { replTargetOf } from '../../../lib/local-cluster/repl/cluster-target.ts';
import { createRepl } from '../../../lib/local-cluster/repl/repl.ts';
import test from '../../helpers/runner/serial.ts';
import { SharedProcess } from '../../helpers/shared/shared-process.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';
import { damageOptions, ITEMS } from '../../helpers/store/store-damage.ts';

function untilLogged({ events }: Cluster, wanted: string): Promise<void> {
  return new Promise((resolve) => events.follow(({ type }) => type === wanted && resolve()));
}

test('a client process corrupts each node in turn, and the event log shows the repairs', async (t) => {
  const dataDir = path.join(quickFolder(t), 'data');
  const options = { ...damageOptions, dataDir, nodes: 3, threads: 1, shared: true };
  await SharedProcess.start(t, options);
  await using cluster = await Cluster.open({ ...options, host: false });
  await cluster.map('teas').setMany(Object.entries(ITEMS));
  const repl = createRepl(replTargetOf(cluster, { kind: 'map', name: 'teas' }));
  for (const id of cluster.nodeIds) {
    const [{ text }] = await Promise.all([
      repl.execute(`corrupt ${id}`),
      untilLogged(cluster, 'repaired'),
    ]);
    t.regex(text.join(), /was corrupted.*salvaged/s);
    t.true(fs.existsSync(path.join(dataDir, `${id}.db.corrupt-1`)));
  }
  t.regex((await repl.execute('events')).text.join(), /c was corrupted.*salvaged.*c is repaired/s);
  for (const [key, value] of Object.entries(ITEMS)) t.is(await cluster.map('teas').get(key), value);
  t.like(await cluster.verify(), { missingCount: 0, damagedCount: 0 });
});

test('a killed node stays down, and loses the records that no other node has', async (t) => {
  await using cluster = await Cluster.open({ ...damageOptions, nodes: 1 });
  await cluster.bucket('teas').put('green', Uint8Array.of(1));
  const node = cluster.node('a');
  await node.kill();
  await node.corrupt();
  t.false(node.isUp);
  await Promise.all([node.restart(), untilLogged(cluster, 'records-lost')]);
  await t.throwsAsync(cluster.bucket('teas').get('green'), { code: 'RINGLET_RECORD_CORRUPT' });
});

test('corrupt() rejects an argument, an empty node, memory and a closed cluster', async (t) => {
  await using cluster = await Cluster.open({ ...damageOptions, nodes: 1 });
  const node = cluster.node('a');
  await t.throwsAsync(Reflect.apply(node.corrupt, node, ['key']), { message: /random page/ });
  await t.throwsAsync(node.corrupt(), { code: 'RINGLET_FAULT_SPEC', message: /no records/ });
  t.true(node.isUp);
  await cluster.close();
  await t.throwsAsync(node.corrupt(), { code: 'RINGLET_CLOSED' });
  await using memory = await Cluster.open({ nodes: 1, threads: 0, durability: 'memory' });
  await t.throwsAsync(memory.node('a').corrupt(), { code: 'RINGLET_FAULT_SPEC' });
});

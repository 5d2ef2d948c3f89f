/** The slow-disk fault on a real cluster. */
import { Cluster, string } from '../../../lib/index.ts';
import { openThreads } from '../../helpers/cluster/cluster-threads.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import test from '../../helpers/runner/serial.ts';
import { unhurried } from '../../helpers/store/several-folders.ts';

const options = { nodes: 1, threads: 1, durability: 'full', ...unhurried } as const;

test('a slow disk delays writes, also after its node or thread restarts', async (t) => {
  const { cluster, host } = await openThreads(t, { ...options, restartNodes: false });
  const node = cluster.node('a');
  const assertSlow = async (key: string) => {
    const startMs = performance.now();
    await cluster.bucket('b', { codec: string }).put(key, 'value');
    t.true(performance.now() - startMs > 190, key);
  };
  await node.slowDisk(200);
  await assertSlow('running');
  await node.restart();
  await assertSlow('restarted');

  await node.slowDisk(0);
  host.terminateThread(0);
  await askUntil(
    async () => node.isUp,
    (isUp) => !isUp,
  );
  await node.slowDisk(200);
  await node.restart();
  await assertSlow('on a new thread');
  t.is(await node.diskDelayMs(), 200);
});

test('close() does not wait for a write that is delayed by slowDisk()', async (t) => {
  const { cluster } = await openThreads(t, options);
  const node = cluster.node('a');
  const map = cluster.map<number>('m');
  await map.set('key', 1);
  await node.slowDisk(10_000);
  const startMs = performance.now();
  const writes = Promise.allSettled([
    cluster.bucket('b', { codec: string }).put('key', 'value'),
    map.set('key', 2),
  ]);
  await node.stats();
  await cluster.close();
  await writes;
  t.true(performance.now() - startMs < 9900);
  await t.throwsAsync(node.slowDisk(0), { code: 'RINGLET_CLOSED' });
});

test('slowDisk() rejects invalid delays, and clusters without disks', async (t) => {
  await using cluster = await Cluster.open({ nodes: 1, threads: 0, durability: 'memory' });
  const node = cluster.node('a');
  for (const delayMs of [-1, 10_001, Number.NaN, '200', undefined]) {
    await t.throwsAsync(node.slowDisk(delayMs as number), { code: 'RINGLET_OPTION_INVALID' });
  }
  await t.throwsAsync(node.slowDisk(200), { code: 'RINGLET_FAULT_SPEC' });
  await node.slowDisk(0);
});

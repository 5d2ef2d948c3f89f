/** Tests reads while a full disk leaves a commit pending. The seeds once showed a torn state. */
import test from 'ava';
import { RingletError } from '../../../lib/index.ts';
import { drawPlan } from '../../../lib/simulator/model-host/plan/draw-plan.ts';
import { openSmallCluster } from '../../helpers/cluster/interruptions.ts';
import { replaceSequencer } from '../../helpers/cluster/replace-sequencer.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import { runBulkSeed } from '../../simulator/bulk/run-bulk-seed.ts';

const seeds = {
  'an index count and a later snapshot agree on an unapplied transaction': 205,
  'an index page and a later snapshot agree on a write in doubt': 307,
  'a page shows all of an unapplied transaction': 705,
};

for (const [title, seed] of Object.entries(seeds)) {
  test(`on a full disk, ${title} [slow]`, async (t) => {
    const { violation } = await runBulkSeed(drawPlan(seed), {}, ['I34']);
    t.is(violation, null);
  });
}

test('a count includes a transaction that a listing has shown, also once the disk has room', async (t) => {
  const cluster = openSmallCluster();
  const { client } = replaceSequencer(cluster).environment;
  const map = cluster.map<number>('m');
  await cluster.settle(map.set('a', 1));
  const { startPut } = client;
  let code: 'RINGLET_DISK_FULL' | 'RINGLET_OVERLOADED' = 'RINGLET_DISK_FULL';
  Object.assign(client, {
    startPut: (...put: Parameters<typeof startPut>) =>
      put[1].endsWith('stuck')
        ? put[5](new RingletError(code, 'The test rejects the write', { definite: true }))
        : startPut(...put),
  });
  const both = cluster.transaction(
    [
      [map, 'b'],
      [map, 'stuck'],
    ],
    () => [2, 3],
  );
  await cluster.settle(both);
  await cluster.run(1000);
  t.deepEqual(await cluster.settle(listOf(map.keys())), ['a', 'b', 'stuck']);
  code = 'RINGLET_OVERLOADED';
  await cluster.run(3000);
  t.is(await cluster.settle(map.count()), 3);
});

test('a count and a snapshot include a write in doubt that a get has shown', async (t) => {
  const cluster = openSmallCluster();
  const { client } = replaceSequencer(cluster).environment;
  const map = cluster.map<number>('m');
  await cluster.settle(map.set('a', 1));
  const { startPut } = client;
  const cause = new RingletError('RINGLET_DISK_FULL', 'The disk is full');
  Object.assign(client, { mayRecall: () => true, mayRecallRange: () => true });
  t.is(await cluster.settle(map.count()), 1);
  t.false(await cluster.settle(map.has('b')));
  Object.assign(client, {
    // The nodes store the write, but its acknowledgment is lost.
    startPut: (...[partition, key, write, settings, , onFailed]: Parameters<typeof startPut>) => {
      const fail = () => onFailed(new RingletError('RINGLET_TIMEOUT', 'No response', { cause }));
      startPut(partition, key, write, settings, fail, fail);
    },
  });
  t.like(await t.throwsAsync(cluster.settle(map.add('b', 2))), { definite: false });
  t.is(await cluster.settle(map.get('b')), 2);
  t.is(await cluster.settle(map.count()), 2);
  t.is(await cluster.settle(cluster.snapshot((view) => view.map(map).get('b'))), 2);
});

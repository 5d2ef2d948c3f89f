/**
 * A cluster on two disks survives the loss of either one by excluding it from quorums. Nodes a and
 * c are on disk x, and node b is on disk y.
 */
import test from 'ava';
import { JobQueue } from '../../lib/adapters/jobs.ts';
import type { ActorAddress } from '../../lib/core/base/address.ts';
import { a, aloneOf, b, c, openOnDisks } from '../helpers/cluster/on-disks.ts';
import type { FixtureOptions, VirtualFixture } from '../helpers/cluster/virtual-fixture.ts';
import { listOf } from '../helpers/runner/list-of.ts';

const strict = { strict: true };

/**
 * Opens a cluster that has written `old` to all nodes, and `new` while the `gone` nodes were down.
 */
async function openAfterWrites(
  gone: readonly ActorAddress[],
  options: Partial<FixtureOptions> = {},
): Promise<VirtualFixture> {
  const fixture = openOnDisks('xyx', options);
  const { cluster, world, bucket } = fixture;
  for (const value of ['old', 'new']) {
    await fixture.settle(cluster.map<string>('m').set('k', value));
    await fixture.settle(bucket.set('k', value));
    await fixture.settle(bucket.get('k'));
    if (value === 'new') break;
    await cluster.run(100);
    for (const node of gone) world.crash(node);
    await cluster.run(100);
  }
  return fixture;
}

test('maps, transactions, scans, jobs and strict buckets keep working after either disk fails', async (t) => {
  for (const gone of [[a, c], [b]]) {
    const fixture = await openAfterWrites(gone);
    const { cluster, bucket } = fixture;
    const map = cluster.map<string>('m');
    const keys = [
      [map, 'k'],
      [map, 'l'],
    ] as const;
    await fixture.settle(cluster.transaction(keys, ([value]) => [`${value}er`, 'other']));
    t.deepEqual((await fixture.settle(listOf(map.values()))).sort(), ['newer', 'other']);
    await fixture.settle(bucket.put('all', 'v', { ...strict, w: 3, pw: 3 }));
    t.is((await fixture.settle(bucket.get('all', { ...strict, r: 3, pr: 3 }))).value, 'v');
    t.is((await fixture.settle(listOf(bucket.keys()))).length, 2);
    const queue = new JobQueue<string>(cluster, 'jobs');
    const done: string[] = [];
    const end = new AbortController();
    const worked = queue.work((task) => void done.push(task), { signal: end.signal });
    await fixture.settle(queue.add('tea'));
    await cluster.run(1000);
    t.deepEqual(done, ['tea']);
    end.abort();
    await fixture.settle(worked);
  }
});

test('excluded nodes serve no stale data when they return, and catch up', async (t) => {
  const fixture = await openAfterWrites([a, c], { readsDirectly: true });
  const { cluster, world, bucket } = fixture;
  const map = cluster.map<string>('m');
  world.restart(a);
  world.restart(c);
  const reads = ['a', 'c', undefined].flatMap((coordinator) => [
    map.get('k', { coordinator }),
    bucket.get('k', { coordinator }).then(({ value }) => value),
    listOf(map.values()).then(([value]) => value),
  ]);
  t.deepEqual(await fixture.settle(Promise.all(reads)), Array(9).fill('new'));
  t.is(aloneOf(fixture), 'y');
  await cluster.run(6000);
  t.is(aloneOf(fixture), '');
  world.crash(b);
  t.is(await fixture.settle(map.get('k')), 'new');
});

test('a node catches up and maps keep working while the other node on its disk is still down', async (t) => {
  const fixture = await openAfterWrites([a, c]);
  const { cluster, world } = fixture;
  world.restart(a);
  await cluster.run(1000);
  t.deepEqual(fixture.valuesAt(a, 'k'), ['new']);
  t.is(await fixture.settle(cluster.map<string>('m').update('k', (old) => `${old}er`)), 'newer');
  t.is(aloneOf(fixture), 'y');
});

test('strict reads and scans fail while only the previously excluded disk responds', async (t) => {
  const fixture = await openAfterWrites([a, c]);
  const { cluster, world, bucket } = fixture;
  world.crash(b);
  world.restart(a);
  world.restart(c);
  await cluster.run(100);
  const map = cluster.map<string>('m');
  for (const read of [
    () => map.get('k'),
    () => listOf(map.values()),
    () => bucket.get('k', strict),
  ]) {
    t.true((await fixture.errorOf(read())).definite);
  }
  world.restart(b);
  t.is(await fixture.settle(map.get('k')), 'new');
});

test('maps are unavailable if the failed disk may hold sole replicas', async (t) => {
  const fixture = await openAfterWrites([b]);
  const { cluster, world } = fixture;
  world.crash(a);
  world.crash(c);
  world.restart(b);
  await cluster.run(5000);
  t.is((await fixture.errorOf(cluster.map('m').get('k'))).code, 'RINGLET_UNAVAILABLE');
});

test('an in-doubt write of a killed process never takes effect if only the excluded disk has it', async (t) => {
  const first = await openAfterWrites([], { threads: 3 });
  first.cluster.node('b').pause();
  void first.cluster
    .map<string>('m')
    .set('k', 'left', { coordinator: 'a' })
    .catch(() => {});
  await first.cluster.run(10);
  const cluster = first.cluster.fork();
  for (const id of ['a', 'c', 'b']) cluster.node(id).kill();
  cluster.node('b').restart();
  await cluster.run(100);
  const map = cluster.map<string>('m');
  t.is(await cluster.settle(map.get('k')), 'new');
  for (const id of ['a', 'c']) cluster.node(id).restart();
  await cluster.run(10_000);
  t.is(await cluster.settle(map.get('k')), 'new');
});

/** Tests the hints that a clean close saves, and the comparison of replicas that a close finishes after a crash. */
import test from 'ava';
import { InDoubtFixture } from '../helpers/cluster/in-doubt-fixture.ts';
import { replaceSequencer } from '../helpers/cluster/replace-sequencer.ts';
import { VirtualFixture } from '../helpers/cluster/virtual-fixture.ts';
import { listOf } from '../helpers/runner/list-of.ts';

const ITEM_COUNT = 200;
const items = Array.from({ length: ITEM_COUNT }, (_, at) => [`k${1000 + at}`, at] as const);

async function open() {
  const fixture = new VirtualFixture({ seed: 1, nodes: 3, partitions: 8 });
  const { cluster } = fixture;
  const first = replaceSequencer(cluster);
  await cluster.settle(cluster.map('m').setMany(items));
  await cluster.run(1000);
  return { fixture, cluster, first };
}

for (const stop of ['close', 'crash']) {
  test(`a watch reports the expiry of an item that was written before a ${stop}`, async (t) => {
    const { cluster, first } = await open();
    await cluster.settle(first.items.close()!);
    const second = replaceSequencer(cluster);
    await cluster.settle(cluster.map('m').set('brief', 1, { ttlMs: 60_000 }));
    if (stop === 'crash') second.crash();
    else await cluster.settle(second.items.close()!);
    // A process that does not use the map passes the knowledge on.
    const third = replaceSequencer(cluster);
    await cluster.settle(cluster.map('other').set('k', 1));
    await cluster.settle(third.items.close()!);
    replaceSequencer(cluster);
    const seen: unknown[] = [];
    void cluster
      .map('m')
      .watch()
      .next()
      .then(({ value }) => seen.push(value?.key));
    await cluster.run(120_000);
    t.deepEqual(seen, ['brief']);
  });

  test(`a watch of a map without expiring items ${stop === 'close' ? 'does not scan' : 'scans'} it after a ${stop}`, async (t) => {
    const { fixture, cluster, first } = await open();
    if (stop === 'crash') first.crash();
    else await cluster.settle(first.items.close()!);
    replaceSequencer(cluster);
    await cluster.settle(cluster.map('m').get('k'));
    await cluster.run(10_000);
    fixture.forget();
    void cluster.map('m').watch().next();
    await cluster.run(1000);
    t.is(fixture.sentOf('ClientScan').length > 0, stop === 'crash');
  });
}

test('a process that closes at once after a crash finishes the comparison of replicas', async (t) => {
  const { cluster, first } = await open();
  first.crash();
  const second = replaceSequencer(cluster);
  await cluster.settle(cluster.map('m').get('k'));
  t.false(second.items.isSettled);
  await cluster.settle(second.items.close()!);
  const third = replaceSequencer(cluster);
  await cluster.settle(cluster.map('m').get('k'));
  t.true(third.items.isSettled);
});

test('a close does not record a clean shutdown while a node that may have an in-doubt write is down', async (t) => {
  const { cluster, first } = await open();
  for (const id of 'bc') cluster.node(id).pause();
  for (const key of 'uvwxyz')
    cluster
      .map('m')
      .set(key, 1)
      .catch(() => {});
  await cluster.run(500);
  first.crash();
  for (const id of 'abc') cluster.node(id).crash();
  // The simulated client outlives the process, so its requests must expire first.
  await cluster.run(30_000);
  for (const id of 'bc') cluster.node(id).restart();
  const second = replaceSequencer(cluster);
  await cluster.settle(cluster.map('m').get('k'));
  await cluster.settle(second.items.close()!);
  const third = replaceSequencer(cluster);
  await cluster.settle(cluster.map('m').get('k'));
  await cluster.run(10_000);
  t.false(third.items.isSettled);
  t.is((await cluster.settle(listOf(cluster.map('m').keys()))).length, ITEM_COUNT);
});

test('watches report the expiry of an in-doubt write that appears after their scan', async (t) => {
  const fixture = new InDoubtFixture();
  const { cluster } = fixture;
  await fixture.crashDuring('c', (map) => [map.set('brief', 1, { ttlMs: 300_000 })]);
  const seen: unknown[] = [];
  void fixture.map
    .watch()
    .next()
    .then(({ value }) => seen.push(value?.key));
  await cluster.run(5000);
  await fixture.heal();
  t.is(await fixture.get('brief'), 1);
  await cluster.run(300_000);
  t.deepEqual(seen, ['brief']);
});

test('a watch scans a range again for expiry times after a possible data loss', async (t) => {
  const { fixture, cluster, first } = await open();
  first.crash();
  replaceSequencer(cluster);
  await cluster.settle(cluster.map('m').get('k'));
  await cluster.run(10_000);
  const scans = async (): Promise<boolean> => {
    fixture.forget();
    const watch = cluster.map('m').watch({ lt: 'k1010' });
    void watch.next();
    await cluster.run(1000);
    await watch.return();
    return fixture.sentOf('ClientScan').length > 0;
  };
  t.deepEqual([await scans(), await scans()], [true, false]);
  for (const id of 'ab') cluster.node(id).crash();
  for (const id of 'ab') cluster.node(id).restart();
  await cluster.run(5000);
  t.true(await scans());
});

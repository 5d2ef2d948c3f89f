/** A range read does not show a write of this process that has timed out on a single replica, and then omit it. */
import test from 'ava';
import type { ClusterMap } from '../../lib/index.ts';
import { InDoubtFixture } from '../helpers/cluster/in-doubt-fixture.ts';
import { listOf } from '../helpers/runner/list-of.ts';

type Call<Result> = (map: ClusterMap<number>) => Promise<Result>;

const ITEM_COUNT = 1100;
const briefly = { timeoutMs: 200 };

/** Returns a map whose last key is "y", after a write has reached only node c. */
async function open(itemCount: number, write: Call<unknown>) {
  const fixture = new InDoubtFixture({ requestTimeoutMs: 4000 });
  const { cluster } = fixture;
  const items = Array.from({ length: itemCount }, (_, at) => [`k${1000 + at}`, at] as const);
  await cluster.settle(fixture.map.setMany([...items, ['y', 1]]));
  await cluster.run(1000);
  fixture.dropReplication();
  const { client } = fixture;
  const { startPut } = client;
  client.startPut = (partition, key, next, settings, ...rest) =>
    startPut(partition, key, next, { ...settings, coordinatorId: 'c' }, ...rest);
  await cluster.settle(write(fixture.map).catch(() => {}));
  const at = (location: string) => cluster.map<number>('m', { location });
  return { fixture, cluster, at };
}

const writes: Record<string, Call<unknown>> = {
  update: (map) => map.update('z', () => 1, briefly),
  delete: (map) => map.delete('y', briefly),
  set: (map) => map.set('z', 1, briefly),
};
const reads: Record<string, [itemCount: number, read: Call<number>]> = {
  'long listing': [ITEM_COUNT, async (map) => (await listOf(map.keys())).length],
  'short listing': [5, async (map) => (await listOf(map.keys())).length],
  page: [5, async (map) => (await map.page({ limit: 100 })).items.length],
  count: [5, (map) => map.count()],
};

for (const [kind, write] of Object.entries(writes)) {
  for (const [name, [itemCount, read]] of Object.entries(reads)) {
    test(`a ${name} omits this write until a majority has it: ${kind}`, async (t) => {
      const { cluster, at } = await open(itemCount, write);
      t.is(await cluster.settle(read(at('c'))), itemCount + 1);
      cluster.node('c').pause();
      t.is(await cluster.settle(read(at('a'))), itemCount + 1);
    });
  }
}

test('a long listing with a limit reads on if it has omitted a pending write', async (t) => {
  const { cluster, at } = await open(ITEM_COUNT, (map) => map.update('x', () => 1, briefly));
  const keys = await cluster.settle(listOf(at('c').keys({ limit: ITEM_COUNT + 1 })));
  t.is(keys.at(-1), 'y');
});

test('a listing fails if neither state of an item is known to be on a majority', async (t) => {
  const { cluster, at } = await open(5, writes.set!);
  cluster.node('b').crash();
  const error = await t.throwsAsync(cluster.settle(listOf(at('c').keys())));
  t.like(error, { code: 'RINGLET_TIMEOUT', definite: true });
});

test('a listing shows a write that a majority has, although its acknowledgment is late', async (t) => {
  const fixture = new InDoubtFixture();
  await fixture.get('warm-up');
  fixture.process.delays.answer = () => 60_000;
  fixture.map.set('z', 1).catch(() => {});
  await fixture.cluster.run(100);
  t.deepEqual(await fixture.keys(), ['z']);
});

test('a snapshot does not show the old value of a write that it has adopted, and later the new one', async (t) => {
  const { fixture, cluster, at } = await open(5, (map) => map.set('y', 2, briefly));
  await cluster.settle(listOf(at('c').keys()));
  const values = await cluster.settle(
    cluster.snapshot(async (view) => {
      const list = () => listOf(view.map(fixture.map).values({ gte: 'y' })).catch(() => null);
      const first = await list();
      void cluster.network.heal();
      await fixture.map.get('y');
      return [first, await list()];
    }),
  );
  t.true(new Set(values.filter((one) => one !== null).flat()).size <= 1, `${values}`);
});

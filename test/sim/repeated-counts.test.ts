/** Tests that counts from the nodes' summaries are exact, and how many keys they read. */
import test from 'ava';
import { VirtualFixture } from '../helpers/cluster/virtual-fixture.ts';

const NEVER_MS = 1_000_000;
const group = 'g';
const keyOf = (index: number) => [group, `k${10_000 + index}`] as const;

/** Opens a map whose items are in one partition, and counts them once. */
async function open(itemCount: number, downNode?: string) {
  const background = { collectMs: NEVER_MS, antiEntropyMs: NEVER_MS };
  const { cluster, world, nodes } = new VirtualFixture({
    seed: 1,
    nodes: 3,
    partitions: 8,
    background,
  });
  const map = cluster.map<number>('m');
  await cluster.run(5000);
  await cluster.settle(
    map.setMany(Array.from({ length: itemCount }, (_, index) => [keyOf(index), index] as const)),
  );
  await cluster.run(1000);
  if (downNode !== undefined) cluster.node(downNode).crash();
  await cluster.settle(map.count({ group }));

  let readCount = 0;
  for (const node of downNode === undefined ? nodes : nodes.slice(0, 1)) {
    const store = world.store(node);
    const scanOutlines = store.scanOutlines.bind(store);
    store.scanOutlines = (scan) => {
      const entries = scanOutlines(scan);
      readCount += entries.length;
      return entries;
    };
  }
  /** Returns the number of items, and how many keys were read. With a node down, only node a is observed. */
  const count = async () => {
    readCount = 0;
    return { items: await cluster.settle(map.count({ group })), readCount };
  };
  return { cluster, map, count };
}

test('a repeated count reads no keys until an item expires', async (t) => {
  const { cluster, map, count } = await open(50);
  await cluster.settle(map.set(keyOf(50), 0));
  await cluster.settle(map.set(keyOf(51), 0));
  await cluster.settle(map.set(keyOf(1), 0, { ttlMs: 5000 }));
  await cluster.settle(map.delete(keyOf(2)));
  await cluster.run(1000);
  for (let round = 0; round < 5; round++) t.deepEqual(await count(), { items: 51, readCount: 0 });
  await cluster.run(5000);
  t.like(await count(), { items: 50 });
});

test('a count merges only the keys near those that a replica has missed [slow]', async (t) => {
  const { cluster, map, count } = await open(2500, 'c');
  await cluster.settle(map.delete(keyOf(2490)));
  cluster.node('b').crash();
  cluster.node('c').restart();
  // Node c has no summaries in the first count, and those of the whole range in the second.
  for (let round = 0; round < 2; round++) {
    const { items, readCount } = await count();
    t.is(items, 2499);
    t.true(readCount > 0 && readCount <= 1024, `Node a read ${readCount} keys.`);
  }
});

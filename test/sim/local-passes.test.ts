/** Tests that a node's local work reads all its partitions together. */
import test from 'ava';
import { indexPrefix, mapPrefix, nodeAddress } from '../../lib/core/base/address.ts';
import { VirtualFixture } from '../helpers/cluster/virtual-fixture.ts';

const NODE = nodeAddress(0);
const keysOf = (length: number) => Array.from({ length }, (_, index) => `k${index}`);

async function open(nodes = 1, itemCount = 600) {
  const { cluster, world } = new VirtualFixture({ seed: 1, nodes, partitions: 32 });
  const map = cluster.map<{ rank: number }>('m', { indexes: { rank: 'rank' } });
  await cluster.settle(map.setMany(keysOf(itemCount).map((key, rank) => [key, { rank }] as const)));
  await cluster.run(5000);

  /** Returns a function that reports how many scans have since passed the last item or entry. */
  const watchScans = (isEntry = false) => {
    const store = world.store(NODE);
    const prefix = isEntry ? indexPrefix('m', 0).slice(0, -2) : mapPrefix('m');
    const key = [...store.all()]
      .map((entry) => entry.key)
      .sort()
      .findLast((one) => one.startsWith(prefix))!;
    const scanOutlines = store.scanOutlines.bind(store);
    let count = 0;
    store.scanOutlines = (scan) => {
      const entries = scanOutlines(scan);
      if (scan.from <= key && key < (entries[scan.countMax - 1]?.key ?? scan.to)) count++;
      return entries;
    };
    return () => count;
  };
  return { cluster, world, map, watchScans };
}

test('after a crash, each background pass reads the store once', async (t) => {
  const { cluster, world, watchScans } = await open();
  world.crash(NODE);
  world.restart(NODE);
  const passCount = watchScans();
  await cluster.run(20_000);
  t.like(world.node(NODE).counters, { scrubBuiltCount: 32, scrubPassCount: 1 });
  // The node builds its trees, scrubs the records, verifies the trees and searches for tombstones.
  t.is(passCount(), 4);
});

test('one pass rebuilds the invalid Merkle trees of all partitions', async (t) => {
  const { cluster, world, watchScans } = await open();
  const { trees } = world.node(NODE);
  for (const { partition, key } of world.store(NODE).all()) trees.markCorrupt(partition, key);
  t.is(trees.completeCount, 0);
  const passCount = watchScans();
  await cluster.run(20_000);
  t.deepEqual([trees.completeCount, passCount()], [32, 1]);
});

test('one search finds the tombstones of all partitions', async (t) => {
  const { cluster, world, map, watchScans } = await open();
  await cluster.settle(Promise.all(keysOf(200).map((key) => map.delete(key))));
  const passCount = watchScans();
  await cluster.run(600_000);
  t.is(world.node(NODE).counters.collectedCount, 400);
  // The deletes may straddle a tick of the collector.
  t.true(passCount() <= 2);
});

test('a first count reads a store once for all groups, and a repeated count does not read it', async (t) => {
  const { cluster, map, watchScans } = await open(5, 3000);
  for (const options of [{}, { index: 'rank' }]) {
    const passCount = watchScans('index' in options);
    t.is(await cluster.settle(map.count(options)), 3000);
    t.is(await cluster.settle(map.count(options)), 3000);
    t.is(passCount(), 1);
  }
});

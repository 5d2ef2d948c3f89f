/** Tests that a node's local work reads all its partitions together. */
import test from 'ava';
import { isIndexKey, nodeAddress } from '../../lib/core/base/address.ts';
import { VirtualFixture } from '../helpers/cluster/virtual-fixture.ts';

const NODE = nodeAddress(0);
const ITEM_COUNT = 600;
const keys = Array.from({ length: ITEM_COUNT }, (_, index) => `k${index}`);

async function open() {
  const { cluster, world } = new VirtualFixture({ seed: 1, nodes: 1, partitions: 32 });
  const map = cluster.map<{ rank: number }>('m', { indexes: { rank: 'rank' } });
  await cluster.settle(map.setMany(keys.map((key, rank) => [key, { rank }] as const)));
  await cluster.run(5000);

  /** Returns a function that reports how many scans have since passed a key, in any partition. */
  const watchScans = () => {
    const store = world.store(NODE);
    const { key } = [...store.all()].find(
      (entry) => !isIndexKey(entry.key) && entry.key.includes('k300'),
    )!;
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

test('one search finds the tombstones of all partitions', async (t) => {
  const { cluster, world, map, watchScans } = await open();
  await cluster.settle(Promise.all(keys.slice(0, 200).map((key) => map.delete(key))));
  const passCount = watchScans();
  await cluster.run(600_000);
  t.is(world.node(NODE).counters.collectedCount, 400);
  // The deletes may straddle a tick of the collector.
  t.true(passCount() <= 2);
});

test('a first count reads the store once, and a repeated count does not read it', async (t) => {
  const { cluster, map, watchScans } = await open();
  const passCount = watchScans();
  t.is(await cluster.settle(map.count()), ITEM_COUNT);
  await cluster.settle(map.set('new', { rank: 0 }));
  t.is(await cluster.settle(map.count()), ITEM_COUNT + 1);
  t.is(passCount(), 1);
});

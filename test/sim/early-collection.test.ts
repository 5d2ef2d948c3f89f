/** Tests that an index stays complete when only some nodes have clocks that are ahead. */
import test from 'ava';
import { SimulatedCluster } from '../../lib/simulator/model-host/simulated-cluster.ts';
import { replaceSequencer } from '../helpers/cluster/replace-sequencer.ts';

const HOUR_MS = 3_600_000;
const ITEM_COUNT = 60;

/** Opens five nodes, of which four are ahead, and runs until those have collected their values. */
async function openSkewed(seed: number) {
  const background = { collectMs: 500 };
  const cluster = SimulatedCluster.open({ seed, nodes: 5, partitions: 16, background });
  const { items } = replaceSequencer(cluster);
  const map = () => cluster.map('m', { ttlMs: HOUR_MS, indexes: { rank: 'rank' } });
  const count = (query = {}) => cluster.settle(map().count(query));
  const skew = (skewMs: number) => {
    for (const id of 'abcd') cluster.node(id).skewClock(skewMs);
  };
  for (let rank = 0; rank < ITEM_COUNT; rank++)
    await cluster.settle(map().set(`k${rank}`, { rank }));
  await count({ index: 'rank' });
  skew(2 * HOUR_MS);
  await cluster.run(20_000);
  return { cluster, items, count, skew };
}

test('an index keeps the surviving items through repeated garbage collection', async (t) => {
  const { cluster, count, skew } = await openSkewed(1);
  await count({ index: 'rank' });
  await cluster.run(130_000);
  skew(0);
  const survivorCount = await count();
  t.true(survivorCount > 0 && survivorCount < ITEM_COUNT);
  t.is(await count({ index: 'rank' }), survivorCount);
});

test('an index keeps the surviving items if the process restarts before the next query', async (t) => {
  const { cluster, items, count, skew } = await openSkewed(1);
  skew(0);
  await cluster.settle(Promise.resolve(items.close()));
  // The nodes of a new process do not know what was collected before.
  const { client } = replaceSequencer(cluster).environment;
  Object.defineProperty(client, 'collectedExpiryMs', { value: 0 });
  t.is(await count({ index: 'rank' }), await count());
});

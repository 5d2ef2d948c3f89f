/** Tests that one call on many keys does not overload an idle cluster whose request limits are low. */
import test from 'ava';
import { string } from '../../lib/index.ts';
import { openSmallCluster } from '../helpers/cluster/interruptions.ts';
import { listOf } from '../helpers/runner/list-of.ts';

const keys = Array.from({ length: 40 }, (_, index) => `k${index}`);
const values = keys.map((_, rank) => ({ rank }));

for (const limits of [
  { coordinatorCountMax: 4, clientHeldCountMax: 0 },
  { clientSentCountMax: 8, clientHeldCountMax: 2 },
]) {
  // A link fault makes every request bypass the caches and use a coordinator.
  const open = () => openSmallCluster({ limits, links: { latencyMs: 1, duplication: 0.01 } });

  test(`a map writes and reads many items with ${JSON.stringify(limits)}`, async (t) => {
    const cluster = open();
    const map = cluster.map<{ rank: number }>('m', { indexes: { byRank: 'rank' } });
    await cluster.settle(map.setMany(keys.map((key, rank) => [key, { rank }])));
    t.deepEqual(await cluster.settle(map.getMany(keys)), values);
    t.deepEqual(await cluster.settle(listOf(map.values({ index: 'byRank' }))), values);
    t.like(await cluster.settle(map.updateMany(() => ({ rank: -1 }))), { updated: keys.length });
    t.is(await cluster.settle(map.clear()), keys.length);
  });

  test(`a bucket writes and reads many keys with ${JSON.stringify(limits)}`, async (t) => {
    const cluster = open();
    const bucket = cluster.bucket('b', { codec: string });
    await cluster.settle(bucket.batch(keys.map((key) => ({ type: 'put', key, value: key }))));
    const entries = await cluster.settle(bucket.getMany(keys));
    t.deepEqual(
      entries.map(({ value }) => value),
      keys,
    );
  });
}

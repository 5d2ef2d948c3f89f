/**
 * Tests listings whose consumer pauses in the middle of a page. The layers of a scan pass on whole
 * pages, but expiry, cancellation and the limit must still apply to each item when it is yielded.
 */
import test from 'ava';
import { SimulatedCluster } from '../../lib/simulator/model-host/simulated-cluster.ts';
import { listOf } from '../helpers/runner/list-of.ts';

async function openGroup() {
  const cluster = SimulatedCluster.open({ partitions: 8 });
  const map = cluster.map<string>('m');
  for (const key of ['a', 'b', 'c', 'd']) {
    await cluster.settle(map.set(['group', key], key, key === 'b' ? { ttlMs: 5000 } : {}));
  }
  return { cluster, map };
}

test('an item that expires after its page was fetched is skipped by a listing without a small limit', async (t) => {
  const { cluster, map } = await openGroup();
  const streamed = map.values({ group: 'group' });
  const limited = map.values({ group: 'group', limit: 2 });
  const next = async (values: typeof streamed) => (await cluster.settle(values.next())).value;
  t.deepEqual([await next(streamed), await next(limited)], ['a', 'a']);
  await cluster.run(6000);
  t.is(await next(streamed), 'c');
  // A listing with a small limit shows the moment of its first step.
  t.deepEqual([await next(limited), await next(limited)], ['b', undefined]);
});

for (const state of ['healthy', 'with slow links'] as const) {
  test(`a scan returns the items whose TTL is extended after their page was fetched, ${state}`, async (t) => {
    const cluster = SimulatedCluster.open({ partitions: 8 });
    const map = cluster.map<number>('m');
    const items = Array.from({ length: 1400 }, (_, id) => [`k${1000 + id}`, id] as const);
    await cluster.settle(map.setMany(items, { ttlMs: 5000 }));
    // Scans through coordinators keep fetched records for later rounds.
    if (state === 'with slow links') await cluster.network.setDefault({ latencyMs: 1 });
    // One listing stops within its snapshot, and the other in the streamed items that follow it.
    const listings = [1, 1002].map((count) => ({ count, entries: map.entries() }));
    for (const { count, entries } of listings)
      for (const item of items.slice(0, count))
        t.deepEqual((await cluster.settle(entries.next())).value, item);
    await cluster.settle(map.setMany(items, { ttlMs: 600_000 }));
    await cluster.run(6000);
    for (const { count, entries } of listings)
      t.deepEqual(await cluster.settle(listOf(entries)), items.slice(count));
  });
}

test('an abort ends a listing in the middle of a page', async (t) => {
  const { cluster, map } = await openGroup();
  const aborter = new AbortController();
  const values = map.values({ group: 'group', signal: aborter.signal });
  t.is((await cluster.settle(values.next())).value, 'a');
  aborter.abort();
  await t.throwsAsync(cluster.settle(values.next()), { code: 'RINGLET_ABORTED' });
});

test('a scan of a bucket returns the keys whose TTL is extended after their page was fetched', async (t) => {
  const cluster = SimulatedCluster.open({ partitions: 8 });
  const bucket = cluster.bucket('b');
  const keys = Array.from({ length: 600 }, (_, id) => `k${1000 + id}`);
  const setAll = (ttlMs: number) =>
    cluster.settle(Promise.all(keys.map((key) => bucket.set(key, new Uint8Array(1), { ttlMs }))));
  await setAll(5000);
  // Scans through coordinators keep fetched records for later rounds.
  await cluster.network.setDefault({ latencyMs: 1 });
  const listing = bucket.keys();
  t.is((await cluster.settle(listing.next())).value, keys[0]);
  await setAll(600_000);
  await cluster.run(6000);
  t.deepEqual(await cluster.settle(listOf(listing)), keys.slice(1));
});

/** Tests that a slow or failing call does not make the later calls of its client fail. */

import test from 'ava';
import { SimulatedCluster } from '../../../lib/simulator.ts';
import { keyAt, openTuned, upTo } from '../../helpers/isolation/tuned-cluster.ts';

const TIMEOUT_MS = 1000;

function open(options = {}) {
  const cluster = SimulatedCluster.open({ nodes: 1, requestTimeoutMs: TIMEOUT_MS, ...options });
  const map = cluster.map<number>('numbers');
  return {
    cluster,
    map,
    run: (work: () => Promise<void>) => cluster.settle(work(), 600_000),
    /** Makes calls at an interval, and returns the duration of each. It rejects if one of them fails. */
    async steady(count: number, intervalMs: number, call: (at: number) => Promise<unknown>) {
      const calls = upTo(count).map(async (at) => {
        await cluster.sleep(at * intervalMs);
        const startMs = cluster.nowMs;
        await call(at);
        return cluster.nowMs - startMs;
      });
      return await Promise.all(calls);
    },
    /** Makes some partitions unavailable, and returns a key that is available and those that are not. */
    async beginOutage() {
      const keys = upTo(100).map(keyAt);
      await map.setMany(keys.map((key) => [key, 0]));
      for (const node of cluster.preferenceList(map, keys[0]!).slice(0, 2))
        cluster.node(node).pause();
      await cluster.sleep(5000);
      const outcomes = await Promise.allSettled(keys.map((key) => map.get(key)));
      const dead = keys.filter((_, at) => outcomes[at]!.status === 'rejected');
      return { live: keys.find((key) => !dead.includes(key))!, dead };
    },
  };
}

const entriesUpTo = (count: number) => upTo(count).map((at): [string, number] => [keyAt(at), at]);

test('a get waits only for the batch of a setMany that stores its key', async (t) => {
  const { cluster, map, run } = open();
  await run(async () => {
    let batchCount = 0;
    const onProgress = () => cluster.sleep(100).then(() => void batchCount++);
    const importing = map.setMany(entriesUpTo(3000), { onProgress });
    const read = (at: number) => map.get(keyAt(at)).then((value) => [value, batchCount]);
    t.deepEqual(await Promise.all([read(5), read(2999)]), [
      [5, 0],
      [2999, 2],
    ]);
    await importing;
  });
});

test('calls that wait for a slow setMany are not overload', async (t) => {
  const { cluster, map, run, steady } = open({ requestTimeoutMs: 5000 });
  await run(async () => {
    const onProgress = () => cluster.sleep(4500);
    const importing = map.setMany(entriesUpTo(6000), { onProgress });
    const durations = await steady(4000, 5, () => map.get(keyAt(5999)));
    t.true(durations[0]! > 20_000);
    await importing;
  });
});

for (const cause of ['its timeout', 'an abort'])
  test(`a get for which onProgress waits continues after ${cause}`, async (t) => {
    const { cluster, map, run } = open();
    await run(async () => {
      const stop = new AbortController();
      const onProgress = async () => void (await reading);
      const importing = map.setMany(entriesUpTo(1100), { onProgress, signal: stop.signal });
      const reading = map.get(keyAt(1099));
      const outcome = Promise.allSettled([importing]);
      await cluster.sleep(TIMEOUT_MS / 2);
      const startMs = cluster.nowMs;
      if (cause === 'an abort') stop.abort();
      t.is(await reading, undefined);
      t.is(cluster.nowMs - startMs < TIMEOUT_MS / 4, cause === 'an abort');
      t.is((await outcome)[0].status, cause === 'an abort' ? 'rejected' : 'fulfilled');
    });
  });

test('a getMany of an unavailable item does not lock its other items', async (t) => {
  const { map, run, beginOutage } = open({ nodes: 8 });
  await run(async () => {
    const { live, dead } = await beginOutage();
    const settled: string[] = [];
    await Promise.all([
      map.set(live, 1),
      map.getMany([live, dead[0]!]).catch(() => settled.push('getMany')),
      map.set(live, 2).then(() => settled.push('set')),
    ]);
    t.deepEqual(settled, ['set', 'getMany']);
  });
});

test('snapshots hold up no later write during an outage', async (t) => {
  const { cluster, map, run, steady, beginOutage } = open({ nodes: 8 });
  await run(async () => {
    const { live, dead } = await beginOutage();
    const durations = await steady(dead.length, 2 * TIMEOUT_MS, (at) => {
      map.set(dead[at]!, 1).catch(() => {});
      return Promise.all([cluster.snapshot(async () => {}), map.set(live, at)]);
    });
    t.true(durations.length > 2);
    t.true(Math.max(...durations) < TIMEOUT_MS / 10, `${durations}`);
  });
});

for (const keyCount of [20, 300])
  test(`alternating writes and reads of ${keyCount} items keep their order, and share commits`, async (t) => {
    const options = { nodes: 3, zones: 3, zoneLatencyMs: 50, requestTimeoutMs: 5000 };
    const { cluster, map, run } = open(options);
    await run(async () => {
      await map.set('first', 0);
      const keys = upTo(keyCount).map(keyAt);
      const startMs = cluster.nowMs;
      const read = await Promise.all(
        upTo(20).map((at) => Promise.all([map.set(keys[at]!, at), map.getMany(keys)])),
      );
      t.deepEqual(
        read.map(([, values]) => values),
        upTo(20).map((last) => keys.map((_, at) => (at <= last ? at : undefined))),
      );
      t.true(cluster.nowMs - startMs < 15 * 100, `${cluster.nowMs - startMs} ms`);
    });
  });

for (const caller of ['get', 'getMany'])
  test(`a write waits for the slow read of its item by an earlier ${caller}()`, async (t) => {
    const { cluster, numbers, run } = openTuned();
    const { client } = Reflect.get(cluster, 'mapEnvironment');
    const { startGet } = client;
    await run(async () => {
      await numbers.set('first', 0);
      // Only the first read is slow.
      client.startGet = (...request: unknown[]) => {
        client.startGet = startGet;
        void cluster.sleep(500).then(() => client.startGet(...request));
      };
      const [, found] = await Promise.all([
        numbers.set('a', 1),
        caller === 'get' ? numbers.get('b') : numbers.getMany(['a', 'b']).then(([, b]) => b),
        numbers.set('b', 2),
      ]);
      t.is(found, undefined);
    });
  });

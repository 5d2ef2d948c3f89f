/**
 * Tests that every kind of listing either fails or agrees with gets of the same keys, after a data
 * loss and after clock steps. The swarm checks the pages of scans under random faults. These tests
 * cover what is built on those pages.
 */
import test, { type ExecutionContext } from 'ava';
import { exportLines } from '../../lib/cluster/export.ts';
import { Prng } from '../../lib/core/base/prng.ts';
import { isTransient } from '../../lib/core/base/transient.ts';
import { SimulatedCluster } from '../../lib/simulator/model-host/simulated-cluster.ts';
import { replaceSequencer } from '../helpers/cluster/replace-sequencer.ts';
import { listOf } from '../helpers/runner/list-of.ts';
import { seed as sweepSeed } from '../helpers/runner/seed.ts';

const HOUR_MS = 3_600_000;
const NO_GC_MS = 1_000_000;
const group = 'g';
const keys = Array.from({ length: 40 }, (_, index) => [group, `k${10 + index}`] as const);
const indexes = { kind: 'kind' };

interface Value {
  readonly kind: 'item';
  readonly text: string;
}

function itemOf(text: string): Value {
  // Some values are large enough to be stored apart from their keys.
  return { kind: 'item', text: /[02468w]$/.test(text) ? text.padEnd(300, '.') : text };
}

/** Returns `null` if the call fails because too few nodes respond. */
function unlessUnavailable<T>(call: Promise<T>): Promise<T | null> {
  return call.catch((error) => (isTransient(error) ? null : Promise.reject(error)));
}

/** Opens three nodes with a map whose items have a TTL of one hour. */
async function open({
  seed = 1,
  collectMs = NO_GC_MS,
  isIndexed = true,
  readsDirectly = true,
} = {}) {
  const background = { collectMs };
  const cluster = SimulatedCluster.open({
    seed,
    nodes: 3,
    partitions: 8,
    background,
    readsDirectly,
  });
  const clock = { skewMs: 0 };
  const { environment, items } = replaceSequencer(cluster, {}, clock);
  const map = cluster.map<Value>('m', { ttlMs: HOUR_MS, ...(isIndexed && { indexes }) });
  const nodes = [cluster.node('a'), cluster.node('b'), cluster.node('c')] as const;
  for (const key of keys) await cluster.settle(map.update(key, () => itemOf(key[1])));
  await cluster.run(1000);
  const skewNodes = (skewMs: number) => {
    for (const node of nodes) node.skewClock(skewMs);
  };
  const skewAll = (skewMs: number) => {
    clock.skewMs = skewMs;
    skewNodes(skewMs);
  };
  const exported = (r?: number) => {
    const all = { ...environment, items, countHints: async () => new Map() };
    return listOf(exportLines(all, { maps: ['m'], r }));
  };
  const get = async () =>
    (await cluster.settle(map.getMany(keys))).filter((value) => value !== undefined);

  /** Compares each kind of listing with `values`, and returns the names of those that failed. */
  async function compare(t: ExecutionContext, values: readonly Value[]): Promise<string[]> {
    const { length } = values;
    const listings: Record<string, readonly [() => Promise<unknown>, unknown]> = {
      values: [() => listOf(map.values()), values],
      reverse: [() => listOf(map.values({ group, reverse: true })), values.toReversed()],
      keys: [async () => (await listOf(map.keys({ group }))).length, length],
      page: [async () => (await map.page({ group })).items.length, length],
      count: [() => map.count({ group }), length],
      'count of all partitions': [() => map.count(), length],
      limit: [() => listOf(map.values({ limit: 3 })), values.slice(0, 3)],
      query: [() => listOf(cluster.map('m', { indexes }).values({ index: 'kind' })), values],
      export: [async () => (await exported()).length, length],
      'export of a majority': [async () => (await exported(2)).length, length],
    };
    const failed: string[] = [];
    for (const [name, [list, expected]] of Object.entries(listings)) {
      const found = await cluster.settle(unlessUnavailable(list()));
      if (found === null) failed.push(name);
      else t.deepEqual(found, expected, name);
    }
    return failed;
  }

  /** Runs writes that only node b keeps: c misses them, and a is wiped. Node b is then paused. */
  async function leaveOnOneNode(write: () => Promise<unknown>): Promise<void> {
    const [a, b, c] = nodes;
    c.crash();
    await cluster.settle(write());
    b.pause();
    a.crash();
    a.wipe();
    a.restart();
    c.restart();
    await cluster.run(5000);
  }

  const heal = async () => {
    cluster.heal();
    await cluster.run(5000);
  };
  return { cluster, map, nodes, skewNodes, skewAll, get, compare, leaveOnOneNode, heal };
}

test('listings and clear() fail while the only current replica is unreachable', async (t) => {
  const { cluster, map, get, compare, leaveOnOneNode, heal } = await open();
  await leaveOnOneNode(() => Promise.all([map.delete(keys[0]!), map.set(keys[1]!, itemOf('new'))]));
  const values = [itemOf('new'), ...keys.slice(2).map(([, name]) => itemOf(name))];
  t.true((await compare(t, values)).includes('count'));
  t.is(await cluster.settle(unlessUnavailable(map.clear({ group }))), null);
  await t.notThrowsAsync(cluster.settle(listOf(map.keys({ group, copy: 'oldest' }))));
  await heal();
  t.deepEqual(await get(), values);
  t.deepEqual(await compare(t, values), []);
});

test('an index that is declared after a data loss contains every item', async (t) => {
  const { cluster, map, get, compare, leaveOnOneNode, heal } = await open({ isIndexed: false });
  await cluster.settle(map.clear());
  await cluster.run(1000);
  await leaveOnOneNode(() => map.set(keys[0]!, itemOf('new')));
  const query = cluster.map('m', { indexes }).count({ index: 'kind' });
  t.is(await cluster.settle(unlessUnavailable(query)), null);
  await heal();
  t.deepEqual(await compare(t, await get()), []);
});

for (const skew of ['skewNodes', 'skewAll'] as const) {
  test(`${skew}: listings agree with gets during and after clock steps`, async (t) => {
    const opened = await open();
    const { cluster, map, get, compare } = opened;
    for (const hours of [2, 0, -2, 0]) {
      opened[skew](hours * HOUR_MS);
      t.deepEqual(await compare(t, await get()), []);
    }
    await cluster.settle(map.clear({ group }));
    t.deepEqual(await get(), []);
  });

  test(`${skew}: updates do not see cached items that were garbage-collected early`, async (t) => {
    const opened = await open({ collectMs: 100, readsDirectly: skew === 'skewAll' });
    opened[skew](2 * HOUR_MS);
    await opened.cluster.run(20_000);
    opened[skew](0);
    t.deepEqual(await opened.compare(t, []), []);
    await opened.cluster.settle(opened.map.update(keys[0]!, (value) => value ?? itemOf('new')));
    t.deepEqual(await opened.get(), [itemOf('new')]);
  });
}

test('a bucket lists its values while the clocks of the nodes are past their expiry', async (t) => {
  const { cluster, skewNodes } = await open();
  const bucket = cluster.bucket('b', { ttlMs: HOUR_MS });
  const names = Array.from({ length: 400 }, (_, index) => `k${100 + index}`);
  await cluster.settle(Promise.all(names.map((name) => bucket.put(name, new Uint8Array(1)))));
  for (const hours of [2, 0]) {
    skewNodes(hours * HOUR_MS);
    t.deepEqual(await cluster.settle(listOf(bucket.keys())), names);
  }
});

test('an index that is built while the clock is ahead contains every item afterward', async (t) => {
  const { cluster, skewAll, get, compare } = await open({ isIndexed: false });
  skewAll(2 * HOUR_MS);
  t.is(await cluster.settle(cluster.map('m', { indexes }).count({ index: 'kind' })), 0);
  skewAll(0);
  t.deepEqual(await compare(t, await get()), []);
});

test('an index regains the entries that were garbage-collected before their items', async (t) => {
  for (const seed of [1, 2, 3]) {
    const { cluster, skewAll, get, compare } = await open({ seed, collectMs: 100 });
    await compare(t, await get());
    skewAll(2 * HOUR_MS);
    await cluster.run(50 * seed);
    skewAll(0);
    await cluster.run(1000);
    t.deepEqual(await compare(t, await get()), []);
  }
});

test('a query while the clock is ahead keeps the entry of an item with a shortened TTL', async (t) => {
  const { cluster, map, skewAll, get, compare } = await open();
  await cluster.settle(map.set(keys[0]!, itemOf('short'), { ttlMs: HOUR_MS / 4 }));
  for (const skewMs of [HOUR_MS / 2, 0]) {
    skewAll(skewMs);
    t.deepEqual(await compare(t, await get()), []);
  }
});

test('a large item that was deleted before the clock went back is not listed', async (t) => {
  const { cluster, map, nodes, skewAll, get, compare } = await open();
  const [, b, c] = nodes;
  await cluster.settle(map.set(keys[0]!, itemOf('x'.repeat(100_000))));
  await cluster.run(1000);
  c.crash();
  await cluster.settle(map.delete(keys[0]!));
  const values = await get();
  skewAll(-HOUR_MS);
  b.crash();
  c.restart();
  t.deepEqual(await cluster.settle(listOf(map.values({ group, limit: 2 }))), values.slice(0, 2));
  await compare(t, values);
});

for (const [index, seed] of [1, 2, sweepSeed].entries()) {
  test(`run ${index}, seed ${seed}: listings agree with gets under random faults [slow]`, async (t) => {
    const { cluster, map, nodes, skewNodes, skewAll, get, compare, heal } = await open({ seed });
    const random = new Prng(seed);
    for (let round = 0; round < 5; round++) {
      const [stale, wiped, current] = random.shuffle(nodes);
      stale!.crash();
      for (const key of random.shuffle(keys).slice(0, 8)) {
        await cluster.settle<unknown>(
          random.chance(0.4) ? map.delete(key) : map.set(key, itemOf(`${round}`)),
        );
      }
      random.pick([skewNodes, skewAll])(random.pick([-2, 0, 0, 2]) * HOUR_MS);
      const values = await get();
      if (random.chance(0.7)) current![random.pick(['pause', 'crash'] as const)]();
      wiped!.crash();
      if (random.chance(0.7)) wiped!.wipe();
      wiped!.restart();
      stale!.restart();
      await compare(t, values);
      await heal();
      await cluster.run(10_000);
      skewAll(0);
      t.deepEqual(await compare(t, await get()), []);
    }
  });
}

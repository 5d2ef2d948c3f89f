/** Tests transactions with thousands of items, in virtual time. */
import test from 'ava';
import { isIndexKey } from '../../lib/core/base/address.ts';
import { json, type MapOptions } from '../../lib/index.ts';
import type { SimulatedCluster } from '../../lib/simulator.ts';
import { endOf, openSmallCluster } from '../helpers/cluster/interruptions.ts';
import { replaceSequencer } from '../helpers/cluster/replace-sequencer.ts';

const COUNT = 2000;

function itemsOf<T = number>(
  cluster: SimulatedCluster,
  count = COUNT,
  name = 'm',
  options: MapOptions<T> = {},
) {
  const map = cluster.map<T>(name, options);
  return Array.from({ length: count }, (_, index) => [map, `k${index}`] as const);
}

function increment(cluster: SimulatedCluster, count = COUNT, name = 'm') {
  return cluster.transaction(itemsOf(cluster, count, name), (values) =>
    values.map((value = 0) => value + 1),
  );
}

async function distinctValues(cluster: SimulatedCluster) {
  const values = cluster.transaction(itemsOf(cluster), undefined, { timeoutMs: 60_000 });
  return [...new Set(await cluster.settle(values))];
}

/** Starts a transaction in a process that crashes after `writeCount` writes. The first is the intent. */
async function crashAfter(cluster: SimulatedCluster, writeCount: number): Promise<void> {
  const { delays, crash } = replaceSequencer(cluster);
  await cluster.settle(cluster.map('other').set('a', 1));
  const reached = Promise.withResolvers<void>();
  let count = 0;
  delays.request = () => {
    if (count++ < writeCount) return 0;
    reached.resolve();
    return 1e9;
  };
  void endOf(increment(cluster));
  await cluster.settle(reached.promise);
  crash();
  await cluster.run(10);
}

for (const isNodeDown of [false, true]) {
  test(`a large transaction is atomic across a crash${isNodeDown ? ' with a node down' : ''} [slow]`, async (t) => {
    for (const writeCount of [0, 1, COUNT / 2, COUNT]) {
      const cluster = openSmallCluster();
      if (isNodeDown) cluster.node(cluster.nodeIds[0]!).kill();
      await crashAfter(cluster, writeCount);
      // Recovery depends on the node that has missed the transaction.
      cluster.heal();
      if (isNodeDown) cluster.node(cluster.nodeIds[1]!).kill();
      replaceSequencer(cluster);
      t.deepEqual(await distinctValues(cluster), [writeCount === 0 ? undefined : 1]);
    }
  });
}

test('recovery resumes a replay that takes longer than one timeout', async (t) => {
  const cluster = openSmallCluster({ links: { latencyMs: 10 }, requestTimeoutMs: 5000 });
  await crashAfter(cluster, 1);
  replaceSequencer(cluster);
  const write = () => cluster.settle(endOf(cluster.map('other').set('a', 2, { timeoutMs: 190 })));
  const ends = [await write()];
  while (ends.at(-1) !== 'ok' && ends.length < 20) ends.push(await write());
  t.deepEqual([ends[0], ends.at(-1)], ['RINGLET_TIMEOUT', 'ok']);
  t.deepEqual(await distinctValues(cluster), [1]);
});

test('a large transaction that loses its quorum is retried as a whole, not for each item', async (t) => {
  const cluster = openSmallCluster();
  const { delays, counts } = replaceSequencer(cluster);
  const halfway = Promise.withResolvers<void>();
  delays.request = (key) => {
    if (key.endsWith('k1000')) halfway.resolve();
    return 0;
  };
  const committed = increment(cluster);
  await cluster.settle(halfway.promise);
  for (const id of cluster.nodeIds) cluster.node(id).kill();
  await cluster.settle(committed);
  counts.put = 0;
  await cluster.run(3000);
  t.true(counts.put < 10 * COUNT, `${counts.put} writes`);
  cluster.heal();
  await cluster.run(3000);
  t.is(await cluster.settle(cluster.map('m').count()), COUNT);
});

test('concurrent large transactions fit a short queue and do not block other writes [slow]', async (t) => {
  const cluster = openSmallCluster({ limits: { clientHeldCountMax: 1024 } });
  const { delays } = replaceSequencer(cluster);
  const halfway = Promise.withResolvers<void>();
  delays.request = (key) => {
    if (key.endsWith('k2500')) halfway.resolve();
    return 0;
  };
  const single = halfway.promise.then(() => cluster.map('other').set('a', 1));
  const large = ['m', 'n', 'm'].map((name) => increment(cluster, 5000, name));
  await cluster.settle(Promise.all([single, ...large]));
  t.deepEqual(await distinctValues(cluster), [2]);
});

test('the memory budget limits the bytes of a transaction only above 256 items', async (t) => {
  const cluster = openSmallCluster();
  const { counts } = replaceSequencer(cluster, { memoryBytesMax: 32 * 10_000 });
  await cluster.settle(cluster.map('other').set('a', 1));
  const fill = (count: number) =>
    cluster.settle(
      cluster.transaction(itemsOf<string>(cluster, count), (values) =>
        values.map(() => 'v'.repeat(50)),
      ),
    );
  const code = 'RINGLET_VALUE_TOO_LARGE';
  counts.put = 0;
  await t.throwsAsync(fill(257), { code, message: /new values exceed the limit of 10000 bytes/ });
  t.is(counts.put, 0);
  await fill(256);
  await t.throwsAsync(fill(257), { code, message: /current values exceed/ });
});

for (const indexes of [{}, { n: 'n' }] as Record<string, string>[]) {
  test(`a transaction decodes each value at most once, with ${'n' in indexes ? 'an' : 'no'} index`, async (t) => {
    const cluster = openSmallCluster();
    const plain = json<{ n: number }>();
    let decodeCount = 0;
    const decode: typeof plain.decode = (bytes) => {
      decodeCount++;
      return plain.decode(bytes);
    };
    const items = itemsOf(cluster, 10, 'm', { codec: { ...plain, decode }, indexes });
    const change = (values: ({ n: number } | undefined)[]) =>
      values.map((value) => ({ n: (value?.n ?? 0) + 1 }));
    await cluster.settle(cluster.transaction(items, change));
    await cluster.run(1000);
    decodeCount = 0;
    // The first transaction runs alone, and the others share a write.
    const changes = [
      cluster.transaction(items, change),
      cluster.transaction(items, change, { withEntries: true }),
      cluster.transaction(items, change),
    ];
    await cluster.settle(Promise.all(changes));
    // An index also needs the new value, because its entries must match the stored bytes.
    t.is(decodeCount, changes.length * items.length * ('n' in indexes ? 2 : 1));
  });
}

/** Returns a JSON codec that counts its calls by the virtual time at which they run. */
function countingCodec(cluster: SimulatedCluster) {
  const plain = json<{ n: number }>();
  const counts = new Map<number, number>();
  const count = <T>(result: T): T => {
    counts.set(cluster.nowMs, (counts.get(cluster.nowMs) ?? 0) + 1);
    return result;
  };
  const codec: typeof plain = {
    name: 'counting',
    encode: (value) => count(plain.encode(value)),
    decode: (bytes) => count(plain.decode(bytes)),
  };
  return { codec, counts };
}

for (const count of [256, 700]) {
  test(`a transaction of ${count} items ${count > 256 ? 'yields' : 'does not yield'} while it decodes, encodes and indexes`, async (t) => {
    const cluster = openSmallCluster();
    const { codec, counts } = countingCodec(cluster);
    const { environment, delays } = replaceSequencer(cluster);
    const { time } = environment;
    const entryTimes: number[] = [];
    delays.request = (key) => {
      if (isIndexKey(key)) entryTimes.push(cluster.nowMs);
      return 0;
    };
    // A yield takes no virtual time, so it is extended to tell the slices apart.
    time.sleep = (durationMs) => cluster.sleep(Math.max(1, durationMs));
    const items = itemsOf(cluster, count, 'm', { codec, indexes: { n: 'n' } });
    const map = items[0]![0];
    await cluster.settle(map.count({ index: 'n' }));
    entryTimes.length = 0;
    for (const n of [1, 2]) {
      counts.clear();
      await cluster.settle(cluster.transaction(items, (values) => values.map(() => ({ n }))));
    }
    // The last slice of the encoding can run together with the first slice of the indexing.
    const most = Math.max(...counts.values());
    t.true(count > 256 ? most <= 2 * 256 : most === 3 * 256, `${most} calls`);
    t.is(entryTimes.filter((sentMs) => sentMs === entryTimes[0]).length, 256);
    t.is(await cluster.settle(map.count({ index: 'n', equals: 2 })), count);
    t.is(await cluster.settle(map.count({ index: 'n' })), count);
  });
}

test('a large transaction writes nothing if a value in a later slice is invalid', async (t) => {
  const cluster = openSmallCluster();
  const items = itemsOf<unknown>(cluster, 600, 'm', { indexes: { n: 'n' } });
  const write = (last: unknown) =>
    cluster.settle(
      cluster.transaction(items, (values) => values.map((_, at) => (at < 599 ? { n: at } : last))),
    );
  await t.throwsAsync(write(Symbol()), { code: 'RINGLET_VALUE_TYPE', message: /^values\[599\]/ });
  t.like(await t.throwsAsync(write({ n: {} })), { code: 'RINGLET_VALUE_TYPE', definite: true });
  t.is(await cluster.settle(items[0]![0].count()), 0);
});

test('the application can reuse the array that the callback of a large transaction returns', async (t) => {
  const cluster = openSmallCluster();
  const items = itemsOf(cluster, 600);
  const change = () => {
    const result = items.map(() => 1);
    void cluster.sleep(0).then(() => result.fill(2));
    return result;
  };
  t.deepEqual([...new Set(await cluster.settle(cluster.transaction(items, change)))], [1]);
});

/** Tests that indexes match their items after the clock jumps past their expiry and back. */
import test, { type ExecutionContext } from 'ava';
import { allPartitions, indexPrefix, mapPrefix } from '../../lib/core/base/address.ts';
import type { ItemKey } from '../../lib/core/base/key.ts';
import { SimulatedCluster } from '../../lib/simulator/model-host/simulated-cluster.ts';
import type { World } from '../../lib/simulator/model-host/world/world.ts';
import { replaceSequencer } from '../helpers/cluster/replace-sequencer.ts';
import { listOf } from '../helpers/runner/list-of.ts';

const HOUR_MS = 3_600_000;
const PARTITION_COUNT = 16;
const ITEMS: string = mapPrefix('m');
const ENTRIES: string = indexPrefix('m', 0).slice(0, -2);
const indexes = { single: 'rank', compound: ['tags', 'rank'] } as const;

const valueAt = (rank: number) => ({ rank, tags: [`\0\x01${rank}`] });
const keyAt = (rank: number): ItemKey => (rank % 2 === 0 ? `k${rank}` : [`g\0${rank}`, 'a\0\x01b']);

/** Opens a cluster whose indexed items expire in an hour. */
async function open(itemCount: number) {
  const background = { collectMs: 500 };
  const cluster = SimulatedCluster.open({ nodes: 5, partitions: PARTITION_COUNT, background });
  const world = Reflect.get(cluster, 'world') as World;
  const clock = { skewMs: 0 };
  const app = {
    cluster,
    world,
    process: replaceSequencer(cluster, {}, clock),
    map: () => cluster.map('m', { ttlMs: HOUR_MS, indexes }),
    setClock(skewMs: number): void {
      clock.skewMs = skewMs;
      for (const id of cluster.nodeIds) cluster.node(id).skewClock(skewMs);
    },
    /** Sets the clock ahead while the nodes are stopped, so that they do not notice a jump. */
    restartNodesAhead(): void {
      for (const node of world.nodes) world.shutDown(node);
      app.setClock(2 * HOUR_MS);
      for (const node of world.nodes) world.restart(node);
    },
    close: () => cluster.settle(Promise.resolve(app.process.items.close())),
    start(): void {
      app.process = replaceSequencer(cluster, {}, clock);
    },
    /** Starts a process with the correct time, which does not know what has been collected. */
    startCorrected(): void {
      app.setClock(0);
      app.start();
      Object.defineProperty(app.process.environment.client, 'collectedExpiryMs', { value: 0 });
    },
    replicas: (prefix: string) =>
      world.nodes.flatMap((node) =>
        allPartitions(PARTITION_COUNT).flatMap((partition) =>
          world
            .store(node)
            .entries(partition, null, 1000)
            .flatMap(({ key }) => (key.startsWith(prefix) ? [{ node, partition }] : [])),
        ),
      ),
    /** Runs until garbage collection has left at most this many replicas of items. */
    collectUntil(count: number): void {
      world.runUntil(world.nowMs + 30_000, () => app.replicas(ITEMS).length <= count);
    },
    /** Compares the indexes with the items, and returns the number of items. */
    async compare(t: ExecutionContext): Promise<number> {
      const keysOf = async (query: object) =>
        (await cluster.settle(listOf(app.map().keys(query)))).map(String).sort();
      await cluster.settle(cluster.repair());
      const keys = await keysOf({});
      for (const index of Object.keys(indexes)) {
        t.is(await cluster.settle(app.map().count({ index })), keys.length);
        t.deepEqual(await keysOf({ index }), keys);
      }
      return keys.length;
    },
  };
  for (let rank = 0; rank < itemCount; rank++)
    await cluster.settle(app.map().set(keyAt(rank), valueAt(rank)));
  await cluster.run(2000);
  return app;
}

for (const how of ['close', 'crash'] as const) {
  test(`indexes keep the surviving items after a ${how} during garbage collection`, async (t) => {
    const app = await open(40);
    app.restartNodesAhead();
    app.collectUntil(60);
    if (how === 'close') await app.close();
    else app.process.crash();
    app.startCorrected();
    const count = await app.compare(t);
    t.true(count > 0 && count < 40);
  });
}

test('counts omit the items that were collected in a process that did not use its maps', async (t) => {
  const app = await open(20);
  await app.close();
  app.setClock(2 * HOUR_MS);
  app.start();
  app.collectUntil(0);
  await app.close();
  app.startCorrected();
  t.not(app.replicas(ENTRIES).length, 0);
  t.is(await app.compare(t), 0);
});

test('a replayed transaction finds the entries of its items', async (t) => {
  const app = await open(1);
  const { cluster, process } = app;
  const { client } = process.environment;
  const { startPut } = client;
  Object.assign(client, {
    startPut: (...put: Parameters<typeof startPut>) => put[1].startsWith(ITEMS) || startPut(...put),
  });
  const items = [0, 1].map((rank) => [app.map(), keyAt(rank)] as const);
  cluster.transaction(items, () => [valueAt(2), valueAt(3)]).catch(() => {});
  await cluster.run(200);
  process.crash();
  app.restartNodesAhead();
  await cluster.run(10_000);
  // The intent retains the expired item that it lists, and the other item is only in the intent.
  t.is(app.replicas(ITEMS).length, 3);
  app.startCorrected();
  t.is(await app.compare(t), 2);
});

test('a query keeps the entries of an item that only one replica still has', async (t) => {
  const app = await open(1);
  const { cluster, world } = app;
  app.setClock(2 * HOUR_MS);
  app.collectUntil(1);
  const { node: leader } = app.replicas(ITEMS)[0]!;
  world.crash(leader);
  app.setClock(0);
  t.deepEqual(await cluster.settle(listOf(app.map().values({ index: 'single' }))), []);
  t.is(await cluster.settle(app.map().count({ index: 'compound' })), 0);
  await cluster.run(10_000);
  world.restart(leader);
  await cluster.run(5000);
  t.is(await app.compare(t), 1);
});

for (const usesMaps of [true, false]) {
  const subject = usesMaps ? 'a process' : 'a process without map requests';
  test(`reads agree on the items that ${subject} leaves on one replica [slow]`, async (t) => {
    // Each item is in another position relative to the replicas that reads prefer.
    for (let rank = 0; rank < 4; rank++) {
      const app = await open(0);
      const { cluster, world } = app;
      await cluster.settle(app.map().set(keyAt(rank), valueAt(rank)));
      await cluster.run(1000);
      if (!usesMaps) await app.close().then(app.start);
      app.setClock(2 * HOUR_MS);
      app.collectUntil(1);
      const { node: leader } = app.replicas(ITEMS)[0]!;
      world.shutDown(leader);
      await app.close();
      app.startCorrected();
      world.restart(leader);
      for (const node of world.nodes.filter((other) => other !== leader)) {
        world.shutDown(node);
        world.restart(node);
      }
      for (const query of [{}, { index: 'single' }])
        t.is((await cluster.settle(listOf(app.map().keys(query)))).length, 1);
    }
  });
}

test('a confirmed removal finishes on all replicas although the clock is set back', async (t) => {
  const app = await open(1);
  app.setClock(2 * HOUR_MS);
  app.collectUntil(2);
  app.setClock(0);
  await app.cluster.run(100);
  t.deepEqual(app.replicas(ITEMS), []);
});

test('expired entries are collected by the next scan after their items', async (t) => {
  const app = await open(20);
  app.restartNodesAhead();
  await app.cluster.run(10_000);
  t.deepEqual(app.replicas(ITEMS), []);
  t.not(app.replicas(ENTRIES).length, 0);
  await app.cluster.run(70_000);
  t.deepEqual(app.replicas(ENTRIES), []);
});

test('an item that is in flight during a jump keeps its entries after a crash', async (t) => {
  const app = await open(0);
  const { cluster, process } = app;
  await app.compare(t);
  process.delays.request = (key) => (key.startsWith(ITEMS) ? 3000 : 0);
  const writing = app.map().set('late', valueAt(1), { timeoutMs: 10_000 });
  await cluster.run(500);
  app.setClock(2 * HOUR_MS);
  await cluster.run(2000);
  app.setClock(0);
  await cluster.settle(writing);
  process.crash();
  app.startCorrected();
  t.is(await app.compare(t), 1);
});

test('a jump defers the collection of entries by one scan', async (t) => {
  const app = await open(4);
  app.setClock(2 * HOUR_MS);
  await app.cluster.run(80_000);
  t.deepEqual(app.replicas(ENTRIES), []);
});

test('a backfill restores entries that were collected while their item was in flight [slow]', async (t) => {
  const app = await open(0);
  const { cluster, process } = app;
  process.delays.request = (key) => (key.startsWith(ITEMS) ? 3000 : 0);
  for (const restarts of [false, false, true]) {
    const writing = app.map().set('late', valueAt(1), { timeoutMs: 10_000 });
    await cluster.run(500);
    app.restartNodesAhead();
    await cluster.run(2000);
    t.deepEqual(app.replicas(ENTRIES), []);
    app.setClock(0);
    await cluster.settle(writing);
    if (restarts) await app.close().then(app.startCorrected);
    t.is(await app.compare(t), 1);
    await cluster.settle(app.map().delete('late'));
    await cluster.run(70_000);
  }
});

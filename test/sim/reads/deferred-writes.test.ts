/** Tests the reads of a commit whose items and index entries are only in its intent, in virtual time. */
import test from 'ava';
import { allKeys, readAllBucketsSettings } from '../../../lib/client/scans/scan.ts';
import { exportLines } from '../../../lib/cluster/export.ts';
import { splitRecordKey } from '../../../lib/core/base/address.ts';
import { hasNoValue } from '../../../lib/core/clock/item-tag.ts';
import type { MapEnvironment } from '../../../lib/maps/contract/store/map-environment.ts';
import { SimulatedCluster, type SimulatedClusterOptions } from '../../../lib/simulator.ts';
import {
  COMMITTED,
  commit,
  prepare,
  QUORUM_READS,
  type ReadName,
  read,
  SINGLE_COPY_READS,
} from '../../helpers/cluster/deferred-commit.ts';
import { holdDeferredWrites } from '../../helpers/cluster/held-writes.ts';
import { readPaths } from '../../helpers/cluster/read-fixture.ts';
import { replaceSequencer } from '../../helpers/cluster/replace-sequencer.ts';
import { listOf } from '../../helpers/runner/list-of.ts';

const READS = Object.entries({ ...QUORUM_READS, ...SINGLE_COPY_READS }) as [ReadName, unknown][];

/** Opens a cluster without caches, whose last commit stays deferred until something flushes it. */
async function open(options: SimulatedClusterOptions = {}) {
  const usual = { nodes: 3, partitions: 8, readCache: false, readsDirectly: true };
  const cluster = SimulatedCluster.open({ ...usual, requestTimeoutMs: 1000, ...options });
  await cluster.settle(prepare(cluster));
  await cluster.run(200);
  using held = holdDeferredWrites();
  await cluster.settle(commit(cluster));
  await cluster.run(50);
  const environment = () => Reflect.get(cluster, 'mapEnvironment') as MapEnvironment;
  return {
    cluster,
    held,
    /** Starts another process. The first one never sends its deferred writes, as after a crash. */
    crash: () => replaceSequencer(cluster, {}, undefined, { readCache: false }),
    close: () => cluster.settle(Promise.resolve(Reflect.get(cluster, 'items').close())),
    /** Returns the number of replicas that have a value, among the items or the intents. */
    countStored: (kind: 'map' | 'index' | 'transaction') =>
      cluster.world.nodes
        .flatMap((node) => [...cluster.world.store(node).all()])
        .filter(({ key }) => splitRecordKey(key).kind === kind)
        .filter(({ key, record }) => !hasNoValue(key, record as Uint8Array, 0)).length,
    async exportItems(r?: number) {
      const source = { ...environment(), countHints: async () => new Map() };
      const lines = await cluster.settle(listOf(exportLines(source as never, { r })));
      return lines.map((line) => JSON.parse(line)).map(({ key, json }) => [key, json]);
    },
  };
}

for (const [path, options] of readPaths) {
  test.serial(`${path} reads of a quorum show deferred writes without sending them`, async (t) => {
    const { cluster, held, countStored, exportItems } = await open(options);
    for (const [name, expected] of Object.entries(QUORUM_READS))
      t.deepEqual(await cluster.settle(read(cluster, name as ReadName)), expected, name);
    t.deepEqual(await cluster.settle(cluster.maps()), ['m', 'other']);
    t.deepEqual(await exportItems(), [...COMMITTED, ['key', 1]]);
    t.not(held.count, 0);
    t.is(countStored('map'), 3 * 3);
  });
}

test.serial('a read of a single copy shows deferred writes', async (t) => {
  for (const [name, expected] of Object.entries(SINGLE_COPY_READS)) {
    const { cluster } = await open();
    t.deepEqual(await cluster.settle(read(cluster, name as ReadName)), expected, name);
  }
  t.deepEqual(await (await open()).exportItems(1), [...COMMITTED, ['key', 1]]);
});

test.serial(
  'a read of a single copy shows the deferred writes that a full disk rejects',
  async (t) => {
    const { cluster } = await open();
    for (const id of cluster.nodeIds) cluster.node(id).fillDisk();
    for (const [name, expected] of READS)
      t.deepEqual(await cluster.settle(read(cluster, name)), expected, name);
  },
);

test.serial('after a crash, the first read of any kind shows the writes of intents', async (t) => {
  for (const [at, [name, expected]] of READS.entries()) {
    const { cluster, crash } = await open(readPaths[at % 2]![1]);
    crash();
    t.deepEqual(await cluster.settle(read(cluster, name)), expected, name);
  }
});

test.serial(
  'after a crash, exports and the names of maps include the writes of intents',
  async (t) => {
    for (const r of [undefined, 1]) {
      const { crash, exportItems } = await open();
      crash();
      t.deepEqual(await exportItems(r), [...COMMITTED, ['key', 1]], `r: ${r}`);
    }
    const { cluster, crash } = await open();
    crash();
    t.deepEqual(await cluster.settle(cluster.maps()), ['m', 'other']);
  },
);

test.serial(
  'after a crash, a listing shows an intent despite full disks and a missing node',
  async (t) => {
    const cluster = SimulatedCluster.open({ nodes: 3, partitions: 8, requestTimeoutMs: 1000 });
    await cluster.settle(prepare(cluster));
    await cluster.run(200);
    // Only the nodes a and b get the intent, and a is missing afterward.
    cluster.node('c').crash();
    {
      using _held = holdDeferredWrites();
      await cluster.settle(commit(cluster));
    }
    for (const id of cluster.nodeIds) cluster.node(id).crash();
    for (const node of [cluster.node('b'), cluster.node('c')]) {
      node.fillDisk();
      node.restart();
    }
    replaceSequencer(cluster);
    t.deepEqual(await cluster.settle(read(cluster, 'listing')), COMMITTED);
  },
);

/** Isolates the node a after a crash, and returns a function that asks for the deferred writes of a read at its location. */
async function crashAndIsolate() {
  const { cluster, crash, countStored } = await open();
  const { environment } = crash();
  cluster.network.partition([['a']]);
  await cluster.run(50);
  const find = (r: number) => {
    const settings = { ...readAllBucketsSettings(environment, { r }), location: 'a' };
    return environment.items.deferredWrites(allKeys.maps, settings);
  };
  return { cluster, countStored, find };
}

test.serial('after a crash, a quorum read on the minority side waits for the replay', async (t) => {
  const { cluster, countStored, find } = await crashAndIsolate();
  const storedCount = countStored('map');
  // Another thread reads the nodes only after this response, by which time its links may have healed.
  t.deepEqual(await cluster.settle(find(2)), []);
  t.true(countStored('map') > storedCount);
});

test.serial(
  'after a crash, a single copy on the minority side does not wait for the replay',
  async (t) => {
    const { cluster, find } = await crashAndIsolate();
    const startMs = cluster.nowMs;
    t.deepEqual(await cluster.settle(find(1)), []);
    t.is(cluster.nowMs, startMs);
  },
);

test.serial('a repair stores the deferred writes on all replicas', async (t) => {
  const { cluster, countStored } = await open();
  await cluster.settle(cluster.repair());
  t.is(countStored('map'), 3 * 5);
});

for (const syncMs of [0, 200]) {
  test.serial(`a clean shutdown leaves no intent if an fsync takes ${syncMs} ms`, async (t) => {
    const { cluster, close, countStored } = await open({ syncMs, requestTimeoutMs: 10_000 });
    t.not(countStored('transaction'), 0);
    await close();
    for (const id of cluster.nodeIds) cluster.node(id).crash();
    cluster.heal();
    t.is(countStored('transaction'), 0);
    t.is(countStored('map'), 3 * 5);
  });
}

test.serial(
  'garbage collection retains a deleted item only while an intent has a value for it [slow]',
  async (t) => {
    const { cluster, crash } = await open({ background: { collectMs: 1000 } });
    // Later commits would otherwise take the deferred writes along.
    using _held = holdDeferredWrites();
    const hasRecord = (name: string) =>
      cluster.world.nodes.some((node) =>
        [...cluster.world.store(node).all()].some(({ key }) => key.endsWith(name)),
      );
    const collect = async (name: string) => {
      for (let count = 0; count < 100 && hasRecord(name); count++) await cluster.run(5000);
      t.false(hasRecord(name), name);
    };
    const other = cluster.map('other');
    // The other writes of the intent stay deferred, so it is not removed.
    t.true(await cluster.settle(other.delete('key')));
    await cluster.run(10_000);
    // A later tombstone shows that the first one has been due for collection.
    await cluster.settle(Promise.all([other.set('later', 1), other.delete('later')]));
    await collect('later');
    t.true(hasRecord('key'));
    crash();
    t.deepEqual(await cluster.settle(cluster.maps()), ['m']);
    await collect('key');
  },
);

test.serial('a drop leaves no index entry whose removal was deferred', async (t) => {
  const { cluster, countStored } = await open();
  const map = cluster.map<{ tag: number }>('tagged', { indexes: { byTag: 'tag' } });
  await cluster.settle(map.set('key', { tag: 1 }));
  await cluster.run(1000);
  using _held = holdDeferredWrites();
  await cluster.settle(map.set('key', { tag: 2 }));
  for (const one of [map, cluster.map('m')]) await cluster.settle(one.drop());
  await cluster.run(1000);
  t.is(countStored('index'), 0);
});

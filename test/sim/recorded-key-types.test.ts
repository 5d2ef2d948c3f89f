/** Tests the cost and the durability of a map's recorded key type, also during outages. */
import test from 'ava';
import {
  INDEXED_PREFIX,
  INTENT_PREFIX,
  type PartitionId,
  type RecordKey,
} from '../../lib/core/base/address.ts';
import { bytesOfText } from '../../lib/core/base/bytes.ts';
import { NO_EXPIRY } from '../../lib/core/clock/version-set.ts';
import { preferenceList } from '../../lib/core/ring/preference-lists.ts';
import { partitionOf } from '../../lib/core/ring/ring.ts';
import { recordedKeyTypeOf } from '../../lib/maps/api/internal.ts';
import { partsOf } from '../../lib/maps/api/public/cluster-map.ts';
import { SimulatedCluster } from '../../lib/simulator.ts';
import { replaceSequencer } from '../helpers/cluster/replace-sequencer.ts';
import { upTo } from '../helpers/isolation/tuned-cluster.ts';
import { readText } from '../helpers/project/project-files.ts';

const numbers = { keyType: 'number' } as const;

function open(options = {}) {
  const cluster = SimulatedCluster.open({ nodes: 5, partitions: 16, strictMode: true, ...options });
  const run = <Result>(work: () => Promise<Result>) => cluster.settle(work(), 3_600_000);
  const recorded = (name = 'm'): Promise<string | null> => recordedKeyTypeOf(cluster.map(name));
  return { cluster, run, recorded, sequencer: replaceSequencer(cluster) };
}

test('only the first write with a number type makes further requests', async (t) => {
  const { cluster, run, sequencer } = open();
  const costOf = async (write: () => Promise<unknown>) => {
    const before = { ...sequencer.counts };
    await write();
    return [sequencer.counts.put - before.put, sequencer.counts.scan - before.scan > 0];
  };
  await run(async () => {
    await cluster.map('first').set('a', 1);
    const burst = () => Promise.all(upTo(100).map((key) => cluster.map('m', numbers).set(key, 1)));
    t.deepEqual(await costOf(burst), [101, true]);
    t.deepEqual(await costOf(burst), [100, false]);
    t.deepEqual(await costOf(() => cluster.map('s', { keyType: 'string' }).set('a', 1)), [
      1,
      false,
    ]);
  });
});

test('the type survives a crash right after the first write, and a drop survives one too', async (t) => {
  const { cluster, run, recorded, sequencer } = open();
  await run(async () => {
    sequencer.delays.request = (key) => (key.startsWith(INDEXED_PREFIX) ? 50 : 0);
    await cluster.map('m', numbers).set(1, 1);
    sequencer.crash();
    const next = replaceSequencer(cluster);
    t.is(await recorded(), 'number');
    await cluster.map('m').drop();
    next.crash();
    replaceSequencer(cluster);
    t.is(await recorded(), null);
  });
});

test('indexes and the key type keep each other', async (t) => {
  const { cluster, run, recorded, sequencer } = open();
  await run(async () => {
    await cluster.map('m', { ...numbers, indexes: { a: 'a', b: 'b' } }).set(1, { a: 1 });
    await cluster.map('m').removeIndex('a');
    sequencer.crash();
    const next = replaceSequencer(cluster);
    t.deepEqual([await recorded(), await cluster.map('m').indexNames()], ['number', ['b']]);
    await cluster.map('m').removeIndex('b');
    next.crash();
    replaceSequencer(cluster);
    t.deepEqual([await recorded(), await cluster.map('m').indexNames()], ['number', []]);
  });
});

for (const fault of ['crash', 'pause'] as const) {
  test(`a first write does not need the partition of the record after a ${fault}`, async (t) => {
    const { cluster, run, recorded, sequencer } = open({ nodes: 8 });
    const options = { ...numbers, indexes: { v: 'v' } };
    await run(async () => {
      await cluster.map('m', { indexes: options.indexes }).count({ index: 'v' });
      const { ring } = sequencer.environment;
      const nodesOf = (partition: PartitionId) =>
        preferenceList(ring, partition, 3).map((node) => cluster.nodeIds[node]!);
      const home = nodesOf(partitionOf(ring, INTENT_PREFIX)).slice(0, 2);
      for (const id of home) cluster.node(id)[fault]();
      const map = cluster.map('m', options);
      const keys = upTo(100).filter((key) =>
        nodesOf(partsOf(map).format.locate(key).partition).every((id) => !home.includes(id)),
      );
      const startMs = cluster.nowMs;
      await map.set(keys[0]!, {}, { timeoutMs: 200 });
      await cluster.map('m', options).set(keys[1]!, {}, { timeoutMs: 200 });
      t.true(cluster.nowMs - startMs < 100);
      t.is(await recorded(), 'number');
      await cluster.sleep(30_000);
      cluster.heal();
      await cluster.sleep(30_000);
      sequencer.crash();
      replaceSequencer(cluster);
      t.is(await recorded(), 'number');
    });
  });
}

test('a drop that has failed forgets the type when it is repeated', async (t) => {
  const { cluster, run, recorded, sequencer } = open();
  await run(async () => {
    await cluster.map('m', numbers).set(1, 1);
    for (const id of 'abcd') cluster.node(id).crash();
    await t.throwsAsync(cluster.map('m').drop());
    cluster.heal();
    await cluster.sleep(10_000);
    await cluster.map('m').drop();
    sequencer.crash();
    replaceSequencer(cluster);
    t.is(await recorded(), null);
  });
});

test('recovery needs few round trips for 1,500 maps with a key type [slow]', async (t) => {
  const { cluster, run, recorded, sequencer } = open({ nodes: 3, partitions: 8 });
  await run(async () => {
    await Promise.all(upTo(1500).map((at) => cluster.map(`m${at}`, numbers).set(1, 1)));
    sequencer.crash();
    for (const from of 'abc')
      for (const to of 'abc'.replace(from, ''))
        await cluster.network.link(from, to).set({ latencyMs: 20 });
    replaceSequencer(cluster);
    const startMs = cluster.nowMs;
    t.is(await recorded('m999'), 'number');
    t.true(cluster.nowMs - startMs < 1000);
  });
});

test('a record of format 1 is still read', async (t) => {
  const { cluster, run, recorded, sequencer } = open();
  await run(async () => {
    const { items, ring } = sequencer.environment;
    const location = {
      partition: partitionOf(ring, INTENT_PREFIX),
      recordKey: `${INDEXED_PREFIX}m` as RecordKey,
    };
    const value = bytesOfText(readText('test/data/key-type-format-1.json'));
    const settings = partsOf(cluster.map('m')).reads.settingsOf({});
    await items.set('set', location, { value, ttlMs: NO_EXPIRY, expiresMs: NO_EXPIRY }, settings);
    sequencer.crash();
    replaceSequencer(cluster);
    t.is(await recorded(), 'string,number');
  });
});

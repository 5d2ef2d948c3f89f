/** Tests the cost and the durability of a map's recorded key type, also during outages. */
import test from 'ava';
import { exportLines } from '../../lib/cluster/export.ts';
import {
  INDEXED_PREFIX,
  INTENT_PREFIX,
  type PartitionId,
  type RecordKey,
} from '../../lib/core/base/address.ts';
import { bytesOfText } from '../../lib/core/base/bytes.ts';
import { NO_EXPIRY } from '../../lib/core/clock/version-set.ts';
import { RingletError } from '../../lib/core/errors.ts';
import { preferenceList } from '../../lib/core/ring/preference-lists.ts';
import { partitionOf } from '../../lib/core/ring/ring.ts';
import type { ClusterMap, MapKey } from '../../lib/index.ts';
import { recordedKeyTypeOf } from '../../lib/maps/api/internal.ts';
import { partsOf } from '../../lib/maps/api/public/cluster-map.ts';
import { SimulatedCluster } from '../../lib/simulator.ts';
import { replaceSequencer } from '../helpers/cluster/replace-sequencer.ts';
import { upTo } from '../helpers/isolation/tuned-cluster.ts';
import { readText } from '../helpers/project/project-files.ts';
import { listOf } from '../helpers/runner/list-of.ts';

const numbers = { keyType: 'number' } as const;

function open(options = {}) {
  const cluster = SimulatedCluster.open({ nodes: 5, partitions: 16, ...options });
  const run = <Result>(work: () => Promise<Result>) => cluster.settle(work(), 3_600_000);
  const recorded = (name = 'm'): Promise<string | null> => recordedKeyTypeOf(cluster.map(name));
  return { cluster, run, recorded, sequencer: replaceSequencer(cluster) };
}

test('only the first write with a number type makes further requests', async (t) => {
  const { cluster, run, sequencer } = open();
  const costOf = async (write: () => Promise<unknown>) => {
    const before = { ...sequencer.counts };
    await write();
    await cluster.sleep(100);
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

test('the writes of a map with mixed keys share one sample', async (t) => {
  const { cluster, run, sequencer } = open();
  await run(async () => {
    for (const key of ['a', 1]) await cluster.map('m', { keyType: 'any' }).set(key, 1);
    await cluster.map('m', numbers).set(2, 1);
    const scanCount = sequencer.counts.scan;
    for (const key of upTo(10)) await cluster.map('m', numbers).set(key, 1);
    t.is(sequencer.counts.scan, scanCount);
  });
});

/** Delays the writes of records, which have the key types. */
function delayRecords({ delays }: ReturnType<typeof replaceSequencer>, delayMs: number): void {
  delays.request = (key) => (key.startsWith(INDEXED_PREFIX) ? delayMs : 0);
}

test('a first write does not wait for its record, but an export and a close do', async (t) => {
  const { cluster, run, recorded, sequencer } = open();
  await run(async () => {
    await cluster.map('first').set('a', 1);
    delayRecords(sequencer, 300);
    const startMs = cluster.nowMs;
    await cluster.map('m', numbers).set(1, 1);
    t.true(cluster.nowMs - startMs < 100);
    t.regex(
      (
        await listOf(
          exportLines(
            { ...sequencer.environment, countHints: async () => new Map() },
            { full: true },
          ),
        )
      ).join(),
      /"keyType":"number"/,
    );
    await cluster.map('n', numbers).set(1, 1);
    await sequencer.items.close();
    sequencer.crash();
    const next = replaceSequencer(cluster);
    t.deepEqual([await recorded(), await recorded('n')], ['number', 'number']);
    await cluster.map('m').drop();
    next.crash();
    replaceSequencer(cluster);
    t.is(await recorded(), null);
  });
});

test('a transaction samples its maps concurrently, and late samples still record their types', async (t) => {
  const { cluster, run, recorded, sequencer } = open();
  await run(async () => {
    await cluster.map('first').set('a', 1);
    sequencer.delays.pageMs = 800;
    const maps = upTo(20).map((at) => cluster.map(`m${at}`, numbers));
    const startMs = cluster.nowMs;
    await cluster.transaction(async (tx) => {
      for (const map of maps) await tx.map(map).set(1, 1);
    });
    t.true(cluster.nowMs - startMs < 700);
    await maps[0]!.delete(1);
    await cluster.sleep(5000);
    t.deepEqual([await recorded('m0'), await recorded('m19')], [null, 'number']);
  });
});

const lateSamples = {
  'during a drop': { dropPageMs: 2000, options: {} },
  'after a drop that finds only an expired item': { dropPageMs: 0, options: { ttlMs: 100 } },
};

for (const [when, { dropPageMs, options }] of Object.entries(lateSamples)) {
  test(`a sample that arrives ${when} records no type`, async (t) => {
    const { cluster, run, recorded, sequencer } = open();
    await run(async () => {
      await cluster.map('first').set('a', 1);
      sequencer.delays.pageMs = 1500;
      await Promise.all(['m', 'kept'].map((name) => cluster.map(name, numbers).set(1, 1, options)));
      await cluster.sleep(200);
      sequencer.delays.pageMs = dropPageMs;
      t.is(await recorded('kept'), null);
      await cluster.map('m').drop();
      t.is(await recorded('kept'), dropPageMs === 0 ? null : 'number');
      await cluster.sleep(5000);
      t.deepEqual([await recorded(), await recorded('kept')], [null, 'number']);
      sequencer.crash();
      replaceSequencer(cluster);
      t.is(await recorded(), null);
    });
  });
}

test('a drop removes a type whose record is still being stored', async (t) => {
  const { cluster, run, recorded, sequencer } = open();
  await run(async () => {
    await cluster.map('first').set('a', 1);
    delayRecords(sequencer, 1000);
    await cluster.map('m', numbers).set(1, 1);
    await cluster.sleep(100);
    delayRecords(sequencer, 0);
    await cluster.map('m').drop();
    await cluster.sleep(5000);
    sequencer.crash();
    replaceSequencer(cluster);
    t.is(await recorded(), null);
  });
});

test('records that cannot be stored are retried one at a time, with backoff', async (t) => {
  const { cluster, run, recorded, sequencer } = open();
  await run(async () => {
    await cluster.map('first').set('a', 1);
    const { client } = sequencer.environment;
    const { startPut } = client;
    const tried = new Set<string>();
    const failingPut = (
      ...[partition, key, write, settings, onDone, onFailed]: Parameters<typeof startPut>
    ) => {
      if (!key.startsWith(INDEXED_PREFIX))
        return void startPut(partition, key, write, settings, onDone, onFailed);
      tried.add(key);
      const error = new RingletError('RINGLET_TIMEOUT', 'The write timed out');
      void cluster.sleep(1000).then(() => onFailed(error));
    };
    Object.assign(client, { startPut: failingPut });
    await Promise.all(upTo(100).map((at) => cluster.map(`m${at}`, numbers).set(1, 1)));
    await cluster.sleep(30_000);
    tried.clear();
    await cluster.sleep(60_000);
    t.true(tried.size > 0 && tried.size < 10, String(tried.size));
    client.startPut = startPut;
    await cluster.sleep(30_000);
    sequencer.crash();
    replaceSequencer(cluster);
    for (const at of upTo(100)) t.is(await recorded(`m${at}`), 'number');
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
  test(`a write without a sample records no type after a ${fault}`, async (t) => {
    const { cluster, run, recorded, sequencer } = open({ nodes: 8 });
    await run(async () => {
      const [typed, plain] = [cluster.map('m', numbers), cluster.map('m')];
      await plain.setMany(upTo(100).map((at) => [String(at), 1] as const));
      const { ring } = sequencer.environment;
      const nodesOf = (partition: PartitionId) =>
        preferenceList(ring, partition, 3).map((node) => cluster.nodeIds[node]!);
      const home = nodesOf(partitionOf(ring, INTENT_PREFIX)).slice(0, 2);
      const availableKey = <K extends MapKey>(map: ClusterMap<unknown, K>, keys: K[]) =>
        keys.find((key) =>
          nodesOf(partsOf(map).format.locate(key).partition).every((id) => !home.includes(id)),
        )!;
      const other = cluster.map('n', numbers);
      for (const id of home) cluster.node(id)[fault]();
      const startMs = cluster.nowMs;
      for (const _ of upTo(10)) await typed.set(availableKey(typed, upTo(100)), 1);
      t.true(cluster.nowMs - startMs < 700);
      await plain.set(availableKey(plain, upTo(100).map(String)), 1);
      await other.set(availableKey(other, upTo(100)), 1);
      await cluster.sleep(30_000);
      t.deepEqual([await recorded(), await recorded('n')], [null, null]);
      cluster.heal();
      await cluster.sleep(30_000);
      await other.set(1, 1);
      t.is(await recorded('n'), 'number');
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

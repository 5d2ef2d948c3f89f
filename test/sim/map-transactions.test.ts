/** Tests the writes of transactions, and the intents that they leave for the next process. */

import test from 'ava';
import type { ClusterEnvironment } from '../../lib/cluster/cluster.ts';
import { SEQUENCE_KEY, splitRecordKey } from '../../lib/core/base/address.ts';
import { RingletError } from '../../lib/core/errors.ts';
import { MapFormat } from '../../lib/maps/api/format/map-format.ts';
import { ClusterMap } from '../../lib/maps/api/public/cluster-map.ts';
import { transact } from '../../lib/maps/api/transactions/transact.ts';
import { findItem } from '../../lib/maps/contract/format/item.ts';
import { openItems } from '../../lib/maps/sequencer/access/open-items.ts';
import { SimulatedCluster } from '../../lib/simulator.ts';
import { wrapClient } from '../helpers/cluster/wrap-client.ts';
import { rotRecord } from '../helpers/store/rot-record.ts';

/** Long enough for tombstone GC to complete. */
const COLLECTION_MS = 900_000;

/** Long enough for the deferred writes of an intent to be stored, but not for its removal. */
const DEFERRAL_MS = 60;

/** A write to the item `slow` waits this long. */
const SLOW_MS = 1000;

/** Starts a process whose writes can be counted, delayed, rejected or lost. */
function startProcess(cluster: SimulatedCluster) {
  const own = Reflect.get(cluster.bucket('b'), 'environment') as ClusterEnvironment;
  const state = { isDead: false, isSilent: false, silentCount: 0, refusalCount: 0, intentCount: 0 };
  /** The intent records whose writes are lost because of `silentCount`. */
  const silent = new Set<string>();
  const startPut: ClusterEnvironment['client']['startPut'] = (...request) => {
    const [, key, write, { timeoutMs, signal }, , onFailed] = request;
    const isIntent = splitRecordKey(key).kind === 'transaction' && key !== SEQUENCE_KEY;
    const isRemoval = 'record' in write && findItem(write.record, true).value === null;
    if (state.isDead) return 0 as never;
    if (isIntent && !isRemoval && state.refusalCount > 0) {
      state.refusalCount--;
      onFailed(new RingletError('RINGLET_OVERLOADED', 'refused', { definite: true }));
      return 0 as never;
    }
    if (isIntent && silent.size < state.silentCount) silent.add(key);
    if (isIntent && (state.isSilent || (state.silentCount > 0 && silent.has(key)))) {
      const error = new RingletError('RINGLET_TIMEOUT', 'silent', { definite: false });
      const aborted = new Promise((resolve) => signal?.addEventListener('abort', resolve));
      void Promise.race([own.time.sleep(timeoutMs), aborted]).then(() => onFailed(error));
      return 0 as never;
    }
    if (isIntent) state.intentCount++;
    if (!key.endsWith('slow')) return own.client.startPut(...request);
    void own.time.sleep(SLOW_MS).then(() => own.client.startPut(...request));
    return 0 as never;
  };
  const client = wrapClient(own.client, { startPut });
  const items = openItems({ ...own, client });
  const map = new ClusterMap<number>('m', {}, { ...own, items });
  const write = (one: string, other: string, value: number | undefined) => {
    const both = [
      [map, one],
      [map, other],
    ] as const;
    return transact(items, both, () => [value, value]);
  };
  return { state, items, map, write };
}

test('a transaction that follows another writes only its intent and its items', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 1, nodes: 3 });
  const { state, write } = startProcess(cluster);
  for (let round = 0; round < 10; round++) {
    await cluster.settle(write('a', 'b', round));
    await cluster.run(DEFERRAL_MS);
  }
  t.is(state.intentCount, 10);
  await cluster.run(1000);
  t.is(state.intentCount, 11, 'the last intent is removed');
});

test('a transaction has no effect if its process crashes before the intent is stored', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 1, nodes: 3 });
  const first = startProcess(cluster);
  await cluster.settle(first.map.set('a', 1));
  first.state.isSilent = true;
  await t.throwsAsync(cluster.settle(first.write('a', 'b', 2)), { code: 'RINGLET_TIMEOUT' });
  first.state.isDead = true;
  const { map } = startProcess(cluster);
  t.deepEqual(await cluster.settle(map.getMany(['a', 'b'])), [1, undefined]);
});

test('a clean shutdown removes the intent record of the last transaction', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 1, nodes: 3 });
  const { state, items, write } = startProcess(cluster);
  await cluster.settle(write('a', 'b', 1));
  await cluster.settle(items.close()!);
  t.is(state.intentCount, 2);
});

test('a delete succeeds while an old transaction intent for its item cannot be removed', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 1, nodes: 3 });
  const { state, map, write } = startProcess(cluster);
  await cluster.settle(Promise.all([map.set('other', 1), write('a', 'b', 1)]));
  state.isSilent = true;
  t.true(await cluster.settle(map.delete('a')));
  await cluster.settle(Promise.all([map.delete('other'), map.set('b', 2)]));
  t.deepEqual(await cluster.settle(map.getMany(['a', 'b', 'other'])), [undefined, 2, undefined]);
});

test('a transaction that deletes the items of the previous one needs no extra write', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 1, nodes: 3 });
  const { state, write } = startProcess(cluster);
  await cluster.settle(write('a', 'b', 1));
  await cluster.settle(write('a', 'b', undefined));
  t.is(state.intentCount, 2);
});

test('two transactions that each delete items of two earlier transactions do not deadlock', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 1, nodes: 3 });
  const { map, write } = startProcess(cluster);
  await cluster.settle(Promise.all([write('a', 'b', 1), write('c', 'd', 1)]));
  await cluster.settle(Promise.all([write('a', 'c', undefined), write('b', 'd', undefined)]));
  t.deepEqual(
    await cluster.settle(map.getMany(['a', 'b', 'c', 'd'])),
    new Array(4).fill(undefined),
  );
});

test('the write of a transaction is not cached if all replicas are wiped before it completes', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 1, nodes: 3 });
  const { map, write } = startProcess(cluster);
  const written = write('a', 'slow', 1);
  await cluster.run(SLOW_MS / 2);
  const nodes = ['a', 'b', 'c'].map((id) => cluster.node(id));
  await cluster.settle(Promise.all(nodes.map((node) => node.wipe())));
  await cluster.settle(Promise.all(nodes.map((node) => node.restart())));
  await cluster.settle(written);
  t.is(await cluster.settle(map.update('a', (value = 0) => value + 10)), 10);
});

type Process = ReturnType<typeof startProcess>;

/** Ways to remove the items `a` and `c`, which two intents refer to. */
const endings: Record<string, (process: Process) => Promise<unknown>> = {
  'a delete': ({ map }) => Promise.all([map.delete('a'), map.delete('c')]),
  'an expiry': ({ map }) => Promise.all(['a', 'c'].map((key) => map.set(key, 2, { ttlMs: 1000 }))),
  'a transaction': async ({ write }) => {
    await write('a', 'c', undefined);
    // Otherwise its own intent would delete them again.
    await write('e', 'f', 2);
  },
  'a delete after a rejected transaction': async ({ state, map, write }) => {
    state.refusalCount = 2;
    await Promise.allSettled([write('e', 'f', 2), write('g', 'h', 2)]);
    await Promise.all([map.delete('a'), map.delete('c')]);
  },
};

for (const [name, end] of Object.entries(endings)) {
  test(`no intent of a crashed process resurrects an item that was removed by ${name}`, async (t) => {
    const cluster = SimulatedCluster.open({ seed: 1, nodes: 3 });
    const first = startProcess(cluster);
    await cluster.settle(Promise.all([first.write('a', 'b', 1), first.write('c', 'd', 1)]));
    await cluster.settle(end(first));
    await cluster.run(10);
    first.state.isDead = true;
    await cluster.run(COLLECTION_MS);
    const { map } = startProcess(cluster);
    t.deepEqual(await cluster.settle(map.getMany(['a', 'b', 'c'])), [undefined, 1, undefined]);
  });
}

test('recovery replays a delete whose tombstone has just been garbage-collected', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 1, nodes: 3 });
  const first = startProcess(cluster);
  await cluster.settle(first.write('a', 'b', 1));
  await cluster.run(DEFERRAL_MS);
  await cluster.settle(first.write('a', 'b', undefined));
  await cluster.run(DEFERRAL_MS);
  first.state.isDead = true;
  const { partition, recordKey } = locate(cluster, 'a');
  const { world } = cluster;
  const hasTombstone = () =>
    world.nodes.some((node) => world.store(node).get(partition, recordKey) !== null);
  const endMs = cluster.wallMs + COLLECTION_MS;
  while (hasTombstone() && cluster.wallMs < endMs) await cluster.run(500);
  t.false(hasTombstone());
  const { map } = startProcess(cluster);
  t.deepEqual(await cluster.settle(map.getMany(['a', 'b'])), [undefined, undefined]);
});

/** Ways in which the intent that names `a` stays stored, although its record was written again. */
const lostWrites: Record<
  string,
  (process: Process, cluster: SimulatedCluster) => Promise<unknown>
> = {
  'its removal is lost': async () => {},
  'its removal is still in flight': (_, cluster) => cluster.run(200),
  'its removal has failed': (_, cluster) => cluster.run(10_000),
  'its replacement is still in flight': async ({ write }, cluster) => {
    write('e', 'f', 2).catch(() => {});
    await cluster.run(10);
  },
  'its replacement has failed': ({ write }, cluster) =>
    cluster.settle(Promise.allSettled([write('e', 'f', 2)])),
};

const deletes: Record<string, (process: Process) => Promise<unknown>> = {
  'a delete': ({ map }) => map.delete('a'),
  'an expiry': ({ map }) => map.set('a', 2, { ttlMs: 1000 }),
  'a transaction': async ({ write }) => {
    // This makes the transaction use another record than that of the old intent.
    await write('g', 'h', 2);
    await write('a', 'g', undefined);
    await write('g', 'h', 2);
  },
};

for (const [lossName, lose] of Object.entries(lostWrites)) {
  test(`an intent does not resurrect a deleted item if ${lossName}`, async (t) => {
    for (const [name, remove] of Object.entries(deletes)) {
      for (const heals of [false, true]) {
        const cluster = SimulatedCluster.open({ seed: 1, nodes: 3, partitions: 8 });
        const first = startProcess(cluster);
        await cluster.settle(first.write('a', 'b', 1));
        first.state.silentCount = 1;
        await lose(first, cluster);
        if (heals) first.state.silentCount = 0;
        const [{ status }] = await cluster.settle(Promise.allSettled([remove(first)]));
        first.state.isDead = true;
        await cluster.run(COLLECTION_MS / 5);
        const found = await cluster.settle(startProcess(cluster).map.get('a'));
        t.is(found, status === 'fulfilled' ? undefined : 1, `${name}, heals: ${heals}`);
      }
    }
  });
}

function locate(cluster: SimulatedCluster, key: string) {
  const own = Reflect.get(cluster.bucket('b'), 'environment') as ClusterEnvironment;
  return new MapFormat('m', own).locate(key);
}

function corruptAllReplicas(cluster: SimulatedCluster, key: string): void {
  const { partition, recordKey } = locate(cluster, key);
  for (const node of cluster.world.nodes) rotRecord(cluster.world.disk(node), partition, recordKey);
}

test('a corrupt item in the intent of a crashed process does not block the other items', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 1, nodes: 3 });
  const first = startProcess(cluster);
  await cluster.settle(first.write('a', 'b', 1));
  await cluster.run(DEFERRAL_MS);
  first.state.isDead = true;
  await cluster.run(1000);
  corruptAllReplicas(cluster, 'a');
  const { map } = startProcess(cluster);
  t.is(await cluster.settle(map.get('b')), 1);
  await t.throwsAsync(cluster.settle(map.get('a')), { code: 'RINGLET_RECORD_CORRUPT' });
  await cluster.settle(map.set('a', 2));
  t.is(await cluster.settle(map.get('a')), 2);
});

test('a corrupt item can be overwritten while an earlier write to it is in doubt', async (t) => {
  for (const isTransaction of [false, true]) {
    const cluster = SimulatedCluster.open({ seed: 1, nodes: 3, requestTimeoutMs: 300 });
    const { map, write } = startProcess(cluster);
    await cluster.settle(map.set('a', 1));
    await cluster.settle(cluster.network.rule('cut', { kinds: ['ReplicaPut'] }, { type: 'drop' }));
    const failed = isTransaction ? write('a', 'b', 2) : map.set('a', 2);
    t.like(await t.throwsAsync(cluster.settle<unknown>(failed)), { definite: false });
    corruptAllReplicas(cluster, 'a');
    await cluster.settle(cluster.network.heal());
    await cluster.run(10_000);
    await cluster.settle(map.set('a', 3));
    t.is(await cluster.settle(map.get('a')), 3);
  }
});

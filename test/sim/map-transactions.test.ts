/** The writes of transactions, and the intents that they leave to the next process. */
import test from 'ava';
import { splitRecordKey, TICKETS_KEY } from '../../lib/base/address.ts';
import type { ClusterEnvironment } from '../../lib/cluster/cluster.ts';
import { RingletError } from '../../lib/errors.ts';
import { ClusterMap } from '../../lib/map/cluster-map.ts';
import { openItems } from '../../lib/map/open-items.ts';
import { transact } from '../../lib/map/transact.ts';
import { SimulatedCluster } from '../../lib/simulator.ts';

/** Time enough to collect what was deleted. */
const COLLECTION_MS = 900_000;

/** A write to the item `slow` waits this long. */
const SLOW_MS = 1000;

/** A process whose writes are counted, delayed, refused or lost. */
function startProcess(cluster: SimulatedCluster) {
  const own = Reflect.get(cluster.bucket('b'), 'environment') as ClusterEnvironment;
  const state = { isDead: false, isSilent: false, refusalCount: 0, intentCount: 0 };
  const startPut: ClusterEnvironment['client']['startPut'] = (...request) => {
    const [, key, { value }, { timeoutMs, signal }, , onFailed] = request;
    const isIntent = splitRecordKey(key).kind === 'transaction' && key !== TICKETS_KEY;
    if (state.isDead) return 0 as never;
    if (isIntent && value!.length > 0 && state.refusalCount > 0) {
      state.refusalCount--;
      onFailed(new RingletError('RINGLET_OVERLOADED', 'refused', { definite: true }));
      return 0 as never;
    }
    if (isIntent && state.isSilent) {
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
  const client = Object.assign(Object.create(own.client), { startPut });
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

test('a transaction that follows another writes its intent and its items, and no more', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 1, nodes: 3 });
  const { state, write } = startProcess(cluster);
  for (let round = 0; round < 10; round++) await cluster.settle(write('a', 'b', round));
  t.is(state.intentCount, 10);
  await cluster.run(1000);
  t.is(state.intentCount, 11, 'the last intent is removed');
});

test('a process that closes removes its last intent', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 1, nodes: 3 });
  const { state, items, write } = startProcess(cluster);
  await cluster.settle(write('a', 'b', 1));
  await cluster.settle(items.close()!);
  t.is(state.intentCount, 2);
});

test('a delete succeeds although the nodes with the last intent do not answer', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 1, nodes: 3 });
  const { state, map, write } = startProcess(cluster);
  await cluster.settle(cluster.network.setDefault({ latencyMs: 20 }));
  await cluster.settle(write('a', 'b', 1));
  state.isSilent = true;
  await cluster.settle(map.delete('a'));
  t.is(await cluster.settle(map.get('a')), undefined);
});

test('a delete that waits for the removal of an intent can be aborted', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 1, nodes: 3 });
  const { state, map, write } = startProcess(cluster);
  await cluster.settle(write('a', 'b', 1));
  state.isSilent = true;
  const aborter = new AbortController();
  const beganMs = cluster.wallMs;
  const deleted = map.delete('a', { signal: aborter.signal });
  aborter.abort();
  await t.throwsAsync(cluster.settle(deleted), { code: 'RINGLET_ABORTED' });
  t.true(cluster.wallMs - beganMs < 100);
});

test('an item that the nodes lose while its transaction goes on is not remembered', async (t) => {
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

/** Ways to end the items `a` and `c`, which two intents name. */
const endings: Record<string, (process: Process) => Promise<unknown>> = {
  'a delete': ({ map }) => Promise.all([map.delete('a'), map.delete('c')]),
  'an expiry': ({ map }) => Promise.all(['a', 'c'].map((key) => map.set(key, 2, { ttlMs: 1000 }))),
  'a transaction': async ({ write }) => {
    await write('a', 'c', undefined);
    // Otherwise its own intent would delete them again.
    await write('e', 'f', 2);
  },
  'a delete after a refused transaction': async ({ state, map, write }) => {
    state.refusalCount = 2;
    await Promise.allSettled([write('e', 'f', 2), write('g', 'h', 2)]);
    await Promise.all([map.delete('a'), map.delete('c')]);
  },
};

for (const [name, end] of Object.entries(endings)) {
  test(`no intent of a dead process brings back an item that has ended by ${name}`, async (t) => {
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

/** Tests that a change in a batch depends only on the partitions and callers that it would need alone. */
import test from 'ava';
import type { ClusterEnvironment } from '../../../lib/cluster/cluster.ts';
import { INTENT_PREFIX, type PartitionId } from '../../../lib/core/base/address.ts';
import { RingletError } from '../../../lib/core/errors.ts';
import { partitionOf } from '../../../lib/core/ring/ring.ts';
import type { ItemOptions, MapOptions } from '../../../lib/maps/api/options/options.ts';
import { ClusterMap, handleOf } from '../../../lib/maps/api/public/cluster-map.ts';
import { transact } from '../../../lib/maps/api/transactions/transact.ts';
import { openItems } from '../../../lib/maps/sequencer/access/open-items.ts';
import { SimulatedCluster } from '../../../lib/simulator.ts';
import { wrapClient } from '../../helpers/cluster/wrap-client.ts';

type Client = ClusterEnvironment['client'];
type Fault = 'unavailable' | 'unresponsive';
type Count = { readonly count: number };

const STALL_MS = 3000;
const SHORT = { timeoutMs: 1000 };

const increment = (value?: Count): Count => ({ count: (value?.count ?? 0) + 1 });

/** Opens a map whose items `a` to `d` are cached, and whose partitions can fail separately. */
async function open(options: MapOptions<Count> = {}) {
  const cluster = SimulatedCluster.open({ seed: 1, nodes: 3, requestTimeoutMs: 15_000 });
  const own = Reflect.get(cluster.bucket('b'), 'environment') as ClusterEnvironment;
  const faults = new Map<PartitionId, Fault>();
  const written: PartitionId[] = [];
  const state = { doReplicasAgree: true };
  const inject = (
    partition: PartitionId,
    timeoutMs: number,
    fail: (error: RingletError) => void,
  ) => {
    const definite = faults.get(partition) === 'unavailable';
    const error = new RingletError(
      definite ? 'RINGLET_UNAVAILABLE' : 'RINGLET_TIMEOUT',
      'injected',
      { definite },
    );
    void own.time.sleep(definite ? 1 : timeoutMs).then(() => fail(error));
    return 0 as never;
  };
  const startPut: Client['startPut'] = (...request) => {
    const [partition, , , { timeoutMs }, , onFailed] = request;
    if (faults.has(partition)) return inject(partition, timeoutMs, onFailed);
    written.push(partition);
    void own.time.sleep(50).then(() => own.client.startPut(...request));
    return 0 as never;
  };
  const startGet: Client['startGet'] = (partition, key, mode, settings, onDone, onFailed) => {
    if (faults.has(partition)) return inject(partition, settings.timeoutMs, onFailed);
    const report: typeof onDone = (result) =>
      onDone(state.doReplicasAgree ? result : { ...result, isAgreed: false });
    return own.client.startGet(partition, key, mode, settings, report, onFailed);
  };
  const client = wrapClient(own.client, { startPut, startGet });
  const items = openItems({ ...own, client });
  const map = new ClusterMap<Count>('m', options, { ...own, items });
  for (const key of 'abcd') await cluster.settle(map.update(key, increment));
  await cluster.run(1000);
  const pairsOf = (keys: string) => [...keys].map((key) => [map, key] as const);
  return {
    time: own.time,
    map,
    faults,
    written,
    state,
    intentPartition: partitionOf(own.client.ring, INTENT_PREFIX),
    partitionOfKey: (key: string) => handleOf(map, key).location.partition,
    update: (key: string, given: ItemOptions = {}) => map.update(key, increment, given),
    readAll: (keys: string, given: ItemOptions = {}) =>
      transact(items, pairsOf(keys), (values) => values, given),
    updateAll: (keys: string) => transact(items, pairsOf(keys), (values) => values.map(increment)),
    /** Locks a key like a client whose callback does not return for a long time. */
    stall: (key: string) => {
      const { location, settingsOf } = handleOf(map, key);
      const decide = () => own.time.sleep(STALL_MS).then(() => [null]);
      return items.change('update', [location], decide, settingsOf({ timeoutMs: 2 * STALL_MS }));
    },
    /** Returns the indexes of the calls that fail. */
    failuresOf: async (calls: readonly Promise<unknown>[]) => {
      const results = await cluster.settle(Promise.allSettled(calls));
      return results.flatMap(({ status }, index) => (status === 'rejected' ? [index] : []));
    },
  };
}

for (const fault of ['unavailable', 'unresponsive'] as const) {
  test(`${fault} intent partition: updates behind a read-only transaction succeed`, async (t) => {
    const { faults, intentPartition, update, readAll, failuresOf } = await open();
    faults.set(intentPartition, fault);
    const burst = () => [...'ababab'].map((key) => update(key));
    t.deepEqual(
      await failuresOf([update('a'), readAll('ab'), ...burst(), readAll('ab'), ...burst()]),
      [],
    );
  });

  test(`${fault} intent partition: updates ahead of a transaction succeed`, async (t) => {
    const { faults, intentPartition, update, updateAll, failuresOf } = await open();
    faults.set(intentPartition, fault);
    t.deepEqual(await failuresOf([update('a'), update('a'), updateAll('ab')]), [2]);
  });

  test(`${fault} intent partition: updates ahead of a write with a TTL succeed`, async (t) => {
    const { map, faults, intentPartition, update, updateAll, failuresOf } = await open();
    await failuresOf([updateAll('ab')]);
    faults.set(intentPartition, fault);
    const expire = () => map.set('a', increment(), { ttlMs: 60_000 });
    t.deepEqual(await failuresOf([update('a'), update('a'), expire()]), []);
  });

  test(`${fault} item: an earlier transaction succeeds, and its other item stays available`, async (t) => {
    const { faults, partitionOfKey, update, updateAll, failuresOf } = await open();
    faults.set(partitionOfKey('c'), fault);
    t.deepEqual(
      await failuresOf([update('a'), updateAll('ab'), updateAll('ac'), update('b')]),
      [2],
    );
  });

  test(`${fault} index entry: only the write of that value fails`, async (t) => {
    const { map, faults, written, failuresOf } = await open({ indexes: { count: ['count'] } });
    written.length = 0;
    await failuresOf([map.set('b', { count: 7 })]);
    faults.set(written[0]!, fault);
    t.deepEqual(await failuresOf([2, 3, 4, 7].map((count) => map.set('a', { count }))), [3]);
  });
}

test('unavailable intent partition: updates behind a transaction succeed in order', async (t) => {
  const { faults, intentPartition, update, updateAll, stall, failuresOf } = await open();
  faults.set(intentPartition, 'unavailable');
  const calls = [
    update('a'),
    updateAll('ab'),
    update('b', SHORT),
    update('b', SHORT),
    stall('a'),
    update('a'),
  ];
  t.deepEqual(await failuresOf(calls), [1]);
  t.deepEqual(await Promise.all([calls[2], calls[3], calls[5]]), [
    { count: 2 },
    { count: 3 },
    { count: 3 },
  ]);
});

test('a stalled client does not block the other key of an earlier transaction', async (t) => {
  const { update, readAll, updateAll, stall, failuresOf } = await open();
  for (const transaction of [readAll, updateAll]) {
    for (const keys of ['ab', 'ba'])
      t.deepEqual(
        await failuresOf([update('a'), transaction(keys), stall('a'), update('b', SHORT)]),
        [],
      );
  }
});

test('a transaction that times out behind a stalled client releases its other key', async (t) => {
  const { update, readAll, stall, failuresOf } = await open();
  const calls = [update('a'), stall('a'), readAll('ab', SHORT), update('b', { timeoutMs: 2000 })];
  t.deepEqual(await failuresOf(calls), [2]);
});

test('a read that waits for a write does not wait for a stalled client behind that write', async (t) => {
  const { time, map, state, update, stall, failuresOf } = await open();
  state.doReplicasAgree = false;
  const first = update('a');
  const read = first.then(() => time.sleep(15)).then(() => map.get('a', SHORT));
  t.deepEqual(await failuresOf([first, update('a'), stall('a'), read]), []);
});

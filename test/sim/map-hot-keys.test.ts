/** Tests that concurrent changes of a key share writes, and that each keeps its own outcome. */
import test from 'ava';
import type { Client } from '../../lib/client/client.ts';
import type { ClusterEnvironment } from '../../lib/cluster/cluster.ts';
import { splitRecordKey } from '../../lib/core/base/address.ts';
import { SEQUENCER } from '../../lib/core/clock/version-vector.ts';
import { isRingletError, RingletError } from '../../lib/core/errors.ts';
import type { ItemOptions, MapOptions } from '../../lib/maps/api/options/options.ts';
import { ClusterMap, handleOf } from '../../lib/maps/api/public/cluster-map.ts';
import { transact } from '../../lib/maps/api/transactions/transact.ts';
import { openItems } from '../../lib/maps/sequencer/access/open-items.ts';
import { SimulatedCluster } from '../../lib/simulator.ts';
import { wrapClient } from '../helpers/cluster/wrap-client.ts';

const WRITE_MS = 100;

const range = (length: number) => Array.from({ length }, (_, index) => index);
const increment = (count = 0) => count + 1;
const fail = (): never => {
  throw new Error('thrown');
};

/** Opens a map in which each write of the key `hot` takes {@link WRITE_MS} and can have a fault. */
async function open<T = number>(options: MapOptions<T> = {}, watchBytesMax = 2 ** 26) {
  const cluster = SimulatedCluster.open({ seed: 1, nodes: 3 });
  const own = Reflect.get(cluster.bucket('b'), 'environment') as ClusterEnvironment;
  const state = { writeCount: 0, intentCount: 0, blockedMs: 0 };
  /** The fault of each write, by its number. The first change of a burst is write 1, and is alone. */
  const faults = new Map<number, 'definite' | 'indefinite' | 'superseded'>();
  const startPut: ClusterEnvironment['client']['startPut'] = (...request) => {
    const [, key, write, , onDone, onFailed] = request;
    if (splitRecordKey(key).kind === 'transaction') state.intentCount++;
    if (key !== hot.location.recordKey) return own.client.startPut(...request);
    const fault = faults.get(++state.writeCount);
    void own.time.sleep(WRITE_MS).then(() => {
      if (fault === undefined) own.client.startPut(...request);
      else if (fault === 'superseded' && 'sequenceNumber' in write) {
        onDone({ context: [{ actor: SEQUENCER, counter: write.sequenceNumber + 1e6 }] } as never);
      } else
        onFailed(new RingletError('RINGLET_ABORTED', fault, { definite: fault === 'definite' }));
    });
    return 0 as never;
  };
  // Reads may use the sequencer's cache, as in a healthy cluster on threads.
  const recall: Client['recall'] = (...[, , onDone]) => onDone(true);
  const client = wrapClient(own.client, { startPut, recall });
  const time = Object.create(own.time, { nowMs: { get: () => own.time.nowMs + state.blockedMs } });
  const items = openItems({ ...own, client, time, limits: { ...own.limits, watchBytesMax } });
  const map = new ClusterMap<T>('m', options, { ...own, items });
  const hot = handleOf(map, 'hot');
  await cluster.settle(map.get('hot'));
  await cluster.run(1000);
  const describe = (error: Error) =>
    isRingletError(error) ? `${error.code} ${error.definite}` : error.message;
  const outcomesOf = (calls: readonly Promise<unknown>[]) =>
    cluster.settle(Promise.all(calls.map((call) => call.catch(describe))));
  /** Updates the key with a callback that responds after one second, like that of a busy client. */
  const updateSlowly = async (change: (value?: T) => T, given: ItemOptions = {}) => {
    let value!: T;
    await items.change(
      'update',
      [hot.location],
      async ([item]) => {
        await own.time.sleep(1000);
        value = change(hot.decode(item!));
        return [hot.encode(value, {})];
      },
      hot.settingsOf(given),
    );
    return value;
  };
  return { cluster, time: own.time, state, faults, items, map, outcomesOf, updateSlowly };
}

test('concurrent updates of a key are applied in order, in batches of a limited size', async (t) => {
  const { map, state, outcomesOf } = await open();
  const results = await outcomesOf(range(3000).map(() => map.update('hot', increment)));
  t.deepEqual(results, range(3000).map(increment));
  t.is(state.writeCount, 3);
});

test('changes that are batched into one write each get their own result, version and watch event', async (t) => {
  const { cluster, map, state, outcomesOf } = await open();
  const watch = map.watch();
  const [first, second, ...others] = await outcomesOf([
    map.set('hot', 1),
    map.set('hot', 2),
    map.update('hot', fail),
    map.add('hot', 9),
    map.set('hot', 9, { ifVersion: '0' }),
    map.delete('hot'),
    map.delete('hot'),
    map.add('hot', 3),
    map.update('hot', increment, { ttlMs: 5000 }),
  ]);
  t.deepEqual(others, ['thrown', false, 'RINGLET_CONTEXT_STALE true', true, false, true, 4]);
  t.is(state.writeCount, 2);
  const changes = [];
  for (const _ of range(6)) changes.push((await cluster.settle(watch.next())).value!);
  const values = [undefined, 1, 2, undefined, 3, 4, undefined];
  t.deepEqual(
    changes.map(({ value }) => value),
    values.slice(1),
  );
  t.deepEqual(
    changes.map(({ before }) => before),
    values.slice(0, -1),
  );
  t.deepEqual([changes[0]!.version, changes[1]!.version], [first, second]);
  t.is(new Set(changes.map(({ version }) => version)).size, 5);
});

test('a batched write does not overflow the buffer of a watch that keeps up', async (t) => {
  const { map, outcomesOf } = await open({}, 65_536);
  const consume = async () => {
    for await (const { value } of map.watch()) if (value === 500) return 'complete';
    return 'closed';
  };
  const calls = [consume(), ...range(500).map(() => map.update('hot', increment))];
  t.is((await outcomesOf(calls))[0], 'complete');
});

for (const fault of ['definite', 'indefinite'] as const) {
  test(`no call returns a result that depends on a batched write that failed: ${fault} error`, async (t) => {
    const { map, faults, outcomesOf } = await open();
    faults.set(2, fault);
    const outcomes = await outcomesOf([
      map.update('hot', increment),
      map.add('hot', 9),
      map.update('hot', increment),
      map.add('hot', 9),
      map.update('hot', fail),
      map.update('hot', increment),
    ]);
    const inDoubt = 'RINGLET_ABORTED false';
    // After a definite error, each change runs again alone. After an indefinite one, only those without writes do.
    const shared =
      fault === 'definite' ? [2, false, 'thrown', 3] : [inDoubt, false, 'thrown', inDoubt];
    t.deepEqual(outcomes, [1, false, ...shared]);
    t.deepEqual(await outcomesOf([map.get('hot')]), [3]);
  });
}

test('a read does not return a batched write that is not durable yet', async (t) => {
  const { map, time, outcomesOf } = await open();
  const updates = range(3).map(() => map.update('hot', increment));
  const read = time.sleep(1.5 * WRITE_MS).then(() => map.get('hot'));
  t.deepEqual(await outcomesOf([...updates, read]), [1, 2, 3, 1]);
});

test('batched updates are retried if a newer write supersedes theirs', async (t) => {
  const { map, faults, outcomesOf } = await open();
  faults.set(2, 'superseded');
  t.deepEqual(await outcomesOf(range(3).map(() => map.update('hot', increment))), [1, 2, 3]);
  t.deepEqual(await outcomesOf([map.get('hot')]), [3]);
});

test('a timeout or abort fails only its own call among the batched updates of a hot key', async (t) => {
  const { map, time, outcomesOf, updateSlowly } = await open();
  const controller = new AbortController();
  void time.sleep(1.5 * WRITE_MS).then(() => controller.abort());
  const impatient = () => [
    map.update('hot', increment, { signal: controller.signal }),
    map.update('hot', increment, { timeoutMs: 1.5 * WRITE_MS }),
    map.update('hot', increment),
  ];
  const calls = [map.add('hot', 1), ...impatient(), updateSlowly(increment), ...impatient()];
  const outcomes = await outcomesOf(calls);
  t.deepEqual(outcomes.slice(1, 4), ['RINGLET_ABORTED false', 'RINGLET_TIMEOUT false', 4]);
  t.deepEqual(outcomes.slice(4), [5, 'RINGLET_ABORTED true', 'RINGLET_TIMEOUT true', 6]);
});

test('a slow callback does not make earlier changes time out', async (t) => {
  const { map, state, outcomesOf, updateSlowly } = await open();
  const quick = () => map.update('hot', increment, { timeoutMs: 3 * WRITE_MS });
  t.deepEqual(await outcomesOf([quick(), quick(), updateSlowly(increment)]), [1, 2, 3]);
  const block = (count = 0) => {
    state.blockedMs += 1000;
    return count + 1;
  };
  t.deepEqual(await outcomesOf([quick(), quick(), map.update('hot', block)]), [4, 5, 6]);
});

test('a slow callback runs again if the value that it received was not stored', async (t) => {
  const { map, faults, outcomesOf, updateSlowly } = await open();
  faults.set(2, 'definite');
  const calls = [map.add('hot', 1), map.set('hot', 100), updateSlowly(increment)];
  t.deepEqual(await outcomesOf(calls), [true, 'RINGLET_ABORTED true', 2]);
});

test('concurrent transactions on one hot key are batched into few writes', async (t) => {
  const { cluster, map, items, state, outcomesOf } = await open();
  const order = (id: number) =>
    transact(
      items,
      [
        [map, 'hot'],
        [map, `order ${id}`],
      ] as const,
      ([count = 0]) => (id === 7 ? fail() : [count + 1, id]),
    );
  await outcomesOf(range(300).map(order));
  t.is(state.intentCount, 3);
  await cluster.run(1000);
  t.true(state.writeCount <= 3, `${state.writeCount} writes`);
  const values = await cluster.settle(map.getMany(['hot', 'order 7', 'order 8']));
  t.deepEqual(values, [299, undefined, 8]);
  t.is(await cluster.settle(map.count({ prefix: 'order' })), 299);
});

test('an index has the last batched value, and an invalid value fails only its call', async (t) => {
  const { map, state, outcomesOf } = await open<{ tag: unknown }>({ indexes: { tag: ['tag'] } });
  const tags = ['a', 'b', {}, 'c', 'c', {}];
  const outcomes = await outcomesOf(tags.map((tag) => map.set('hot', { tag }).then(() => tag)));
  const invalid = 'RINGLET_VALUE_TYPE true';
  t.deepEqual(outcomes, ['a', 'b', invalid, 'c', 'c', invalid]);
  t.is(state.writeCount, 2);
  const counts = ['a', 'b', 'c'].map((equals) => map.count({ index: 'tag', equals }));
  t.deepEqual(await outcomesOf(counts), [0, 0, 1]);
});

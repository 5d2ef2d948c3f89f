/** Tests that reads and transactions agree on the order of slow commits and commits in doubt, in virtual time. */
import test from 'ava';
import type { Client } from '../../lib/client/client.ts';
import { mapPrefix, type RequestId } from '../../lib/core/base/address.ts';
import { RingletError } from '../../lib/core/errors.ts';
import { ClusterMap } from '../../lib/maps/api/public/cluster-map.ts';
import type { SimulatedCluster } from '../../lib/simulator.ts';
import { atEachMoment, endOf, openSmallCluster } from '../helpers/cluster/interruptions.ts';
import { replaceSequencer } from '../helpers/cluster/replace-sequencer.ts';

const ITEMS = mapPrefix('m');
const isKey = (key: string, name: string) => key === ITEMS + name;

/** A map in which `a` and `b` are 0. */
async function open() {
  const cluster = openSmallCluster({ requestTimeoutMs: 4000 });
  const { environment, items, delays, crash } = replaceSequencer(cluster);
  const { client } = environment;
  const { startPut } = client;
  let lost: string | null = null;
  const put: Client['startPut'] = (...request) => {
    if (lost === null || !isKey(request[1], lost)) return startPut(...request);
    request[5](new RingletError('RINGLET_TIMEOUT', 'injected', { definite: false }));
    return 0 as RequestId;
  };
  Object.assign(client, { startPut: put });
  const map = cluster.map<number>('m');
  await cluster.settle(Promise.all([map.set('a', 0), map.set('b', 0)]));
  /** Makes a call whose writes of a key reach no node, and fail with an indefinite error. */
  const inDoubt = async (key: string, call: () => Promise<unknown>) => {
    lost = key;
    const end = await cluster.settle(endOf(call()));
    lost = null;
    return end;
  };
  const snapshot = () => cluster.snapshot((view) => view.map(map).getMany(['a', 'b']));
  /** The same map in another client, whose reads do not wait for the writes of the first. */
  const other = new ClusterMap<number>('m', {}, { ...environment, items });
  return { cluster, map, other, client, delays, crash, inDoubt, snapshot };
}

type Copy = (cluster: SimulatedCluster, map: ClusterMap<number>) => Promise<unknown>;

/** Each of these transactions sets `a` to `b + 1`. */
const copyInCallback: Copy = (cluster, map) =>
  cluster.transaction(async (tx) => tx.map(map).set('a', (await tx.map(map).get('b'))! + 1));
const copyNamed: Copy = (cluster, map) =>
  cluster.transaction(
    [
      [map, 'a'],
      [map, 'b'],
    ],
    ([, b]) => [b! + 1, b],
  );
const copyBatched: Copy = (cluster, map) =>
  Promise.all([map.set('b', 0), copyNamed(cluster, map), copyNamed(cluster, map)]);

for (const [name, copy] of Object.entries({ copyInCallback, copyNamed, copyBatched })) {
  test(`${name}: a write follows a transaction in doubt that has read its key`, async (t) => {
    const { cluster, map, inDoubt, snapshot } = await open();
    t.is(await inDoubt('a', () => copy(cluster, map)), 'RINGLET_TIMEOUT');
    await cluster.settle(map.set('b', 5));
    t.deepEqual(await cluster.settle(snapshot()), [1, 5]);
  });
}

test('a write follows a transaction whose commit is slow, if that has read its key', async (t) => {
  const { cluster, map, delays, snapshot } = await open();
  delays.request = (key) => (isKey(key, 'a') ? 100 : 0);
  const copied = copyInCallback(cluster, map);
  await cluster.run(20);
  await cluster.settle(map.set('b', 5));
  t.deepEqual(await cluster.settle(snapshot()), [1, 5]);
  await cluster.settle(copied);
});

test('a transaction conflicts with a write in doubt that it has read past', async (t) => {
  const { cluster, map, inDoubt } = await open();
  t.is(await inDoubt('c', () => map.update('c', () => 1)), 'RINGLET_TIMEOUT');
  const counted = cluster.transaction(async (tx) =>
    tx.map(map).set('a', await tx.map(map).count()),
  );
  await cluster.settle(counted);
  t.deepEqual(await cluster.settle(map.getMany(['a', 'c'])), [3, 1]);
});

test('a snapshot includes a write that a get has returned', async (t) => {
  const { cluster, map, other, delays, snapshot } = await open();
  delays.answer = () => 100;
  const written = map.update('a', () => 1);
  await cluster.run(20);
  t.is(await cluster.settle(other.get('a')), 1);
  t.deepEqual(await cluster.settle(snapshot()), [1, 0]);
  await cluster.settle(written);
});

test('a count of items is exact while a transaction renames one', async (t) => {
  for (const isCountFirst of [true, false]) {
    await atEachMoment(async (interrupt, moment) => {
      const { cluster, map, client, delays } = await open();
      delays.request = (key) => (isKey(key, 'c') ? 20 : 0);
      const { scan } = client;
      const delayed: Client['scan'] = (...request) =>
        cluster.sleep(12).then(() => scan(...request));
      Object.assign(client, { scan: delayed });
      const count = async () => t.is(await map.count(), 2, moment);
      const rename = () =>
        cluster.transaction(
          [
            [map, 'a'],
            [map, 'c'],
          ],
          ([a]) => [undefined, a],
        );
      const [first, second] = isCountFirst ? [count, rename] : [rename, count];
      t.is(await interrupt(cluster, first(), () => cluster.settle<unknown>(second())), 'ok');
    }, 5);
  }
});

test('a count of items is exact while the writes of a crashed process may be in doubt', async (t) => {
  const { cluster, crash } = await open();
  crash();
  cluster.node(cluster.nodeIds[0]!).kill();
  const { items, delays } = replaceSequencer(cluster);
  const map = cluster.map<number>('m');
  await cluster.settle(map.set('b', 1));
  delays.pageMs = 500;
  const count = map.count();
  await cluster.run(100);
  await cluster.settle(
    cluster.transaction(
      [
        [map, 'a'],
        [map, 'c'],
      ],
      ([a]) => [undefined, a],
    ),
  );
  t.false(items.isSettled);
  t.is(await cluster.settle(count), 2);
});

for (const reader of ['count', 'snapshot'] as const) {
  test(`a ${reader} sees one state while a large transaction stores its items`, async (t) => {
    // The writes of a transaction of more than 1 MiB are not deferred.
    const large = 'x'.repeat(2 ** 20);
    for (const isReadFirst of [true, false]) {
      await atEachMoment(async (interrupt, moment) => {
        const { cluster, client, delays } = await open();
        const map = cluster.map<unknown>('m');
        delays.request = (key) => (isKey(key, 'c') ? 20 : 0);
        const { scan } = client;
        const delayed: Client['scan'] = (...request) =>
          cluster.sleep(12).then(() => scan(...request));
        Object.assign(client, { scan: delayed });
        const getAll = () => cluster.snapshot((view) => view.map(map).getMany(['a', 'b', 'c']));
        const count = async () =>
          reader === 'count'
            ? map.count()
            : (await getAll()).filter((one) => one !== undefined).length;
        const read = async () => t.is(await count(), 2, moment);
        const rename = () =>
          cluster.transaction(
            [
              [map, 'a'],
              [map, 'c'],
            ],
            () => [undefined, large],
          );
        const [first, second] = isReadFirst ? [read, rename] : [rename, read];
        t.is(await interrupt(cluster, first(), () => cluster.settle<unknown>(second())), 'ok');
      }, 5);
    }
  });
}

/** Tests that dates and bytes of any class or realm keep their type in values, keys and queries. */
import { runInNewContext } from 'node:vm';
import test from 'ava';
import { structured } from '../../../lib/adapters/structured.ts';
import { json } from '../../../lib/core/base/json.ts';
import { SimulatedCluster } from '../../../lib/simulator/model-host/simulated-cluster.ts';

const TIME_MS = Date.UTC(2026, 0, 31, 12);
const LOCAL = '2026-01-31T07:00:00.000-05:00';

function subclassed<T extends object>(value: T, members: object): T {
  return Object.setPrototypeOf(value, Object.setPrototypeOf(members, Object.getPrototypeOf(value)));
}

const dates: Date[] = ['new', 'own'].flatMap((realm) =>
  [
    {},
    { toISOString: () => LOCAL },
    { toISOString: () => '2026-01-31' },
    { toISOString: () => '2026-01-31T07:00:00.000Z' },
    { toJSON: () => LOCAL },
    { toJSON: () => '2026-01-31T12:00:00Z' },
    { [Symbol.toStringTag]: 'LocalDate' },
  ].map((members) =>
    subclassed(
      realm === 'own' ? new Date(TIME_MS) : runInNewContext(`new Date(${TIME_MS})`),
      members,
    ),
  ),
);

const open = () => SimulatedCluster.open({ nodes: 1, partitions: 8 });

for (const codec of [json<unknown>(), structured<unknown>()]) {
  test(`${codec.name}: every kind of date is stored and queried as a Date`, async (t) => {
    const cluster = open();
    const map = cluster.map('m', { codec, indexes: { at: 'at' } });
    for (const at of dates) {
      await cluster.settle(map.set('k', { at }));
      t.deepEqual(await cluster.settle(map.get('k')), { at: new Date(TIME_MS) });
      t.is(await cluster.settle(map.count({ index: 'at', gte: at, lte: at })), 1);
    }
  });

  test(`${codec.name}: subclasses of bytes work as values, keys and bounds`, async (t) => {
    const cluster = open();
    const map = cluster.map('m', { codec, indexes: { id: 'id' } });
    for (const plain of codec.name === 'json'
      ? [Buffer.of(255)]
      : [Buffer.of(255), Uint8Array.of(255)]) {
      const id = subclassed(plain.subarray(), { toJSON: () => 'ff', [Symbol.toStringTag]: 'Id' });
      await cluster.settle(map.set(id, { id }));
      t.deepEqual(await cluster.settle(map.get(plain)), { id: plain });
      t.is(await cluster.settle(map.count({ index: 'id', equals: id })), 1);
    }
  });
}

test('a date whose toJSON method returns no timestamp is rejected', async (t) => {
  const cluster = open();
  const codec = json<unknown>();
  for (const result of ['2026-01-31', TIME_MS, { zone: 'UTC' }]) {
    const date = subclassed(new Date(TIME_MS), { toJSON: () => result });
    t.throws(() => codec.encode(date), { code: 'RINGLET_SUSPICIOUS_CALL' });
    for (const store of [cluster.map('m'), cluster.bucket('b', { codec })]) {
      await t.throwsAsync(cluster.settle<unknown>(store.set('k', date)), {
        code: 'RINGLET_SUSPICIOUS_CALL',
        message: /new Date\(date\)/,
      });
    }
  }
});

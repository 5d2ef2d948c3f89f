/**
 * Tests that a map captures a value at the time of the call. Later changes to the application's
 * buffer have no effect, and the last of several calls wins.
 */
import test from 'ava';
import { bytes } from '../../../lib/core/base/codecs.ts';
import { SimulatedCluster } from '../../../lib/simulator/model-host/simulated-cluster.ts';

/** Calls that write `value`, which is overwritten as soon as the map has it. */
const writes = {
  set: (value: Uint8Array, { map }: Fixture) => {
    const call = map.set('k', value);
    value.fill(0);
    return call;
  },
  update: (value: Uint8Array, { map }: Fixture) => map.update('k', () => overwrittenSoon(value)),
  transaction: (value: Uint8Array, { map, cluster }: Fixture) =>
    cluster.transaction(
      [
        [map, 'k'],
        [map, 'other'],
      ],
      () => [overwrittenSoon(value), Uint8Array.of(1)],
    ),
};

type Fixture = ReturnType<typeof open>;

function open() {
  const cluster = SimulatedCluster.open({ seed: 5, nodes: 3 });
  return { cluster, map: cluster.map('m', { codec: bytes }) };
}

function overwrittenSoon(value: Uint8Array): Uint8Array {
  queueMicrotask(() => value.fill(0));
  return value;
}

// Short values and long ones are kept in different ways until the next change.
for (const length of [10, 10_000]) {
  for (const [name, write] of Object.entries(writes)) {
    test(`${name}: a value of ${length} bytes is stored as it was at the time of the call`, async (t) => {
      const fixture = open();
      const { cluster, map } = fixture;
      const given = new Uint8Array(length).fill(7);
      // The second call waits for the first one.
      const calls = [map.set('k', Uint8Array.of(1)), write(given, fixture)];
      await cluster.settle(Promise.all(calls));
      t.deepEqual(given, new Uint8Array(length), 'the application has overwritten its buffer');
      const written = new Uint8Array(length).fill(7);
      t.deepEqual(await cluster.settle(map.get('k')), written);
      let found: Uint8Array | undefined;
      const change = (value: Uint8Array | undefined) => {
        found = value;
        return Uint8Array.of(1);
      };
      await cluster.settle(map.update('k', change));
      t.deepEqual(found, written, 'the next update sees the original value');
    });
  }
}

test('the last of several unawaited sets wins, even if they are the first requests', async (t) => {
  const { cluster, map } = open();
  for (const first of [1, 4]) {
    const calls = [0, 1, 2].map((index) => map.set('k', Uint8Array.of(first + index)));
    await cluster.settle(Promise.all(calls));
    t.deepEqual(await cluster.settle(map.get('k')), Uint8Array.of(first + 2));
  }
});

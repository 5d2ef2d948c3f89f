/** `setMany`, `getMany` and `count` of maps, in virtual time. */
import test from 'ava';
import type { ClusterMap, RingletError } from '../../lib/index.ts';
import { startSideEffect } from '../../lib/maps/api/internal.ts';
import { SimulatedCluster } from '../../lib/simulator.ts';

function open() {
  const cluster = SimulatedCluster.open({ seed: 3, nodes: 5, links: { latencyMs: 1 } });
  return { cluster, map: cluster.map<unknown>('m') };
}

function* numbered(count: number): Generator<[string, number]> {
  for (let index = 0; index < count; index++) yield [`k${index}`, index];
}

test('setMany(), getMany() and count() write, read and count items in bulk', async (t) => {
  const { cluster, map } = open();
  await cluster.settle(map.setMany(numbered(500)));
  t.is(await cluster.settle(map.count()), 500);
  const keys = ['k499', 'none', 'k0', 'k0'];
  t.deepEqual(await cluster.settle(map.getMany(keys)), [499, undefined, 0, 0]);
  const later = new Map<string | [string, string], unknown>([
    ['k0', 'new'],
    [['g', 'a'], 1],
    [['g', 'b'], 2],
  ]);
  await cluster.settle(map.setMany(later, { ttlMs: 10_000 }));
  t.is(await cluster.settle(map.count({ group: 'g' })), 2);
  t.is(await cluster.settle(map.count({ prefix: 'k1' })), 111);
  await cluster.run(11_000);
  t.is(await cluster.settle(map.count()), 499);
  await cluster.settle(map.setMany([]));
  t.deepEqual(await cluster.settle(map.getMany([])), []);
});

test('setMany() and getMany() stop at the first error and report the index of its entry', async (t) => {
  const { cluster, map } = open();
  const cases: [string, () => Promise<unknown>][] = [
    [
      'RINGLET_VALUE_TYPE',
      () =>
        map.setMany([
          ['a', 1],
          ['b', () => {}],
          ['c', 1],
        ]),
    ],
    [
      'RINGLET_KEY_EMPTY',
      () =>
        map.setMany([
          ['a', 1],
          ['', 1],
          ['c', 1],
        ]),
    ],
    ['RINGLET_KEY_EMPTY', () => map.getMany(['a', ''])],
  ];
  for (const [code, call] of cases) {
    const error = await t.throwsAsync(cluster.settle(call()), { code });
    t.regex(error!.message, /^(entries|keys)\[1\]: /);
  }
  t.deepEqual(await cluster.settle(map.getMany(['a', 'c'])), [1, undefined]);
  const first = map.setMany([['', 1]]);
  await t.throwsAsync(cluster.settle(first), {
    code: 'RINGLET_KEY_EMPTY',
    message: /^entries\[0\]/,
  });
  await t.throwsAsync(cluster.settle(map.setMany(null as never)), {
    code: 'RINGLET_OPTION_INVALID',
  });
  await t.throwsAsync(cluster.settle(map.setMany(['ab'] as never)), {
    code: 'RINGLET_OPTION_INVALID',
    message: /^entries\[0\]: Invalid entry: got "ab", expected a \[key, value\] pair/,
  });
  await t.throwsAsync(map.count({ limit: 1 } as never), { code: 'RINGLET_OPTION_UNKNOWN' });
  for (const node of ['a', 'b', 'c']) cluster.node(node).crash();
  const failed = cluster.settle((map as ClusterMap<number>).setMany(numbered(5000)), 60_000);
  const error = await t.throwsAsync(failed, { code: 'RINGLET_UNAVAILABLE' });
  t.regex(error!.message, /^entries\[\d+\]: /);
});

test('a bulk operation fails with a definite error only if none of its writes can have been applied', async (t) => {
  const { cluster, map } = open();
  const certaintyOf = async (call: Promise<unknown>) => {
    const error = await t.throwsAsync<RingletError>(cluster.settle(call, 60_000));
    return error!.definite;
  };
  const bad = ['bad', () => {}] as const;
  t.true(await certaintyOf(map.setMany([bad, ['a', 1]])));
  t.false(await certaintyOf(map.setMany([['a', 1], bad])));

  await cluster.settle(map.setMany(numbered(2000)));
  const changes = map.watch();
  const clearing = map.clear();
  clearing.catch(() => {});
  // Some items are deleted, and others are not.
  await cluster.settle(changes.next());
  for (const node of ['a', 'b']) cluster.node(node).crash();
  t.false(await certaintyOf(clearing));
  await changes.return();
  // An item with two replica nodes down cannot be written, but other items can.
  t.false(await certaintyOf(map.setMany(numbered(200))));
  for (const node of ['c', 'd', 'e']) cluster.node(node).crash();
  t.true(await certaintyOf(map.setMany([['a', 1]])));
});

test('updateMany() does not bring back an item that is deleted after its scan', async (t) => {
  const { cluster, map } = open();
  await cluster.settle(map.setMany(numbered(2)));
  let deleted: Promise<boolean> | undefined;
  const update = map.updateMany(() => {
    deleted ??= startSideEffect(() => map.delete('k1'));
    return 'new';
  });
  await cluster.settle(update);
  t.true(await deleted);
  t.deepEqual(await cluster.settle(map.getMany(['k0', 'k1'])), ['new', undefined]);
});

test('setMany() applies backpressure to a stream, and updateMany() reports each batch', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 3, nodes: 2, links: { latencyMs: 1 } });
  const map = cluster.map<number>('m');
  async function* stream(): AsyncGenerator<[string, number]> {
    const startMs = cluster.nowMs;
    yield* numbered(2100);
    t.true(cluster.nowMs > startMs, 'the stream had to wait for a write');
  }
  await cluster.settle(map.setMany(stream()));
  const counts: number[] = [];
  const update = map.updateMany(
    (value, item) => {
      if (value % 100 === 0) item.delete();
    },
    { onProgress: ({ deleted, skipped }) => counts.push(deleted + skipped) },
  );
  t.like(await cluster.settle(update), { updated: 0, deleted: 21 });
  t.deepEqual(counts, [1000, 2000, 2100, 2100]);
});

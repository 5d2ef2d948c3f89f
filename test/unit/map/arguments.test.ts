/** Tests arguments that look plausible, but do not mean what their caller expects. */
import test from 'ava';
import type { Codec } from '../../../lib/core/base/codec.ts';
import { json } from '../../../lib/core/base/json.ts';
import { SimulatedCluster, withExpiry } from '../../../lib/simulator.ts';
import { listOf } from '../../helpers/runner/list-of.ts';

const suspicious = { code: 'RINGLET_SUSPICIOUS_CALL' };

function open() {
  const cluster = SimulatedCluster.open({ seed: 5, nodes: 3 });
  return { cluster, map: cluster.map<unknown>('m') };
}

/** A codec that stores any object without complaint. */
const lenient: Codec<unknown> = {
  ...json(),
  encode: (value) => new TextEncoder().encode(JSON.stringify(String(value))),
};

test('each kind of read rejects an undefined group or prefix', async (t) => {
  const { cluster, map } = open();
  for (const name of ['group', 'prefix']) {
    for (const method of [
      'entries',
      'items',
      'keys',
      'values',
      'page',
      'count',
      'watch',
    ] as const) {
      const read = async () => {
        const result = Reflect.apply(map[method], map, [{ [name]: undefined }]);
        await ('next' in result ? result.next() : result);
      };
      const message = new RegExp(`^map.${method}\\(\\): \`${name}\` is undefined`);
      await t.throwsAsync(cluster.settle(read()), { ...suspicious, message });
    }
  }
});

test('an undefined version, watched key or bucket prefix is rejected', async (t) => {
  const { cluster, map } = open();
  const indexed = cluster.map('indexed', { indexes: { a: 'a' } });
  const calls = {
    'map.set(): `ifVersion`': () => map.set('k', 1, { ifVersion: undefined }),
    'map.delete(): `ifVersion`': () => map.delete('k', { ifVersion: undefined }),
    'map.watch(): `key`': async () => map.watch({ key: undefined }),
    'Bucket scan: `prefix`': async () => listOf(cluster.bucket('b').keys({ prefix: undefined })),
    'Index query: `prefix`': () => indexed.count({ index: 'a', prefix: undefined }),
  };
  for (const [start, call] of Object.entries(calls)) {
    const { message } = await t.throwsAsync(cluster.settle<unknown>(call()), suspicious);
    t.true(message.startsWith(start), message);
  }
});

test('an undefined bound, or an undefined prefix in a group, counts as omitted', async (t) => {
  const { cluster, map } = open();
  for (const options of [{}, { gt: undefined }, { prefix: '' }, { group: 'g', prefix: undefined }])
    await cluster.settle(map.count(options));
  await cluster.settle(map.set('k', 1, { ttlMs: undefined }));
  await cluster.settle(map.updateMany(() => 2));
  t.is(await cluster.settle(map.clear()), 1);
});

test('no codec stores a Promise, or a `withExpiry` wrapper in a bucket', async (t) => {
  const { cluster } = open();
  const map = cluster.map('m', { codec: lenient });
  const bucket = cluster.bucket('b', { codec: lenient });
  const wrapped = withExpiry(1, { ttlMs: 1000 });
  const writes = [
    () => map.set('k', Promise.resolve(1)),
    () => cluster.transaction([[map, 'k']], () => [Promise.resolve(1)]),
    () => bucket.set('k', wrapped),
    () => bucket.update('k', () => wrapped),
  ];
  for (const write of writes)
    await t.throwsAsync(cluster.settle<unknown>(write()), { code: 'RINGLET_VALUE_TYPE' });
});

test('a write keeps its key if the caller reuses the buffer while indexes are declared', async (t) => {
  const { cluster } = open();
  const map = cluster.map<object>('m', { indexes: { n: 'n' } });
  const key = Uint8Array.of(65);
  const writes = [() => map.add(key, {}), () => map.update(key, () => ({}))].map((write) => {
    const written = write();
    key[0]!++;
    return written;
  });
  await cluster.settle(Promise.all(writes));
  t.deepEqual(await cluster.settle(listOf(map.keys())), ['A', 'B']);
});

test('`clear` and `updateMany` reject a group that is a getter of a class', async (t) => {
  const { cluster, map } = open();
  class Tenant {
    get group(): string {
      return 'ann';
    }
  }
  await cluster.settle(map.set(['bob', '1'], 1));
  const inherited = { code: 'RINGLET_OPTION_INVALID', message: /`group` is an inherited/ };
  await t.throwsAsync(cluster.settle(map.clear(new Tenant())), inherited);
  await t.throwsAsync(cluster.settle(map.updateMany(() => 2, new Tenant())), inherited);
});

test('`updateMany` rejects a cursor that is past the end of its range', async (t) => {
  const { cluster, map } = open();
  await cluster.settle(map.set('z', 1));
  const cursors: (string | null)[] = [];
  await cluster.settle(
    map.updateMany(() => 2, { onProgress: ({ cursor }) => void cursors.push(cursor) }),
  );
  const [cursor] = cursors;
  await t.throwsAsync(cluster.settle(map.updateMany(() => 3, { lt: 'm', cursor })), {
    message: /past the end/,
  });
});

test('`json()` ignores an unknown option', (t) => {
  t.is(json({ schema: {} } as never).name, 'json');
});

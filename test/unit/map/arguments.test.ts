/** Tests arguments that look plausible, but do not mean what their caller expects. */
import test from 'ava';
import type { Codec } from '../../../lib/core/base/codec.ts';
import { json } from '../../../lib/core/base/json.ts';
import { SimulatedCluster, withExpiry } from '../../../lib/simulator.ts';
import { listOf } from '../../helpers/runner/list-of.ts';

/** Opens a cluster that records the call and the option of each warning. */
function open() {
  const warnings: string[] = [];
  const cluster = Object.assign(SimulatedCluster.open({ seed: 5, nodes: 3 }), {
    warn: (_: string, message: string) => warnings.push(message.split(' is undefined')[0]!),
  });
  return { cluster, warnings, map: cluster.map<unknown>('m') };
}

/** A codec that stores any object without complaint. */
const lenient: Codec<unknown> = {
  ...json(),
  encode: (value) => new TextEncoder().encode(JSON.stringify(String(value))),
};

test('each kind of read warns of an undefined group or prefix', async (t) => {
  const { cluster, warnings, map } = open();
  await cluster.settle(map.set(['ann', '1'], 1));
  const methods = ['entries', 'items', 'keys', 'values', 'page', 'count', 'watch'];
  for (const options of [{ group: undefined }, { prefix: undefined }]) {
    for (const method of ['entries', 'items', 'keys', 'values'] as const)
      t.is((await cluster.settle(listOf<unknown>(map[method](options)))).length, 1);
    await cluster.settle(map.page(options));
    await cluster.settle(map.count(options));
    await map.watch(options).return();
  }
  const expected = (name: string) => methods.map((method) => `map.${method}(): \`${name}\``);
  t.deepEqual(warnings, [...expected('group'), ...expected('prefix')]);
});

test('an undefined version, watched key or bucket prefix causes a warning', async (t) => {
  const { cluster, warnings, map } = open();
  await cluster.settle(map.set('k', 1, { ifVersion: undefined }));
  t.true(await cluster.settle(map.delete('k', { ifVersion: undefined })));
  await map.watch({ key: undefined }).return();
  await cluster.settle(listOf(cluster.bucket('b').keys({ prefix: undefined })));
  const indexed = cluster.map('indexed', { indexes: { a: 'a' } });
  await cluster.settle(indexed.count({ index: 'a', prefix: undefined }));
  t.deepEqual(warnings, [
    'map.set(): `ifVersion`',
    'map.delete(): `ifVersion`',
    'map.watch(): `key`',
    'Bucket scan: `prefix`',
    'Index query: `prefix`',
  ]);
});

test('an undefined bound, or an undefined prefix in a group, causes no warning', async (t) => {
  const { cluster, warnings, map } = open();
  for (const options of [{}, { gt: undefined }, { prefix: '' }, { group: 'g', prefix: undefined }])
    await cluster.settle(map.count(options));
  await cluster.settle(map.set('k', 1, { ttlMs: undefined }));
  await cluster.settle(map.updateMany(() => 2));
  await cluster.settle(map.clear());
  t.deepEqual(warnings, []);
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

test('`setMany` stores an entry with a third element, and warns that it ignores the element', async (t) => {
  const { cluster, warnings, map } = open();
  await cluster.settle(map.setMany([['token', 1, { ttlMs: 1000 }] as never]));
  t.is(await cluster.settle(map.get('token')), 1);
  t.regex(warnings.join(), /^setMany\(\) ignores the third element/);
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

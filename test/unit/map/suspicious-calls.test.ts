/** Tests that each suspicious call fails without any change. */

import test from 'ava';
import { JobQueue } from '../../../lib/adapters/jobs.ts';
import { structured } from '../../../lib/adapters/structured.ts';
import { Counters, type IndexQuery, json, SimulatedCluster } from '../../../lib/simulator.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import { nextWarning } from '../../helpers/runner/next-warning.ts';

const suspicious = { code: 'RINGLET_SUSPICIOUS_CALL' };

async function open() {
  const codes: string[] = [];
  const cluster = Object.assign(SimulatedCluster.open({ nodes: 3, partitions: 8 }), {
    warn: (code: string) => void codes.push(code),
  });
  const map = cluster.map<{ n: number }>('m', { indexes: { n: 'n' } });
  const bucket = cluster.bucket('b', { codec: json<number>() });
  await cluster.settle(map.set('k', { n: 1 }, { ttlMs: 1e9 }));
  await cluster.settle(bucket.set('k', 1, { ttlMs: 1e9 }));
  const values = async () => [
    await listOf(map.items()),
    await listOf(bucket.values()),
    await cluster.maps(),
  ];
  return { cluster, codes, map, bucket, state: () => cluster.settle(values()) };
}

type Call = (opened: Awaited<ReturnType<typeof open>>) => Promise<unknown>;

const nested =
  (write: Call): Call =>
  (opened) =>
    opened.map.update('outer', () => {
      void write(opened);
      return { n: 2 };
    });

class Day extends Date {
  override toJSON(): string {
    return 'today';
  }
}

class Tenant {
  get group(): string {
    return 'ann';
  }
}

const calls: Record<string, Call> = {
  'an inherited group': ({ map }) => map.page(new Tenant()),
  'an undefined ifContext': ({ bucket }) => bucket.put('k', 2, { ifContext: undefined }),
  'a delete with an undefined context': ({ bucket }) => bucket.delete('k', { context: undefined }),
  'a third element': ({ map }) => map.setMany([['a', { n: 1 }], ['b', { n: 1 }, {}] as never]),
  'a missing return': ({ map }) => map.updateMany((value) => void value.n++),
  'a pair of bounds with two types': ({ map }) => map.count({ index: 'n', gt: 0, lt: 'z' }),
  'an extra argument': ({ cluster }) => cluster.network.heal(...(['a'] as unknown as [])),
  'an empty equals': ({ map }) => map.count({ index: 'n', equals: [] }),
  'a converted date late in an array': ({ cluster }) =>
    cluster.map('dates').setMany([
      ['a', 1],
      ['z', new Day()],
    ]),
  'a range from null to another type': ({ map }) => map.count({ index: 'n', gte: null, lt: 'z' }),
  'a string for a number': ({ map }) => listOf(map.keys({ index: 'n', equals: '1' })),
  'a nested delete': nested(({ map }) => map.delete('k')),
  'a nested put': nested(({ bucket }) => bucket.put('other', 1)),
  'a nested transaction': nested(({ cluster, map }) =>
    cluster.transaction([[map, 'k']], () => [undefined]),
  ),
  'a nested job': nested(({ cluster }) => new JobQueue(cluster, 'q').add(1)),
  'a nested counter': nested(({ cluster }) => new Counters(cluster, 'c').add('k')),
  'a write inside a bucket update': ({ bucket, map }) =>
    bucket.update('other', () => {
      void map.clear();
      return 1;
    }),
};

for (const [title, call] of Object.entries(calls)) {
  test(`${title} fails without any change`, async (t) => {
    const opened = await open();
    const before = await opened.state();
    t.like(await t.throwsAsync(opened.cluster.settle(call(opened))), {
      ...suspicious,
      definite: true,
    });
    await opened.cluster.run(100);
    t.deepEqual([await opened.state(), opened.codes], [before, []]);
  });
}

test('`first` with null in `equals` is suspicious only on a unique index', async (t) => {
  const { cluster } = await open();
  const indexes = { plain: 'email', unique: { fields: ['team', 'email'], unique: true } };
  const users = cluster.map('users', { indexes });
  await cluster.settle(users.set('ann', { team: 1, email: null }));
  const first = async (query: IndexQuery) => (await cluster.settle(users.first(query)))?.key;
  t.is(await first({ index: 'plain', equals: null }), 'ann');
  t.is(await first({ index: 'unique', equals: 1 }), 'ann');
  t.is(await first({ index: 'unique', anyOf: [[1, null]] }), 'ann');
  const lookup = first({ index: 'unique', equals: [1, null] });
  await t.throwsAsync(lookup, { ...suspicious, message: /is not unique/ });
});

test('`updateMany` advises its cursor only after it has reached an item', async (t) => {
  const { cluster, map } = await open();
  const update = (equals: unknown) =>
    cluster.settle(map.updateMany(() => JSON.parse('{'), { index: 'n', equals } as never));
  t.notRegex((await t.throwsAsync(update('1'), suspicious)).message, /cursor/);
  await t.throwsAsync(update(1), { message: /To continue, .*cursor/ });
});

test('a simulated cluster emits process warnings', async (t) => {
  const cluster = SimulatedCluster.open({ nodes: 1 });
  const unique = { code: { fields: 'code', unique: true } };
  await cluster.settle(cluster.map('simulated codes', { indexes: unique }).set('k', {}));
  const warned = nextWarning(/"simulated codes"/);
  await cluster.settle(cluster.map('simulated codes', { indexes: { code: 'code' } }).set('k', {}));
  t.like((await warned)[0], { code: 'RINGLET_INDEX_STILL_UNIQUE' });
});

test('a condition is suspicious only if its field has values, and none of its type', async (t) => {
  const { cluster } = await open();
  const many = (a: unknown, b: unknown): unknown[][] => Array.from({ length: 20 }, () => [a, b]);
  const cases: [rows: unknown[][], Omit<IndexQuery, 'index'>, isSuspicious: boolean][] = [
    [[], { lt: 1 }, false],
    [many(null, 1), { lt: 1 }, false],
    [[...many(null, 1), ['a', 1]], { lt: 1 }, true],
    [many(1, 1), { equals: null }, false],
    [many(1, 1), { lt: 1 }, false],
    [many(1, 1), { prefix: '1' }, true],
    [many(1, 1), { gt: ['1', 1] }, true],
    [many(false, 1), { equals: true }, false],
    [[...many(1, 1), ['a', 1]], { equals: 'b' }, false],
    [many('a', new Date(0)), { equals: 'a', lt: 1 }, true],
    [many('a', 1), { equals: ['a', '1'] }, true],
    [many('a', null), { equals: 'a', lt: 1 }, false],
    [[...many('a', 'text'), ['b', 5]], { equals: 'a', lt: 1 }, false],
  ];
  for (const [at, [rows, query, isSuspicious]] of cases.entries()) {
    const map = cluster.map(`case ${at}`, { indexes: { ab: ['a', 'b'] } });
    await cluster.settle(map.setMany(rows.map(([a, b], key) => [`${key}`, { a, b }] as const)));
    const count = () => map.count({ index: 'ab', ...query }).catch(({ code }) => code);
    const expected = isSuspicious ? suspicious.code : 0;
    for (let round = 0; round < 5; round++)
      t.deepEqual(
        await cluster.settle(Promise.all([count(), count()])),
        [expected, expected],
        `case ${at}`,
      );
  }
});

test('a repeated query without results causes no extra requests', async (t) => {
  const { cluster, map } = await open();
  const spansOf = async (mixedTypes: boolean): Promise<number> => {
    const traced = cluster.trace(() => map.page({ index: 'n', equals: 2, mixedTypes }));
    return (await cluster.settle(traced)).spans.length;
  };
  const unchecked = await spansOf(true);
  t.true((await spansOf(false)) > unchecked);
  for (let round = 0; round < 10; round++) await spansOf(false);
  t.is(await spansOf(false), unchecked);
});

test('queries of an empty index do not postpone the type check', async (t) => {
  const { cluster } = await open();
  const map = cluster.map('tasks', { indexes: { due: 'due' } });
  const count = () => cluster.settle(map.count({ index: 'due', lt: 9 }));
  for (let round = 0; round < 6; round++) await count();
  await cluster.settle(map.set('k', { due: new Date(1) }));
  await t.throwsAsync(count(), suspicious);
});

test('a message names its map', async (t) => {
  const { map } = await open();
  await t.throwsAsync(map.count({ group: undefined }), { message: /on "m"/ });
});

test('an equal copy of a structured value is not a change', async (t) => {
  const { cluster } = await open();
  const map = cluster.map('copies', { codec: structured<object>() });
  const copy = (fields: object) =>
    cluster.settle(cluster.transaction([[map, 'k']], ([old]) => [{ ...old, ...fields }]));
  for (const value of [{ a: [1.5, 2] }, { a: [1.5, 2], pattern: /a/ }]) {
    const version = await cluster.settle(map.set('k', value, { ttlMs: 1e9 }));
    await copy({});
    t.like(await cluster.settle(map.entry('k')), { version });
    await copy({ pattern: /b/ });
    t.not((await cluster.settle(map.entry('k'))).version, version);
  }
});

test('a bucket with a raised N rejects reads until its keys have their new replicas', async (t) => {
  const cluster = SimulatedCluster.open({ nodes: 7, partitions: 16 });
  const withN = (n: number) => cluster.bucket('b', { codec: json(), replication: { n } });
  const keys = [...'abcdefghijkl'];
  for (const key of keys) await cluster.settle(withN(3).set(key, 1));
  const wide = withN(7);
  for (const key of [...keys, 'missing'])
    await t.throwsAsync(cluster.settle(wide.get(key)), suspicious);
  await t.throwsAsync(cluster.settle(listOf(wide.keys())), suspicious);
  await t.throwsAsync(cluster.settle(wide.delete('a')), suspicious);
  for (const key of await cluster.settle(listOf(wide.keys({ r: 7 }))))
    await cluster.settle(wide.get(key, { r: 7 }));
  await cluster.run(1000);
  t.true((await cluster.settle(wide.getMany(keys))).every(({ value }) => value === 1));
});

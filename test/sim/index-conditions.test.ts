/** Queries that would match unrelated items are rejected, and the checks spare correct queries. */
import test from 'ava';
import { SimulatedCluster } from '../../lib/simulator.ts';
import { listOf } from '../helpers/runner/list-of.ts';

const suspicious = { code: 'RINGLET_SUSPICIOUS_CALL' };

test('every method rejects a unique lookup of null, but accepts it in `anyOf`', async (t) => {
  const cluster = SimulatedCluster.open({ nodes: 1 });
  const users = cluster.map<object>('users', {
    indexes: {
      byToken: { fields: 'token', unique: true },
      byName: { fields: ['token', 'name'], unique: true },
    },
  });
  const query = { index: 'byToken', equals: null };
  const calls = [
    () => users.first(query),
    () => users.page(query),
    () => users.page({ ...query, filter: () => true }),
    () => users.count(query),
    () => listOf(users.values(query)),
    () => users.clear(query),
    () => users.updateMany(() => ({}), query),
    () => cluster.transaction((tx) => tx.map(users).count(query)),
    () => users.count({ index: 'byName', equals: [null, 'root'] }),
  ];
  await cluster.settle(users.set('admin', { token: null, name: 'root' }));
  for (const call of calls)
    await t.throwsAsync(cluster.settle<unknown>(call()), { ...suspicious, message: /not unique/ });
  t.is(await cluster.settle(users.count({ index: 'byToken', anyOf: [null] })), 1);
  t.is(await cluster.settle(users.count({ index: 'byName', equals: null })), 1);
});

test('the type of a later field is not compared with that of other leading values', async (t) => {
  const cluster = SimulatedCluster.open({ nodes: 1 });
  const traits = cluster.map('traits', { indexes: { byTrait: ['name', 'value'] } });
  const count = (...equals: [string, number]) =>
    cluster.settle(traits.count({ index: 'byTrait', equals }));
  for (let at = 0; at < 10; at++) {
    await cluster.settle(traits.set(`k${at}`, { name: 'color', value: 'red' }));
    t.is(await count('size', 5), 0);
    await t.throwsAsync(count('color', 5), suspicious);
  }
});

test('polling an empty index causes no extra requests, and a write ends that', async (t) => {
  const cluster = SimulatedCluster.open({ nodes: 3 });
  const tasks = cluster.map('tasks', { indexes: { due: 'due' } });
  const query = { index: 'due', equals: 9 };
  const spansOf = async (mixedTypes: boolean): Promise<number> =>
    (await cluster.settle(cluster.trace(() => tasks.page({ ...query, mixedTypes })))).spans.length;
  await spansOf(true);
  const unchecked = await spansOf(true);
  t.true((await spansOf(false)) > unchecked);
  for (let round = 0; round < 3; round++) await spansOf(false);
  t.is(await spansOf(false), unchecked);
  await cluster.settle(cluster.map('tasks').set('k', { due: 'today' }));
  await t.throwsAsync(cluster.settle(tasks.page(query)), suspicious);
});

test('a map object that has removed an index without declaring it follows the next definition', async (t) => {
  const cluster = SimulatedCluster.open({ nodes: 1 });
  const plain = cluster.map('m');
  for (const path of ['a', 'b']) {
    await cluster.settle(cluster.map('m', { indexes: { i: path } }).set('k', { a: 1, b: 1 }));
    t.is(await cluster.settle(plain.count({ index: 'i' })), 1);
    await cluster.settle(plain.removeIndex('i'));
  }
});

test('the cursor of `updateMany` resumes a range with another end, but no wider or disjoint one', async (t) => {
  const cluster = SimulatedCluster.open({ nodes: 1 });
  const map = cluster.map('m', { indexes: { n: 'n' } });
  await cluster.settle(map.setMany(['a', 'b', 'c'].map((key, n) => [key, { n }])));
  const resume = async (first: object, second: object): Promise<unknown> => {
    const cursors: (string | null)[] = [];
    const onProgress = (progress: { cursor: string | null }) => cursors.push(progress.cursor);
    await cluster.settle(map.updateMany(() => undefined, { ...first, onProgress }));
    return cluster.settle(map.updateMany(() => undefined, { ...second, cursor: cursors[0] }));
  };
  const byN = (bounds: object) => ({ index: 'n', ...bounds });
  for (const [first, second] of [
    [{ prefix: 'b' }, {}],
    [{ gt: 'a' }, { gte: 'a' }],
    [byN({ gte: 1 }), byN({})],
    [byN({ lt: 1 }), byN({ gte: 1 })],
  ] as const)
    await t.throwsAsync(resume(first, second), { ...suspicious, message: /another range/ });
  for (const [first, second] of [
    [{ prefix: 'b' }, { gte: 'b' }],
    [{}, { gte: 'b' }],
    [byN({ gte: 1, lte: 1 }), byN({ gte: 1, lte: 1 })],
    [byN({ gte: 0, lt: 2 }), byN({ gte: 1, lt: 3 })],
  ] as const)
    await t.notThrowsAsync(resume(first, second));
});

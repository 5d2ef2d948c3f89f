/** The recipes of `docs/indexes.md` are correct with concurrent callers, and across a restart. */
import { Ajv } from 'ajv';
import type { ClusterMap, ListedItem, MapKey, Page } from '../../../lib/index.ts';
import { acrossRestart, upTo } from '../../helpers/docs/concurrent-callers.ts';
import { statementsOf } from '../../helpers/docs/page-statements.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import test from '../../helpers/runner/serial.ts';

const section = (heading: string) => statementsOf('docs/indexes.md', heading);
const orderOf = (status: string, total: number) => ({
  customer: { id: 'ann' },
  status,
  total,
  tags: [],
});

type Maps<Name extends string> = Record<Name, ClusterMap<object, MapKey>>;

for (const [heading, name, itemOf] of [
  ['Unique indexes', 'members', () => ({ email: 'ann@example.com' })],
  [
    'Case-insensitive indexes',
    'logins',
    (caller: number) => ({ handle: caller % 3 ? 'Zoë' : 'ZOË' }),
  ],
  ['Partial indexes', 'teams', () => ({ name: 'Sales' })],
] as const) {
  test(`${heading}: one caller gets a unique value`, async (t) => {
    await acrossRestart(t, async ({ concurrently, round }) => {
      const codes = await concurrently(async (cluster, caller) => {
        const map = (await section(heading)<Maps<string>>({ cluster }, `const ${name}`))[name]!;
        return map.set(`${caller}`, itemOf(caller)).then(
          () => [],
          ({ code }) => code,
        );
      });
      t.deepEqual(codes.flat(), Array(round === 1 ? 9 : 10).fill('RINGLET_UNIQUE_VIOLATION'));
    });
  });
}

test('first() and set() in a transaction find or create one item', async (t) => {
  const run = section('Unique indexes');
  const keys = new Set<MapKey>();
  await acrossRestart(t, async ({ concurrently }) => {
    await concurrently(async (cluster, caller) => {
      const { members } = await run<Maps<'members'>>({ cluster }, 'const members');
      const key = await cluster.transaction(async (tx) => {
        const { found } = await run<{ found?: ListedItem<object> }>(
          { members: tx.map(members) },
          'const found',
        );
        if (found === undefined)
          await tx.map(members).set(`${caller}`, { email: 'ann@example.com' });
        return found?.key ?? `${caller}`;
      });
      keys.add(key);
    });
  });
  t.is(keys.size, 1);
});

test('a cursor from before the restart skips no item while others are added', async (t) => {
  const run = section('Pagination');
  type Pages = Maps<'orders'> & Record<'first' | 'second', Page<ListedItem<object>>>;
  let first: Pages['first'] | undefined;
  await acrossRestart(t, async ({ cluster, concurrently }) => {
    const { orders } = await run<Pages>({ cluster }, 'const orders');
    await orders.setMany([
      ['a', orderOf('open', 2)],
      ['b', orderOf('open', 1)],
    ]);
    first ??= (await run<Pages>({ orders }, 'const query', 'const first')).first;
    await concurrently(async (cluster, caller) => {
      const scope = await run<Pages>({ cluster, first }, 'const orders', 'const query');
      await scope.orders.set(`${caller}`, orderOf('open', 2 + caller));
      const { second } = await run<Pages>(scope, 'const second');
      t.like(second, { items: [{ key: 'b' }], cursor: null });
    });
  });
});

test('the results of a query are updated and deleted once', async (t) => {
  const run = section('Update or delete the results of a query');
  await acrossRestart(t, async ({ cluster, concurrently, round }) => {
    const { orders } = await run<Maps<'orders'>>({ cluster }, 'const orders');
    const statuses = ['paid', 'canceled', 'open'];
    await orders.setMany(upTo(60).map((id) => [`${round}/${id}`, orderOf(statuses[id % 3]!, id)]));
    const results = await concurrently((cluster) =>
      run({ cluster }, 'const orders', 'await orders.updateMany', 'console.log'),
    );
    t.is(
      results.reduce((sum, { printed }) => sum + Number(printed[0]![0]), 0),
      20,
    );
    t.is(await orders.count({ index: 'byStatus', equals: 'shipped' }), round * 20);
    t.is(await orders.count(), round * 40);
  });
});

test('concurrent callers add one index and remove another', async (t) => {
  const run = section('Add, change or remove an index');
  await acrossRestart(t, async ({ cluster, concurrently, round }) => {
    const { orders } = await run<Maps<'orders'>>({ cluster }, 'const orders');
    await orders.setMany(upTo(50).map((id) => [`${round}/${id}`, orderOf('open', id)]));
    const results = await concurrently((cluster) =>
      // The new release of the application no longer declares the index that it removes.
      run(
        { orders: cluster.map('orders') },
        'const withTotals',
        'console.log(await withTotals',
        'await orders.removeIndex',
        'console.log(await orders',
      ),
    );
    for (const { printed } of results)
      t.deepEqual(printed, [[round * 21], [['byCustomer', 'byStatus', 'byTotal']]]);
  });
});

test('concurrent runs of a schema migration convert all items, and lose no write', async (t) => {
  const run = section('Migrate a schema');
  await acrossRestart(t, async ({ cluster, concurrently, round }) => {
    const users = cluster.map<object>('users');
    if (round === 1)
      await users.setMany(upTo(50).map((id) => [`${id}`, { name: 'Ann', city: `${id}` }]));
    await concurrently(async (cluster, caller) => {
      const rename = cluster
        .map<object>('users')
        .update(`${caller}`, (user) => ({ ...user, name: 'Bob' }));
      await Promise.all([
        run({ cluster }, round - 1, 'const users', 'await users.updateMany'),
        rename,
      ]);
    });
    t.is(await users.count({ index: 'byAddress' }), 50);
    if (round === 1) return;
    t.deepEqual(
      await users.getMany(upTo(50).map(String)),
      upTo(50).map((id) => ({ name: id <= 20 ? 'Bob' : 'Ann', address: { city: `${id}` } })),
    );
  });
});

test('concurrent and repeated conversions of keys copy all items', async (t) => {
  const run = section('Convert keys and helper fields');
  const expiresMs = Date.now() + 3_600_000;
  await acrossRestart(t, async ({ cluster, concurrently, round }) => {
    const open = ['const padded', 'const lines'];
    const { padded, lines } = await run<Maps<'padded' | 'lines'>>({ cluster }, ...open);
    if (round === 1)
      await padded.setMany(
        upTo(50).map((id) => [['ann', `0007/00${id}`], { id }]),
        { expiresMs },
      );
    await concurrently((cluster) =>
      run(
        { cluster },
        ...open,
        'async function* converted',
        'await lines.setMany',
        'await padded.drop',
      ),
    );
    t.like(
      await listOf(lines.items()),
      upTo(50).map((id) => ({ key: ['ann', 7, id], value: { id }, expiresMs })),
    );
    t.deepEqual([await padded.count(), await lines.count()], [0, 50]);
  });
});

test('a validating codec rejects only the invalid writes', async (t) => {
  const run = section('Validate values with a schema');
  await acrossRestart(t, async ({ cluster, concurrently, round }) => {
    await concurrently(async (cluster, caller) => {
      const scope = await run<Maps<'validOrders'>>(
        { cluster, Ajv },
        'const isValid',
        'const plain',
        'function encode',
        'const validOrders',
      );
      const [{ printed }] = await Promise.all([
        run(scope, 'console.log'),
        scope.validOrders.set(`${caller}`, orderOf('open', 1)),
      ]);
      t.deepEqual(printed, [['RINGLET_VALUE_TYPE']]);
    });
    t.is(await cluster.map('orders').count(), round * 10);
  });
});

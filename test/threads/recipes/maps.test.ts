/** The recipes of `docs/maps.md` are correct with concurrent callers, and across a restart. */
import type { ClusterMap, UpdateProgress } from '../../../lib/index.ts';
import { followMessages, openChat } from '../../helpers/docs/chat-recipe.ts';
import { acrossRestart, upTo } from '../../helpers/docs/concurrent-callers.ts';
import { statementsOf } from '../../helpers/docs/page-statements.ts';
import test from '../../helpers/runner/serial.ts';

const section = (heading: string) => statementsOf('docs/maps.md', heading);
const sorted = (numbers: number[]) => numbers.toSorted((one, other) => one - other);

test('the counter loses no increment', async (t) => {
  const run = section('Atomic updates');
  const counts: number[] = [];
  await acrossRestart(t, async ({ concurrently }) => {
    await concurrently(async (cluster) => {
      const { increment } = await run<{ increment(): Promise<number> }>(
        { cluster },
        'const views',
        'const increment',
      );
      for (const _ of upTo(5)) counts.push(await increment());
    });
  });
  t.deepEqual(sorted(counts), upTo(100));
});

test('the booking function never oversells', async (t) => {
  const run = section('Transactions');
  await acrossRestart(t, async ({ concurrently, round }) => {
    const results = await concurrently(async (cluster, caller) => {
      const { book } = await run<{ book(id: string, show: string): Promise<boolean> }>(
        { cluster },
        'const seats',
        'function book',
      );
      return [await book(`${caller}a`, 'Hamlet'), await book(`${caller}b`, 'Hamlet')];
    });
    t.is(results.flat().filter(Boolean).length, round === 1 ? 10 : 0);
  });
});

test('a client that resumes its watch receives all sequential IDs in order', async (t) => {
  const ids: number[] = [];
  await acrossRestart(t, async ({ concurrently, round }) => {
    const [lastId, endId] = [(round - 1) * 90, round * 100];
    const received = await concurrently(async (cluster, caller) => {
      const chat = await openChat(cluster);
      const send = async () => {
        for (const _ of upTo(10)) {
          const id = await chat.send('general', 'Hello');
          ids.push(id);
          if (id > 8) await chat.messages.set(['general', id - 8], 'Edited');
        }
      };
      const perWatch = [1, 7, 1000][caller % 3]!;
      return (await Promise.all([followMessages(chat, { lastId, endId, perWatch }), send()]))[0];
    });
    for (const one of received) t.deepEqual(one, upTo(endId).slice(lastId));
  });
  t.deepEqual(sorted(ids), upTo(200));
});

test('transfers never overdraw an account, and snapshots see their total', async (t) => {
  const run = section('Transactions on known keys');
  const sum = section('Consistent reads and snapshots');
  await acrossRestart(t, async ({ cluster, concurrently, round }) => {
    const { accounts } = await run<{ accounts: ClusterMap<number> }>(
      { cluster },
      'const accounts',
      'await accounts.set',
    );
    const results = await concurrently(async (cluster) => {
      const scope = await run<{ accounts: ClusterMap<number> }>({ cluster }, 'const accounts');
      const transfer = run(scope, 'await cluster.transaction').then(
        () => 'done',
        (error: Error) => error.message,
      );
      // The example also writes to the map that it reads, which would change the total.
      const balances = Object.assign(cluster.map('accounts'), { set() {} });
      const { total } = await sum<{ total: number }>({ cluster, balances }, 'const total');
      t.is(total, round * 50);
      return transfer;
    });
    t.deepEqual(results.sort(), [...Array(5).fill('Insufficient funds'), ...Array(5).fill('done')]);
    t.deepEqual(await accounts.getMany(['alice', 'bob']), [0, round * 50]);
  });
});

test('one compare-and-set wins, also with a version from before the restart', async (t) => {
  const run = section('Compare-and-set');
  let version: string | undefined;
  await acrossRestart(t, async ({ cluster, concurrently }) => {
    const read = () => run<{ version: string }>({ cluster }, 'const carts', 'const { version }');
    version ??= (await read()).version;
    const results = await concurrently((cluster) =>
      run({ cluster, version }, 'const carts', 'try'),
    );
    t.is(results.filter(({ printed }) => printed.length === 0).length, 1);
    ({ version } = await read());
  });
});

test('updates with keepExpiry lose no increment and keep the expiry', async (t) => {
  const run = section('TTL and expiry');
  const expiresMs = Date.now() + 3_600_000;
  await acrossRestart(t, async ({ cluster, concurrently, round }) => {
    const { visits } = await run<{ visits: ClusterMap<number> }>({ cluster }, 'const visits');
    await visits.add('bob', 0, { expiresMs });
    await concurrently((cluster) =>
      run({ cluster }, 'const visits', "await visits.update('bob'", "await visits.update('alice'"),
    );
    t.like(await visits.entry('bob'), { value: round * 10, expiresMs });
  });
});

test('concurrent runs of updateMany change each item once', async (t) => {
  const run = section('Update many items');
  await acrossRestart(t, async ({ cluster, concurrently, round }) => {
    const stock = cluster.map<number>('stock');
    await stock.setMany(upTo(90).map((id) => [`${round}/${id}`, [0, 12, 80][id % 3]!]));
    const results = await concurrently((cluster) =>
      run<{ result: UpdateProgress }>({ cluster }, 'const stock', 'const result'),
    );
    const totalOf = (name: 'updated' | 'deleted') =>
      results.reduce((sum, { result }) => sum + result[name], 0);
    t.deepEqual(
      [totalOf('updated'), totalOf('deleted'), await stock.count()],
      [30, 30, round * 60],
    );
  });
});

test('each watch that is ready sees a write', async (t) => {
  const run = section('Watch for changes');
  await acrossRestart(t, async ({ concurrently }) => {
    const results = await concurrently((cluster) =>
      run(
        { cluster },
        'const carts',
        'const changes',
        'await changes.ready',
        "await carts.set('bob'",
        'for await',
      ),
    );
    for (const { printed } of results) t.like(printed, [{ 0: 'bob', 2: { items: ['ink'] } }]);
  });
});

test('a lease from add() with a TTL has one holder', async (t) => {
  await acrossRestart(t, async ({ concurrently, round }) => {
    const results = await concurrently((cluster, caller) =>
      cluster.map('leases').add('report', caller, { ttlMs: 3_600_000 }),
    );
    t.is(results.filter(Boolean).length, round === 1 ? 1 : 0);
  });
});

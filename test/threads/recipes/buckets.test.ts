/** The recipes of `docs/buckets.md` are correct with concurrent callers, and across a restart. */
import { randomUUID } from 'node:crypto';
import type { Bucket, Counters } from '../../../lib/index.ts';
import { acrossRestart, CALLER_COUNT, upTo } from '../../helpers/docs/concurrent-callers.ts';
import { statementsOf } from '../../helpers/docs/page-statements.ts';
import test from '../../helpers/runner/serial.ts';

const section = (heading: string) => statementsOf('docs/buckets.md', heading);

test('concurrent merges of siblings neither lose nor repeat a value', async (t) => {
  const run = section('Siblings and contexts');
  const merge = [
    'const { siblings, context }',
    'const products',
    "await notes.put('shopping', [...products]",
  ];
  await acrossRestart(t, async ({ cluster, concurrently, round }) => {
    await concurrently(async (cluster, caller) => {
      const scope = await run<{ notes: Bucket<string> }>({ cluster }, 'const notes');
      await scope.notes.put('shopping', `${caller}`);
      await run(scope, ...merge);
    });
    const { notes } = await run<{ notes: Bucket<string> }>({ cluster }, 'const notes', ...merge);
    const words = (await notes.get('shopping')).value!.split(', ');
    t.deepEqual(
      words.sort(),
      upTo(round * 10)
        .map(String)
        .sort(),
    );
  });
});

test('the cart resolver keeps all additions and removals', async (t) => {
  const run = section('Resolve conflicts automatically');
  type Scope = { carts: Bucket<Record<string, string | null>> };
  const open = (cluster: object) => run<Scope>({ cluster }, 'function mergeCarts', 'const carts');
  await acrossRestart(t, async ({ cluster, concurrently, round }) => {
    await concurrently(async (cluster, caller) => {
      const { carts } = await open(cluster);
      const [kept, removed] = [randomUUID(), randomUUID()];
      await carts.update('cart:1', (cart) => ({ ...cart, [kept]: `${caller}`, [removed]: 'book' }));
      await carts.update('cart:1', (cart) => ({ ...cart, [removed]: null }));
    });
    const { printed } = await run(await open(cluster), 'const { value', 'console.log');
    t.deepEqual(
      (printed[0]![0] as string[]).sort(),
      upTo(round * 10)
        .map(String)
        .sort(),
    );
  });
});

test('the cart example loses no item', async (t) => {
  const run = statementsOf('examples/cart.ts');
  const open = (cluster: object) =>
    run<{ carts: Bucket<string[]> }>({ cluster }, 'const mergeCarts', 'const carts');
  await acrossRestart(t, async ({ cluster, concurrently, round }) => {
    await concurrently(async (cluster, caller) =>
      (await open(cluster)).carts.update('ada', (cart = []) => [...cart, `${caller}`]),
    );
    const { value } = await (await open(cluster)).carts.get('ada');
    t.deepEqual(
      value!.sort(),
      upTo(round * 10)
        .map(String)
        .sort(),
    );
  });
});

test('counters lose no addition', async (t) => {
  const run = section('Counters');
  await acrossRestart(t, async ({ cluster, concurrently, round }) => {
    await concurrently((cluster) =>
      run(
        { cluster },
        'const pageViews',
        "await pageViews.add('/home', 3",
        "await pageViews.add('/home', -1",
      ),
    );
    const { pageViews } = await run<{ pageViews: Counters }>({ cluster }, 'const pageViews');
    t.is(await pageViews.get('/home'), round * 20);
  });
});

test('a read from one replica sees a write to all three', async (t) => {
  const run = section('Choose a quorum');
  await acrossRestart(t, async ({ concurrently }) => {
    const results = await concurrently((own, caller) => {
      // Concurrent writes of one key may become siblings, so each caller has its own bucket.
      const cluster = {
        bucket: (name: string, options: object) => own.bucket(`${name} ${caller % 10}`, options),
      };
      return run({ cluster }, 'const orders', 'await orders.set', 'console.log');
    });
    for (const { printed } of results) t.deepEqual(printed, [['book']]);
  });
});

test('a resumed session reads its own write, which replaces those of earlier sessions', async (t) => {
  const run = section('Sessions');
  await acrossRestart(t, async ({ concurrently }) => {
    const results = await concurrently((cluster) =>
      run(
        { cluster },
        'const notes',
        'const session',
        "await notes.get('gift'",
        "await notes.put('gift'",
        'const resumed',
        "console.log((await notes.get('gift'",
      ),
    );
    for (const { printed } of results) {
      const siblings = printed[0]![0] as string[];
      t.true(siblings.includes('vase') && siblings.length <= CALLER_COUNT, `${siblings}`);
    }
  });
});

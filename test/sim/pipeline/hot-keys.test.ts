/** Tests that a reservation delays others only briefly. */
import test from 'ava';
import type { Transaction } from '../../../lib/index.ts';
import { type Fixture, openPipeline, outcomesOf, pipelineTest, WRITE_MS } from './fixture.ts';

for (const [name, delayMs, outcome] of [
  ['a slow callback', 2000, 4],
  ['a client that never responds', 3_000_000, 'failed'],
] as const) {
  pipelineTest(
    `${name} loses its reservation of a hot key`,
    async (t, { cluster, inOrder, increment, increments, time }) => {
      const others = async () => {
        const startMs = time.nowMs;
        const values = await Promise.all(increments(3));
        t.true(time.nowMs - startMs < 4 * WRITE_MS);
        return values.sort();
      };
      t.deepEqual(await inOrder(() => increment('a', () => cluster.sleep(delayMs)), others), [
        outcome,
        [1, 2, 3],
      ]);
    },
  );
}

pipelineTest(
  'transactions that take hot keys in opposite orders do not deadlock',
  async (t, { cluster, increment, numbers, time }) => {
    const both = (first: string, second: string) =>
      increment(first, async (tx) => {
        await cluster.sleep(5);
        await tx.map(numbers).update(second, (value) => value! + 1);
      });
    const startMs = time.nowMs;
    await Promise.all([both('a', 'b'), both('b', 'a')]);
    t.true(time.nowMs - startMs < 6 * WRITE_MS);
    t.deepEqual(await numbers.getMany(['a', 'b']), [2, 2]);
  },
);

pipelineTest(
  'read-only transactions queue at a hot key only until they outnumber the writers',
  async (t, { cluster, inOrder, increment, numbers, time }) => {
    const read = async () => {
      const startMs = time.nowMs;
      await cluster.transaction((tx) => tx.map(numbers).get('a'));
      return time.nowMs - startMs < 10 ? 'at once' : 'later';
    };
    const write = () => increment('a', () => cluster.sleep(15)).then(() => 'written');
    t.is((await inOrder(write, write, write, read)).at(-1), 'later');
    for (let count = 0; count < 4; count++) await read();
    // Conflicts no longer make the key hot.
    await Promise.all([write(), write(), write()]);
    t.is((await inOrder(write, write, write, read)).at(-1), 'at once');
  },
);

pipelineTest(
  'writers run once, although read-only transactions share their helper function',
  async (t, { inTransaction, increments, numbers, seen }) => {
    for (const key of 'cccccccca') await inTransaction((tx) => tx.map(numbers).get(key));
    await Promise.all(increments(10));
    t.is(seen.length, 10);
  },
);

/** Starts a transaction that reads the hot key `a`, and then stays busy for 8 seconds. */
function holdHotKey({ cluster, inTransaction, numbers }: Fixture): Promise<unknown> {
  const busy = inTransaction(async (tx) => {
    await tx.map(numbers).get('a');
    for (let count = 0; count < 800; count++)
      await cluster.sleep(10).then(() => tx.map(numbers).get('c'));
  });
  return Promise.race([busy, cluster.sleep(20)]);
}

pipelineTest('a first attempt waits for only a quarter of its timeout', async (t, fixture) => {
  const { cluster, numbers } = fixture;
  await holdHotKey(fixture);
  t.is(await cluster.transaction((tx) => tx.map(numbers).get('a'), { timeoutMs: 400 }), 0);
});

pipelineTest('a first attempt at a hot key does not delay plain writes', async (t, fixture) => {
  await holdHotKey(fixture);
  await t.notThrowsAsync(fixture.numbers.set('a', 1, { timeoutMs: 3 * WRITE_MS }));
});

pipelineTest('a busy first attempt does not keep its hot key from a retry', async (t, fixture) => {
  const { attemptsOf, numbers, outside, time } = fixture;
  await holdHotKey(fixture);
  const startMs = time.nowMs;
  await attemptsOf(async (tx, attempt) => {
    await tx.map(numbers).update('b', (value) => value! + 1);
    await tx.map(numbers).set('a', 1);
    if (attempt === 1) await outside(() => numbers.set('b', 0));
  });
  t.true(time.nowMs - startMs < 4000);
});

pipelineTest(
  'a read-only transaction succeeds while a write of its hot key is in doubt',
  async (t, { inTransaction, numbers, script }) => {
    script('a', ...Array.from({ length: 20 }, () => 'in doubt' as const));
    t.deepEqual(await outcomesOf([numbers.update('a', () => 1)]), ['in doubt']);
    t.is(await inTransaction((tx) => tx.map(numbers).get('a')), 0);
  },
);

pipelineTest(
  'an idle first attempt does not block a retry',
  async (t, { cluster, attemptsOf, inOrder, increment, numbers, outside }) => {
    const retry = () =>
      attemptsOf(async (tx, attempt) => {
        await tx.map(numbers).update('a', (value) => value! + 10);
        if (attempt === 1) await outside(() => numbers.set('a', 0));
      }).then(() => cluster.nowMs < endMs);
    const endMs = cluster.nowMs + 2000;
    t.deepEqual(await inOrder(() => increment('a', () => cluster.sleep(2000)), retry), [11, true]);
  },
);

/** Starts an increment of `c` that conflicts, and returns once its retry has reserved the key. */
async function startRetry(
  { increment, numbers, outside }: Fixture,
  inRetry: (tx: Transaction) => Promise<unknown>,
) {
  const reserved = Promise.withResolvers<void>();
  let attemptCount = 0;
  const call = increment('c', (tx) => {
    if (++attemptCount === 1) return outside(() => numbers.set('c', 0));
    reserved.resolve();
    return inRetry(tx);
  });
  await reserved.promise;
  return { outcome: outcomesOf([call]).then(([result]) => [result, attemptCount]) };
}

for (const waiter of ['update', 'transaction'])
  pipelineTest(`an idle retry loses its reservation to a waiting ${waiter}`, async (t, fixture) => {
    const { increment, numbers, time } = fixture;
    const resumed = Promise.withResolvers<void>();
    const { outcome } = await startRetry(fixture, () => resumed.promise);
    const startMs = time.nowMs;
    t.is(
      await (waiter === 'update' ? numbers.update('c', (value) => value! + 1) : increment('c')),
      1,
    );
    t.true(time.nowMs - startMs < 10 * WRITE_MS);
    resumed.resolve();
    t.deepEqual(await outcome, [2, 3]);
  });

pipelineTest(
  'a retry that has lost its reservation commits unless it conflicts',
  async (t, fixture) => {
    const { outcome } = await startRetry(fixture, () => fixture.cluster.sleep(3000));
    t.deepEqual(await outcome, [1, 2]);
  },
);

pipelineTest(
  'a callback that becomes slow succeeds despite constant writes',
  async (t, fixture) => {
    const { outcome } = await startRetry(fixture, () => fixture.cluster.sleep(3000));
    for (let count = 0; count < 100; count++) await fixture.numbers.set('c', 0);
    t.deepEqual(await outcome, [1, 3]);
  },
);

pipelineTest(
  'a busy retry keeps its reservation, but times out before the writes behind it',
  async (t, fixture) => {
    const { cluster, numbers, time } = fixture;
    const { outcome } = await startRetry(fixture, async (tx) => {
      for (;;) await cluster.sleep(WRITE_MS).then(() => tx.map(numbers).get(`${time.nowMs}`));
    });
    await cluster.sleep(3 * WRITE_MS);
    const startMs = time.nowMs;
    await numbers.set('c', 5);
    t.true(time.nowMs - startMs > 9000);
    t.deepEqual(await outcome, ['failed', 2]);
  },
);

test('a commit waits briefly for the transactions at its hot key', async (t) => {
  const { cluster, increment, run, sent } = await openPipeline({ isCached: true });
  await run(increment);
  sent.length = 0;
  await run(() => Promise.all([1, 2, 3].map(() => increment('a', () => cluster.sleep(2)))));
  t.deepEqual(sent, ['a']);
});

for (const reverse of [false, true]) {
  test(`transactions queue at the ${reverse ? 'last' : 'first'} item of a range`, async (t) => {
    const { inTransaction, texts, run } = await openPipeline({ isCached: true });
    await run(() =>
      texts.setMany(Array.from({ length: 400 }, (_, at) => [`seat${at}`, ''] as const)),
    );
    let attemptCount = 0;
    const take = () =>
      inTransaction(async (tx) => {
        attemptCount++;
        const { key } = (await tx.map(texts).first({ reverse }))!;
        await tx.map(texts).delete(key);
        return key;
      });
    await run(() => Promise.all([take(), take()]));
    attemptCount = 0;
    t.is(new Set(await run(() => Promise.all(Array.from({ length: 6 }, take)))).size, 6);
    t.is(attemptCount, 6);
  });
}

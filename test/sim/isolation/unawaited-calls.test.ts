/** Tests callbacks that return before their calls have ended, or that read through a snapshot. */
import test from 'ava';
import { openTuned } from '../../helpers/isolation/tuned-cluster.ts';
import { listOf } from '../../helpers/runner/list-of.ts';

test('an unawaited chain of writes commits completely', async (t) => {
  const { cluster, numbers, run } = openTuned();
  await run(async () => {
    await cluster.transaction((tx) => {
      const transfer = async (from: string) => {
        await tx.map(numbers).update(from, (balance = 10) => balance - 3);
        for (const to of ['x', 'y', 'z'])
          await tx.map(numbers).update(to, (balance = 0) => balance + 1);
      };
      for (const from of ['a', 'b']) transfer(from).catch(() => {});
    });
    t.deepEqual(await listOf(numbers.values()), [7, 7, 2, 2, 2]);
  });
});

test('an unawaited chain with a loop is atomic', async (t) => {
  const { cluster, numbers, run } = openTuned({ pageCountMax: 1 });
  await run(async () => {
    await numbers.setMany(Object.entries({ a: 1, b: 1, c: 1 }));
    const call = cluster.transaction((tx) => {
      void (async () => {
        for await (const key of tx.map(numbers).keys()) await tx.map(numbers).set(key, 2);
      })();
    });
    await t.throwsAsync(call, { code: 'RINGLET_SUSPICIOUS_CALL' });
    t.deepEqual(await listOf(numbers.values()), [1, 1, 1]);
  });
});

test('an unawaited chain whose second call fails commits nothing', async (t) => {
  const { cluster, numbers, run } = openTuned();
  await run(async () => {
    const call = cluster.transaction((tx) => {
      (async () => {
        await tx.map(numbers).update('a', () => 1);
        await tx.map(numbers).set('b', new Set() as never);
      })().catch(() => {});
    });
    await t.throwsAsync(call, { code: 'RINGLET_VALUE_TYPE' });
    t.is(await numbers.count(), 0);
  });
});

test('a lone unawaited write commits, and a call after the commit fails', async (t) => {
  const { cluster, numbers, run } = openTuned();
  await run(async () => {
    const kept = await cluster.transaction((tx) => {
      void tx.map(numbers).update('a', () => 1);
      return tx.map(numbers);
    });
    for (const call of [() => kept.set('b', 2), () => kept.get('a'), () => listOf(kept.keys())]) {
      await t.throwsAsync(call, { code: 'RINGLET_CLOSED' });
    }
    t.deepEqual(await listOf(numbers.entries()), [['a', 1]]);
  });
});

test('a snapshot in a transaction is rejected only if it reads a written map', async (t) => {
  const { cluster, numbers, texts, run } = openTuned();
  const balance = async () => (await cluster.snapshot((view) => view.map(numbers).get('a'))) ?? 0;
  await run(async () => {
    await cluster.transaction(async (tx) => tx.map(texts).set('a', String(await balance())));
    const deposit = cluster.transaction(async (tx) =>
      tx.map(numbers).set('a', (await balance()) + 1),
    );
    await t.throwsAsync(deposit, { code: 'RINGLET_SUSPICIOUS_CALL' });
    t.is(await balance(), 0);
  });
});

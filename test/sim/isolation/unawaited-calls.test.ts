/** Tests callbacks that return before their calls have ended, or that read through a snapshot. */
import test from 'ava';
import { openTuned } from '../../helpers/isolation/tuned-cluster.ts';
import { listOf } from '../../helpers/runner/list-of.ts';

const BYPASSED = 'RINGLET_TRANSACTION_BYPASSED';

for (const strictMode of [false, true]) {
  const mode = strictMode ? 'strict mode' : 'default mode';

  test(`${mode}: an unawaited chain of writes commits completely`, async (t) => {
    const { cluster, numbers, warnings, run } = openTuned({ strictMode });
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
      t.deepEqual(warnings, [BYPASSED]);
    });
  });

  test(`${mode}: an unawaited chain with a loop is atomic`, async (t) => {
    const { cluster, numbers, run } = openTuned({ strictMode, pageCountMax: 1 });
    await run(async () => {
      await numbers.setMany(Object.entries({ a: 1, b: 1, c: 1 }));
      const call = cluster.transaction((tx) => {
        void (async () => {
          for await (const key of tx.map(numbers).keys()) await tx.map(numbers).set(key, 2);
        })();
      });
      await (strictMode ? t.throwsAsync(call, { code: 'RINGLET_SUSPICIOUS_CALL' }) : call);
      t.deepEqual(await listOf(numbers.values()), strictMode ? [1, 1, 1] : [2, 2, 2]);
    });
  });

  test(`${mode}: an unawaited chain whose second call fails commits nothing`, async (t) => {
    const { cluster, numbers, run } = openTuned({ strictMode });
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

  test(`${mode}: a lone unawaited write commits, and a call after the commit fails and warns`, async (t) => {
    const { cluster, numbers, warnings, run } = openTuned({ strictMode });
    await run(async () => {
      const kept = await cluster.transaction((tx) => {
        void tx.map(numbers).update('a', () => 1);
        return tx.map(numbers);
      });
      t.is(warnings.length, 0);
      for (const call of [() => kept.set('b', 2), () => kept.get('a'), () => listOf(kept.keys())]) {
        await t.throwsAsync(call, { code: 'RINGLET_CLOSED' });
        t.is(warnings.splice(0)[0], BYPASSED);
      }
      t.deepEqual(await listOf(numbers.entries()), [['a', 1]]);
    });
  });

  test(`${mode}: a snapshot in a transaction is reported only if it reads a written map`, async (t) => {
    const { cluster, numbers, texts, warnings, run } = openTuned({ strictMode });
    const balance = async () => (await cluster.snapshot((view) => view.map(numbers).get('a'))) ?? 0;
    await run(async () => {
      await cluster.transaction(async (tx) => tx.map(texts).set('a', String(await balance())));
      t.is(warnings.length, 0);
      const deposit = cluster.transaction(async (tx) =>
        tx.map(numbers).set('a', (await balance()) + 1),
      );
      await (strictMode ? t.throwsAsync(deposit, { code: 'RINGLET_SUSPICIOUS_CALL' }) : deposit);
      t.deepEqual([await balance(), warnings], strictMode ? [0, []] : [1, [BYPASSED]]);
    });
  });
}

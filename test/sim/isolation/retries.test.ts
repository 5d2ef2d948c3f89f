/** Tests that a retry blocks only the writes on which it conflicts. */
import test from 'ava';
import { keyAt, openTuned, readPaths, upTo } from '../../helpers/isolation/tuned-cluster.ts';

for (const [path, tuning] of readPaths) {
  test(`${path}: a retry blocks the writers of its index range, and no others`, async (t) => {
    const { rows, attemptsOf, isBlocked, run } = openTuned(tuning);
    await run(async () => {
      await rows.set('leaving', { value: 1 });
      const count = await attemptsOf(async (tx, attempt) => {
        await tx.map(rows).count({ index: 'value', equals: 1 });
        t.false(await isBlocked(() => rows.set(`other ${attempt}`, { value: 2 })));
        t.is(await isBlocked(() => rows.set(`same ${attempt}`, { value: 1 })), attempt > 1);
        if (attempt > 1) t.true(await isBlocked(() => rows.delete('leaving')));
        await tx.map(rows).set('own', { value: 1 });
      });
      t.is(count, 2);
    });
  });
}

test('a retry with 1,200 keys does not block a key between them [slow]', async (t) => {
  const { numbers, attemptsOf, isBlocked, run } = openTuned();
  const count = await run(() =>
    attemptsOf(async (tx, attempt) => {
      await tx.map(numbers).get(keyAt(0));
      await tx.map(numbers).setMany(upTo(1200).map((at) => [keyAt(2 * at), at]));
      t.false(await isBlocked(() => numbers.set(keyAt(601), 0)));
      t.is(await isBlocked(() => numbers.set(keyAt(0), 0)), attempt > 1);
    }),
  );
  t.is(count, 2);
});

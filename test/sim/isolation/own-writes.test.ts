/** Tests which of a transaction's own writes its listings see. */
import test from 'ava';
import {
  keyAt,
  openTuned,
  readPaths,
  rowsUpTo,
  upTo,
} from '../../helpers/isolation/tuned-cluster.ts';
import { listOf } from '../../helpers/runner/list-of.ts';

for (const [path, tuning] of readPaths) {
  for (const [count, pageCountMax] of [
    [5, undefined],
    [9, 2],
    [140, undefined],
  ] as const) {
    test(`${path}: a loop over ${count} items does not meet its own writes`, async (t) => {
      const { cluster, rows, run } = openTuned({ ...tuning, pageCountMax });
      await run(async () => {
        await rows.setMany(rowsUpTo(count));
        await cluster.transaction(async (tx) => {
          const own = tx.map(rows);
          const seen = [];
          for await (const [key, { value }] of own.entries({ index: 'value', lt: 2000 })) {
            seen.push(value);
            await own.set(key, { value: value + 1000 });
          }
          t.deepEqual(seen.splice(0), upTo(count));
          for await (const { value } of own.values()) {
            seen.push(value - 1000);
            await own.delete(keyAt(count - 1));
            await own.set(keyAt(count - 2), { value: -1 });
            await own.set('z', { value: -1 });
          }
          t.deepEqual(seen, upTo(count));
        });
      });
    });
  }

  test(`${path}: a listing sees exactly the writes that precede its first step`, async (t) => {
    for (const query of [{}, { index: 'value' as const }]) {
      const { cluster, rows, run } = openTuned({ ...tuning, pageCountMax: 1 });
      await run(() =>
        cluster.transaction(async (tx) => {
          const own = tx.map(rows);
          const keys = own.keys(query);
          await own.setMany([
            ['b', { value: 2 }],
            ['c', { value: 3 }],
          ]);
          const [first, count] = await Promise.all([
            keys.next(),
            own.count(query),
            own.set('a', { value: 1 }),
          ]);
          await own.delete('c');
          t.deepEqual(await listOf(own.keys(query)), ['a', 'b']);
          t.deepEqual([count, first.value, ...(await listOf(keys))], [2, 'b', 'c']);
        }),
      );
    }
  });

  test(`${path}: an own write that has already expired does not count toward a limit`, async (t) => {
    const { cluster, rows, run } = openTuned({ ...tuning });
    await run(async () => {
      await rows.set('z', { value: 100 });
      const expiresMs = cluster.wallMs;
      await cluster.sleep(10);
      await cluster.transaction(async (tx) => {
        const own = tx.map(rows);
        await own.setMany(rowsUpTo(20), { expiresMs });
        await own.set('live', { value: 50 });
        t.is((await own.first())?.key, 'live');
        t.is((await own.first({ index: 'value' }))?.key, 'live');
      });
    });
  });
}

test('a write that keeps the expiry of an item does not hide it from its own transaction', async (t) => {
  const { cluster, numbers, attemptsOf, run } = openTuned();
  const seen: unknown[] = [];
  await run(async () => {
    await numbers.set('a', 1, { ttlMs: 100 });
    await attemptsOf(async (tx) => {
      await cluster.sleep(200);
      await tx.map(numbers).updateMany((value) => value + 1);
      seen.push(await tx.map(numbers).get('a'));
    });
  });
  t.deepEqual(seen, [2, undefined]);
});

test('a loop of buffered writes takes no virtual time', async (t) => {
  const { cluster, numbers, run } = openTuned();
  await run(() =>
    cluster.transaction(async (tx) => {
      const startMs = cluster.nowMs;
      for (const value of upTo(200)) await tx.map(numbers).set('a', value);
      t.is(cluster.nowMs, startMs);
    }),
  );
});

test('a write whose expiry time has passed since the snapshot is a delete', async (t) => {
  const { cluster, numbers, run } = openTuned();
  const found = await run(() =>
    cluster.transaction(async (tx) => {
      const own = tx.map(numbers);
      await own.set('a', 1, { ttlMs: 10 });
      const { expiresMs } = await own.entry('a');
      await cluster.sleep(20);
      await own.set('b', 1, { expiresMs });
      return own.get('b');
    }),
  );
  t.is(found, undefined);
});

for (const [name, tuning] of readPaths) {
  test(`${name}: first() finds a row that is added where earlier rows were removed`, async (t) => {
    const { cluster, rows, run } = openTuned(tuning);
    for (const query of [{}, { index: 'value' }]) {
      for (const reverse of [false, true]) {
        await run(() => rows.setMany(rowsUpTo(6)));
        const popped: number[] = [];
        await run(() =>
          cluster.transaction(async (tx) => {
            const own = tx.map(rows);
            for (;;) {
              const first = await own.first({ ...query, reverse });
              if (first === undefined) return;
              await own.delete(first.key);
              if (popped.push(first.value.value) === 4)
                await own.set(keyAt(popped[2]!), { value: popped[2]! });
            }
          }),
        );
        t.deepEqual(
          popped,
          [0, 1, 2, 3, 2, 4, 5].map((value) => (reverse ? 5 - value : value)),
        );
      }
    }
  });
}

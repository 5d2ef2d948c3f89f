/** Tests transactions with an asynchronous callback in virtual time. `hermitage.test.ts` has the anomalies. */
import test from 'ava';
import type { Transaction } from '../../../lib/index.ts';
import { onceOutside, openRows } from '../../helpers/isolation/simulated-rows.ts';
import { openTuned, readPaths } from '../../helpers/isolation/tuned-cluster.ts';
import { listOf } from '../../helpers/runner/list-of.ts';

test('a transaction sees its own writes in ranges and indexes, and clears a range', async (t) => {
  const { cluster, rows, run } = openRows();
  const listOutside = onceOutside(() => listOf(rows.keys()));
  await run(async () => {
    await rows.setMany(['a', 'b', 'c1', 'c2'].map((key, value) => [key, { value }]));
    await cluster.transaction(async (tx) => {
      const own = tx.map(rows);
      await own.update('a', (row) => ({ value: row!.value + 9 }));
      t.deepEqual(
        [await own.add('c3', { value: 5 }), await own.add('c3', { value: 6 })],
        [true, false],
      );
      t.true(await own.delete('b'));
      t.deepEqual(await listOf(own.keys({ index: 'value' })), ['c1', 'c2', 'c3', 'a']);
      t.is(await own.clear({ prefix: 'c' }), 3);
      await own.setMany([['d', { value: 0 }]]);
      await own.updateMany(({ value }) => ({ value: value + 1 }));
      t.deepEqual(await listOf(own.values()), [{ value: 10 }, { value: 1 }]);
      t.deepEqual([await own.count(), await own.count({ index: 'value', equals: 1 })], [2, 1]);
      t.deepEqual(await listOutside(), ['a', 'b', 'c1', 'c2']);
    });
    t.deepEqual(await listOf(rows.keys({ index: 'value' })), ['d', 'a']);
  });
});

test('a transaction that clears a range leaves no item that was added meanwhile', async (t) => {
  const { cluster, numbers, run } = openRows();
  const addItem = onceOutside(() => numbers.set('b', 2));
  await run(async () => {
    await numbers.set('a', 1);
    await cluster.transaction((tx) => tx.map(numbers).clear().then(addItem));
    t.is(await numbers.count(), 0);
  });
});

test('concurrent transactions that count an index never exceed a quota', async (t) => {
  const { cluster, rows, run } = openRows();
  const book = (seat: number) =>
    cluster.transaction(async (tx) => {
      const taken = await tx.map(rows).count({ index: 'value', equals: 7 });
      if (taken < 5) await tx.map(rows).set(String(seat), { value: 7 });
    });
  await run(() => Promise.all(Array.from({ length: 20 }, (_, seat) => book(seat))));
  t.is(await run(() => rows.count()), 5);
});

test('200 concurrent increments of one key succeed with at most two attempts each', async (t) => {
  const { cluster, numbers, run } = openRows({ links: { latencyMs: 10 } });
  let runCount = 0;
  const increment = async (tx: Transaction) => {
    if (++runCount > 400) throw new Error('too many attempts');
    await tx.map(numbers).set('hot', ((await tx.map(numbers).get('hot')) ?? 0) + 1);
  };
  await run(() => Promise.all(Array.from({ length: 200 }, () => cluster.transaction(increment))));
  t.is(await run(() => numbers.get('hot')), 200);
});

test('a callback that hangs with a reservation blocks writes only briefly', async (t) => {
  const { cluster, numbers, run } = openRows();
  const interfere = onceOutside(() => numbers.set('hot', 1));
  const hanging = Promise.withResolvers<void>();
  let runCount = 0;
  const callback = async (tx: Transaction) => {
    await tx.map(numbers).update('hot', () => 100);
    await interfere();
    if (++runCount > 1) await new Promise(() => hanging.resolve());
  };
  await run(async () => {
    const failure = t.throwsAsync(cluster.transaction(callback, { timeoutMs: 60_000 }));
    await hanging.promise;
    const startMs = cluster.nowMs;
    await numbers.set('cold', 1);
    t.true(cluster.nowMs < startMs + 50);
    t.is(await numbers.update('hot', (count = 0) => count + 1), 2);
    t.true(cluster.nowMs > startMs + 50 && cluster.nowMs < startMs + 1000);
    t.like(await failure, { code: 'RINGLET_TIMEOUT', definite: true });
  });
});

test('the timeout of a transaction distinguishes slow nodes from a slow callback', async (t) => {
  const { cluster, numbers, run } = openRows({ links: { latencyMs: 50 } });
  const options = { timeoutMs: 20 };
  await run(async () => {
    await numbers.set('first', 1);
    const reading = cluster.transaction((tx) => tx.map(numbers).get('a'), options);
    await t.throwsAsync(reading, { code: 'RINGLET_TIMEOUT', message: /unreachable nodes/ });
    const hanging = cluster.transaction(() => new Promise(() => {}), options);
    await t.throwsAsync(hanging, { code: 'RINGLET_TIMEOUT', message: /slow work/ });
  });
});

for (const state of ['pending', 'in doubt']) {
  test(`a transaction runs again if a write of a key that it has read is ${state}`, async (t) => {
    const { cluster, numbers, drop, run } = openRows({ links: { latencyMs: 10 } });
    const interfere = onceOutside(async () => {
      if (state === 'pending') return void numbers.update('a', () => 2);
      await drop('ReplicaPut');
      t.like(await t.throwsAsync(numbers.set('a', 2, { timeoutMs: 300 })), { definite: false });
      await cluster.network.heal();
    });
    await run(async () => {
      await numbers.set('a', 1);
      await cluster.transaction(async (tx) => {
        await tx.map(numbers).set('copy', (await tx.map(numbers).get('a'))!);
        await interfere();
      });
      t.deepEqual(await numbers.getMany(['a', 'copy']), [2, 2]);
    });
  });
}

for (const read of ['get', 'count', 'index count']) {
  test(`a transaction runs again if an item of its ${read} expires before the commit`, async (t) => {
    const { cluster, rows, numbers, run } = openRows();
    await run(async () => {
      await rows.set('lease', { value: 1 }, { ttlMs: 1000 });
      const counts: number[] = [];
      await cluster.transaction(async (tx) => {
        const own = tx.map(rows);
        if (read === 'get') counts.push((await own.get('lease'))?.value ?? 0);
        else counts.push(await own.count(read === 'count' ? {} : { index: 'value' }));
        await tx.map(numbers).set('holders', counts.at(-1)!);
        await cluster.sleep(1500);
      });
      t.deepEqual([counts, await numbers.get('holders')], [[1, 0], 0]);
    });
  });
}

test('a transaction does not run again after a commit whose outcome is unknown', async (t) => {
  const { cluster, numbers, drop, run } = openRows();
  let runCount = 0;
  await run(async () => {
    await numbers.set('a', 0);
    await drop('ReplicaPut');
    const failed = cluster.transaction(async (tx) => {
      runCount++;
      await tx.map(numbers).update('a', (count = 0) => count + 1);
    });
    t.like(await t.throwsAsync(failed), { definite: false });
    await cluster.network.heal();
    t.deepEqual([runCount, await numbers.get('a')], [1, 1]);
  });
});

test('writes of one key that the callback does not await take effect in order', async (t) => {
  const { cluster, numbers, run } = openRows();
  await run(async () => {
    await numbers.setMany(Object.entries({ a: 1, b: 1, c: 1 }));
    await cluster.transaction((tx) => {
      const own = tx.map(numbers);
      void own.delete('a');
      void own.set('a', 2);
      void own.update('b', (count = 0) => count + 1);
      void own.setMany([['b', 5]]);
      void own.update('b', (count = 0) => count * 2);
      for (let index = 0; index < 3; index++) void own.update('c', (count = 0) => count + 1);
    });
    t.deepEqual(await numbers.getMany(['a', 'b', 'c']), [2, 10, 4]);
  });
});

test('a failed write aborts the transaction unless the callback handles its error', async (t) => {
  const { cluster, numbers, run } = openRows();
  const write = (isHandled: boolean) =>
    cluster.transaction(async (tx) => {
      const failed = tx.map(numbers).set('a', 1, { ttlMs: -1 });
      if (isHandled) await failed.catch(() => {});
      await tx.map(numbers).update('b', () => 1);
    });
  await run(async () => {
    await t.throwsAsync(write(false), { message: /ttlMs/ });
    t.is(await numbers.count(), 0);
    await write(true);
    t.is(await numbers.count(), 1);
  });
});

test('a transaction that writes too many items fails with a definite error', async (t) => {
  const { cluster, numbers, run } = openRows();
  const entries = Array.from({ length: 5001 }, (_, index) => [String(index), index] as const);
  const ways = [
    entries,
    entries.values(),
    [entries[0]!, ['a', undefined as never] as const].values(),
  ];
  for (const given of ways) {
    const error = await t.throwsAsync(
      run(() => cluster.transaction((tx) => tx.map(numbers).setMany(given))),
    );
    t.like(error, { definite: true });
    t.notRegex(error.message, /may have succeeded/);
  }
  t.is(await run(() => numbers.count()), 0);
});

test('use after the end, nesting, a bypassing write and invalid arguments have clear errors', async (t) => {
  const { cluster, numbers, run } = openRows();
  const fails = (callback: (tx: Transaction) => unknown, message: RegExp, options = {}) =>
    t.throwsAsync(cluster.transaction(callback, options), { message });
  await run(async () => {
    const [tx, kept] = await cluster.transaction((tx) => [tx, tx.map(numbers)] as const);
    const ended = { code: 'RINGLET_CLOSED', message: /after its callback had ended/ };
    t.throws(() => tx.map(numbers), ended);
    for (const call of [() => kept.get('a'), () => kept.count(), () => kept.set('a', 1)])
      await t.throwsAsync(call, ended);
    await fails(
      () => cluster.sleep(1).then(() => cluster.transaction(() => {})),
      /cannot be nested/,
    );
    await fails(() => cluster.sleep(1).then(() => numbers.set('a', 1)), /without `tx`/);
    await fails((tx) => tx.map('numbers' as never), /expected a map object/);
    await fails((tx) => tx.map(openRows().numbers), /another cluster/);
    await fails((tx) => tx.map(numbers).get('a', { copy: 'any' }), /cannot use `copy`/);
    await fails(() => {}, /timeoutMs/, { timeoutMs: Number.NaN });
    await fails(() => {}, /retries/, { retries: 3 });
    await fails(() => {}, /aborted/, { signal: AbortSignal.abort() });
    t.is(await numbers.count(), 0);
  });
});

type Same<One, Other> = [One, Other] extends [Other, One] ? true : false;

test('tx.map() has the types of its map', async (t) => {
  const { cluster, run } = openRows();
  const users = cluster.map<{ age: number }, string>('users');
  const age: number | undefined = await run(() =>
    cluster.transaction(async (tx) => {
      const own = tx.map(users);
      true satisfies Same<typeof own.set, typeof users.set>;
      true satisfies Same<Parameters<typeof own.get>[0], string>;
      true satisfies Same<Extract<keyof typeof own, 'clear' | 'drop' | 'watch'>, 'clear'>;
      await own.set('ann', { age: 30 });
      return (await own.get('ann'))?.age;
    }),
  );
  t.is(age, 30);
});

test('a loop and the wait for unawaited calls take no virtual time', async (t) => {
  const { cluster, numbers, run } = openRows();
  await run(() => numbers.setMany(Array.from({ length: 100 }, (_, at) => [`k${at}`, at])));
  const startMs = cluster.nowMs;
  await run(async () => {
    for await (const _ of numbers.keys());
    await cluster.transaction(async (tx) => {
      for await (const [key, value] of tx.map(numbers).entries())
        await tx.map(numbers).set(key, value + 1);
    });
  });
  t.true(cluster.nowMs - startMs < 100);
});

for (const [path, tuning] of readPaths)
  test(`a query conflicts with a later write of an item whose staged entry it has seen (${path})`, async (t) => {
    const { cluster, delays, outside, attemptsOf, run } = openTuned(tuning);
    const map = cluster.map<{ color: string; n: number }>('m', { indexes: { color: 'color' } });
    await run(async () => {
      await map.set('a', { color: 'blue', n: 0 });
      const writes: Promise<unknown>[] = [];
      await attemptsOf(async (tx, attempt) => {
        const red = (await tx.map(map).page({ index: 'color', equals: 'red' })).items[0]?.value;
        await tx
          .map(map)
          .set(red === undefined ? 'b' : 'a', { color: 'red', n: (red?.n ?? 0) + 1 });
        if (attempt > 2) return;
        delays.request = () => 500;
        // The second write of an attempt stays staged behind the first, so no node has its entry.
        for (const color of attempt === 1 ? ['green', 'red'] : ['red'])
          writes.push(outside(() => map.update('a', (old) => ({ color, n: old!.n + 10 }))));
        await cluster.sleep(50);
      });
      await Promise.all(writes);
      t.deepEqual(await map.get('a'), { color: 'red', n: 31 });
    });
  });

test('a query conflicts with an item that was added while its index was removed', async (t) => {
  const { cluster, rows, numbers, run } = openRows();
  const plain = cluster.map<{ value: number }>('rows');
  const query = { index: 'value', equals: 7 } as const;
  const addItem = onceOutside(async () => {
    await plain.removeIndex('value');
    await plain.set('a', { value: 7 });
    await plain.withIndexes({ value: 'value' }).count(query);
  });
  await run(async () => {
    await rows.count(query);
    await cluster.transaction(async (tx) => {
      const count = await tx.map(rows).count(query);
      await addItem();
      await tx.map(numbers).set('count', count);
    });
    t.is(await numbers.get('count'), 1);
  });
});

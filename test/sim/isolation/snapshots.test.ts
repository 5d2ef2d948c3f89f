/** Tests `snapshot()` in virtual time. */
import test from 'ava';
import { openRows } from '../../helpers/isolation/simulated-rows.ts';
import { listOf } from '../../helpers/runner/list-of.ts';

const expired = (message: RegExp) => ({ code: 'RINGLET_SNAPSHOT_EXPIRED', message });

test('all reads of a snapshot ignore later writes and later expiry', async (t) => {
  const { cluster, rows, run } = openRows();
  await run(async () => {
    await rows.set('changed', { value: 3 });
    await rows.set('deleted', { value: 2 });
    await rows.set('expiring', { value: 1 }, { ttlMs: 2000 });
    await rows.set('gone', { value: 4 }, { ttlMs: 100 });
    await cluster.sleep(200);
    await cluster.snapshot(async (view) => {
      await rows.set('added', { value: 0 });
      await rows.set('changed', { value: -1 });
      await rows.delete('deleted');
      await cluster.sleep(3000);
      const old = view.map(rows);
      const keys = ['changed', 'deleted', 'expiring'];
      t.deepEqual(await old.getMany(keys), [{ value: 3 }, { value: 2 }, { value: 1 }]);
      t.deepEqual([await old.has('added'), await old.has('gone')], [false, false]);
      t.like(await old.entry('expiring'), { value: { value: 1 } });
      t.deepEqual(await listOf(old.keys()), keys);
      t.deepEqual(await listOf(old.keys({ index: 'value' })), keys.toReversed());
      t.deepEqual([await old.count(), await old.count({ index: 'value', equals: 1 })], [3, 1]);
      const { items, cursor } = await old.page({ limit: 2 });
      const rest = await old.page({ limit: 2, cursor });
      t.deepEqual(
        [...items, ...rest.items].map(({ key }) => key),
        keys,
      );
    });
    t.deepEqual(await listOf(rows.keys()), ['added', 'changed']);
  });
});

test('a snapshot fails after its deadline, its signal or its callback, and cannot write', async (t) => {
  const { cluster, numbers, run } = openRows();
  await run(async () => {
    const late = cluster.snapshot(
      (view) => cluster.sleep(200).then(() => view.map(numbers).get('a')),
      { timeoutMs: 100 },
    );
    await t.throwsAsync(late, expired(/longer than its `timeoutMs`/));
    const stop = new AbortController();
    const aborted = cluster.snapshot(
      (view) => {
        const reading = view.map(numbers).count();
        stop.abort();
        return reading;
      },
      { signal: stop.signal },
    );
    await t.throwsAsync(aborted, { code: 'RINGLET_ABORTED' });
    const kept = await cluster.snapshot((view) => view.map(numbers));
    await t.throwsAsync(kept.get('a'), { code: 'RINGLET_CLOSED', message: /after its callback/ });
    const write = cluster.snapshot((view) => (view.map(numbers) as typeof numbers).set('a', 1));
    await t.throwsAsync(write, { message: /read-only/ });
  });
});

test('a snapshot fails when the replaced values exceed its memory, and the writes succeed', async (t) => {
  const { cluster, run } = openRows({
    limits: { memoryBytesMax: 128 * 2 ** 20, valueBytesMax: 2 ** 20 },
  });
  const texts = cluster.map<string>('texts');
  const keys = [...'abcdefghijkl'];
  await run(async () => {
    for (const key of keys) await texts.set(key, key.repeat(1_000_000));
    await cluster.snapshot(async (view) => {
      for (const key of keys.slice(0, 6)) await texts.set(key, '');
      t.is((await view.map(texts).get('a'))?.length, 1_000_000);
      for (const key of keys.slice(6)) await texts.set(key, '');
      await t.throwsAsync(view.map(texts).get('a'), expired(/exceed 1\/16/));
    });
    t.is(await cluster.snapshot((view) => view.map(texts).get('a')), '');
  });
});

for (const fault of ['a failed read of the old value', 'an in-doubt write']) {
  test(`in a snapshot, ${fault} affects only the readers of its key`, async (t) => {
    const { cluster, numbers, drop, run } = openRows();
    await run(async () => {
      await numbers.setMany(Object.entries({ a: 1, b: 2, c: 3 }));
      const isInDoubt = fault === 'an in-doubt write';
      if (isInDoubt) {
        await drop('ReplicaPut');
        t.like(await t.throwsAsync(numbers.set('b', 20)), { definite: false });
      }
      await cluster.snapshot(async (view) => {
        if (!isInDoubt) {
          await drop('ReplicaGet');
          await numbers.set('b', 20);
        }
        await cluster.network.heal();
        t.is(await numbers.get('b'), 20);
        const old = view.map(numbers);
        // A write that was in doubt when the snapshot opened is part of it.
        if (isInDoubt) t.deepEqual([await old.get('b'), await old.count()], [20, 3]);
        else
          for (const read of [() => old.get('b'), () => old.count()])
            await t.throwsAsync(read, expired(/previous value could not be read/));
        t.deepEqual(await old.getMany(['a', 'c']), [1, 3]);
        t.deepEqual(await listOf(old.values({ prefix: 'c' })), [3]);
      });
    });
  });
}

test('a snapshot still ignores later writes after an overlapping snapshot has ended', async (t) => {
  const { cluster, numbers, run } = openRows();
  await run(async () => {
    await numbers.set('a', 1);
    const seen = await Promise.all([
      cluster.snapshot((view) => cluster.sleep(1000).then(() => view.map(numbers).get('a'))),
      cluster
        .snapshot((view) => view.map(numbers).get('a'))
        .then(() => numbers.update('a', () => 2)),
    ]);
    t.deepEqual(seen, [1, 2]);
  });
});

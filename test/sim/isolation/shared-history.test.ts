/** Tests the memory limits of snapshots and transactions, and the events that must not end a snapshot. */
import test from 'ava';
import { keyAt, openTuned, upTo } from '../../helpers/isolation/tuned-cluster.ts';
import { listOf } from '../../helpers/runner/list-of.ts';

const textsOf = (count: number, length: number, prefix = '') =>
  upTo(count).map((at) => [prefix + keyAt(at), 'x'.repeat(length)] as const);

test('a flood of writes fails only the reads of its own map', async (t) => {
  const { cluster, numbers, texts, outside, attemptsOf, run } = openTuned({
    historyBytesMax: 16_384,
  });
  const flood = () => texts.setMany(textsOf(20, 2000));
  await run(async () => {
    await Promise.all([flood(), numbers.set('a', 1)]);
    await cluster.snapshot(async (view) => {
      await numbers.set('a', 2);
      const count = await attemptsOf(async (tx) => {
        await tx.map(numbers).update('a', (value) => value! + 1);
        await outside(flood);
      });
      t.is(count, 1);
      await t.throwsAsync(view.map(texts).get(keyAt(0)), { code: 'RINGLET_SNAPSHOT_EXPIRED' });
      t.deepEqual(await listOf(view.map(numbers).values()), [1]);
    });
  });
});

test('a small transaction commits although its own map is flooded in every attempt', async (t) => {
  const { texts, outside, attemptsOf, run } = openTuned({ historyBytesMax: 16_384 });
  const flood = () => texts.setMany(textsOf(20, 2000));
  await run(async () => {
    await flood();
    const count = await attemptsOf(async (tx, attempt) => {
      await tx.map(texts).update('own', (text = '') => `${text}b`);
      if (attempt === 1) await outside(() => texts.set('own', 'a'));
      await outside(flood);
    });
    t.deepEqual([count, await texts.get('own')], [2, 'ab']);
  });
});

test('a scan that overlaps a flood does not show an item whose staged delete its transaction has seen', async (t) => {
  const { cluster, texts, delays, outside, attemptsOf, run } = openTuned({
    historyBytesMax: 16_384,
  });
  const flood = () => texts.setMany(textsOf(20, 2000));
  await run(async () => {
    await Promise.all([flood(), texts.set('x', 'a')]);
    const listings: unknown[][] = [];
    await attemptsOf(async (tx, attempt) => {
      const own = tx.map(texts);
      await own.set('own', '');
      if (attempt === 2) {
        t.is(await own.get('x'), undefined);
        delays.pageMs = 2000;
        void cluster.sleep(1000).then(() => outside(flood));
      }
      listings.push(await listOf(own.keys({ gte: 'x' })));
      if (attempt > 1) return;
      delays.request = (key) => (key.endsWith('x') ? 500 : 0);
      void outside(() => texts.delete('x'));
      await cluster.sleep(50);
    });
    t.deepEqual(listings, [['x'], []]);
  });
});

test('a pending write is charged once, however many snapshots overlap it', async (t) => {
  const { cluster, texts, delays, run } = openTuned({ historyBytesMax: 16_384 });
  await run(async () => {
    await texts.setMany(textsOf(5, 2000));
    delays.request = () => 100;
    const written = cluster.transaction((tx) => tx.map(texts).setMany(textsOf(5, 1)));
    await cluster.sleep(50);
    const read = () =>
      cluster.snapshot((view) => written.then(() => view.map(texts).get(keyAt(0))));
    for (const text of await Promise.all(upTo(50).map(read))) t.is(text?.length, 2000);
  });
});

test('a snapshot outlasts the garbage collection of another map', async (t) => {
  const { cluster, numbers, texts, run } = openTuned();
  await run(async () => {
    await numbers.set('a', 1);
    await texts.set('login', '', { ttlMs: 1000 });
    await cluster.snapshot(
      async (view) => {
        await cluster.sleep(300_000);
        await t.throwsAsync(view.map(texts).count(), { message: /garbage-collected/ });
        t.deepEqual(await listOf(view.map(numbers).values()), [1]);
      },
      { timeoutMs: 600_000 },
    );
  });
});

test('a snapshot stays readable when items with a stale replica are overwritten', async (t) => {
  const { cluster, texts, run } = openTuned();
  await run(async () => {
    cluster.node('a').kill();
    await texts.setMany(textsOf(30, 1));
    cluster.node('a').restart();
    // Every majority now includes the stale node.
    cluster.node('b').kill();
    await cluster.snapshot(async (view) => {
      await texts.setMany(textsOf(30, 2));
      t.deepEqual(await listOf(view.map(texts).entries()), textsOf(30, 1));
    });
  });
});

test('a snapshot stays readable during a slow set that succeeds', async (t) => {
  const { cluster, numbers, delays, run } = openTuned();
  await run(async () => {
    await numbers.set('a', 1);
    delays.request = () => 8000;
    const written = numbers.set('a', 2);
    await cluster.sleep(10);
    await cluster.snapshot(async (view) => {
      const first = await view.map(numbers).get('a');
      await written;
      t.deepEqual(await listOf(view.map(numbers).values()), [first]);
    });
  });
});

test('an oversized transaction fails at the write that exceeds the limit', async (t) => {
  const { cluster, texts, run } = openTuned({ memoryBytesMax: 32 * 300_000 });
  let count = 0;
  await run(async () => {
    const call = cluster.transaction(async (tx) => {
      for (; count < 1000; count++) await tx.map(texts).set(keyAt(count), 'x'.repeat(1000));
    });
    await t.throwsAsync(call, { code: 'RINGLET_VALUE_TOO_LARGE' });
    t.true(count > 280 && count < 300, `${count} writes`);
    t.is(await texts.count(), 0);
  });
});

test('large transactions wait for the memory of others, and a small one does not', async (t) => {
  const memoryBytesMax = 2 ** 21;
  const { cluster, texts, isBlocked, run } = openTuned({ memoryBytesMax });
  let bufferedBytes = 0;
  const writeLarge = (id: number) =>
    cluster.transaction(async (tx) => {
      for (const [key, text] of textsOf(10, 40_000, String(id))) {
        await tx.map(texts).set(key, text);
        bufferedBytes += text.length;
      }
      await cluster.sleep(500);
    });
  await run(async () => {
    const large = Promise.all(upTo(6).map(writeLarge));
    await cluster.sleep(100);
    t.true(bufferedBytes < memoryBytesMax / 2, `${bufferedBytes} bytes`);
    t.false(await isBlocked(() => cluster.transaction((tx) => tx.map(texts).set('small', ''))));
    await large;
    t.is(await texts.count(), 61);
  });
});

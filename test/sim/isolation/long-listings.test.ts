/** Tests that listings and exports of any length see one state, and what happens when they lose it. */
import test from 'ava';
import { exportLines } from '../../../lib/cluster/export.ts';
import { resuming, withExpiry } from '../../../lib/maps/api/internal.ts';
import type { MapEnvironment } from '../../../lib/maps/contract/store/map-environment.ts';
import {
  keyAt,
  openTuned,
  type Row,
  readPaths,
  rowsUpTo,
  type Tuned,
  upTo,
} from '../../helpers/isolation/tuned-cluster.ts';
import { listOf } from '../../helpers/runner/list-of.ts';

const expired = { code: 'RINGLET_SNAPSHOT_EXPIRED' };
const queries = Object.entries({ key: {}, index: { index: 'value' as const } });
const fast = { hasAssertions: false, isCached: true };

const environmentOf = ({ cluster }: Tuned) =>
  Reflect.get(cluster, 'mapEnvironment') as MapEnvironment;

function exportOf(tuned: Tuned, maps?: string[]) {
  const source = { ...environmentOf(tuned), countHints: async () => new Map() };
  return exportLines(source as never, { maps });
}

/** Closes a listing's session before some of its steps, as a failover does. */
function loseSessions(tuned: Tuned, isLost: (step: number) => boolean): void {
  const isolation = environmentOf(tuned).items.isolation!;
  const { advance } = isolation;
  let step = 0;
  isolation.advance = async (session, given, settings) => {
    if (isLost(++step)) await isolation.close(session, settings);
    return advance(session, given, settings);
  };
}

for (const [by, query] of queries) {
  test(`a loop by ${by} over 1,500 items misses a transaction that runs during it [slow]`, async (t) => {
    const { cluster, rows, run } = openTuned(fast);
    await run(async () => {
      await rows.setMany(rowsUpTo(1500));
      for (const reverse of [false, true]) {
        const before = await listOf(rows.entries({ ...query, reverse }));
        const seen: [unknown, Row][] = [];
        for await (const entry of rows.entries({ ...query, reverse })) {
          if (seen.push(entry) !== 1100) continue;
          await cluster.transaction(async (tx) => {
            await tx.map(rows).set(before[0]![0], { value: before[1400]![1].value + 0.5 });
            await tx.map(rows).set(before[1499]![0], { value: before[5]![1].value + 0.5 });
            await tx.map(rows).delete(before[1450]![0]);
            await tx.map(rows).set(`${before[1460]![0]}+`, before[1460]![1]);
          });
        }
        t.deepEqual(seen, before);
      }
    });
  });

  test(`a loop by ${by} rewrites more than the history holds, beside an abandoned one`, async (t) => {
    const { rows, run } = openTuned({ ...fast, pageCountMax: 4, historyBytesMax: 16_384 });
    await run(async () => {
      await rows.setMany(rowsUpTo(150));
      const abandoned = rows.keys();
      let count = 0;
      for await (const [key, row] of rows.entries(query)) {
        if (count++ === 0) await abandoned.next();
        await rows.set(key, { ...row });
      }
      t.is(count, 150);
      await t.throwsAsync(listOf(abandoned), { ...expired, message: /exceed 1\/16.*page\(\)/ });
    });
  });

  for (const [place, at] of [
    ['its page', 2],
    ['a later page', 9],
  ] as const) {
    test(`a loop by ${by} keeps an item of ${place} that is deleted in time, even after its TTL [slow]`, async (t) => {
      const { cluster, rows, run } = openTuned({ ...fast, pageCountMax: 4 });
      await run(async () => {
        await rows.setMany(rowsUpTo(12), { ttlMs: 5000 });
        const seen = [];
        for await (const key of rows.keys(query)) {
          if (seen.push(key) > 1) continue;
          await rows.delete(keyAt(at));
          await cluster.sleep(600_000);
        }
        t.deepEqual(seen, [keyAt(0), keyAt(at)]);
      });
    });
  }

  for (const [path, tuning] of readPaths) {
    test(`${path}: a short loop by ${by} keeps the items that are deleted in time, even after their TTL [slow]`, async (t) => {
      const { cluster, rows, run } = openTuned(tuning);
      await run(async () => {
        await rows.setMany(rowsUpTo(5), { ttlMs: 10_000 });
        // This fills the cache.
        await listOf(rows.entries(query));
        const seen = [];
        for await (const key of rows.keys(query)) {
          if (seen.push(key) > 1) continue;
          await rows.delete(keyAt(1));
          await cluster.sleep(8000);
          await rows.delete(keyAt(3));
          await cluster.sleep(600_000);
        }
        t.deepEqual(seen, [0, 1, 3].map(keyAt));
      });
    });
  }

  test(`a loop by ${by} skips the expired items that a watch has removed [slow]`, async (t) => {
    const { cluster, rows, run } = openTuned({ ...fast, pageCountMax: 4 });
    await run(async () => {
      await rows.setMany(rowsUpTo(12), { ttlMs: 5000 });
      const changes = rows.watch();
      const first = changes.next();
      const seen = [];
      for await (const key of rows.keys(query))
        if (seen.push(key) === 1) await cluster.sleep(10_000);
      t.like((await first).value, { value: undefined });
      await changes.return();
      t.deepEqual(seen, [keyAt(0)]);
    });
  });

  test(`a loop by ${by} that loses its snapshot fails, unless it is one of Ringlet's own`, async (t) => {
    const tuned = openTuned({ pageCountMax: 2 });
    const { cluster, rows, run } = tuned;
    await run(async () => {
      await rows.setMany(rowsUpTo(12));
      loseSessions(tuned, (step) => step % 3 === 0);
      await t.throwsAsync(listOf(rows.keys(query)), {
        ...expired,
        message: /has exited.*page\(\)/,
      });
      const own = resuming(cluster.map<Row>('rows'));
      const keys = await listOf(own.keys({ ...query, reverse: true, offset: 1, limit: 5000 }));
      t.deepEqual(keys, upTo(11).map(keyAt).reverse());
    });
  });

  test(`a filtered page or count by ${by} starts again if it loses its snapshot`, async (t) => {
    const tuned = openTuned({ pageCountMax: 2 });
    const filter = ({ value }: Row) => value % 2 === 1;
    const { rows, run } = tuned;
    await run(async () => {
      await rows.setMany(rowsUpTo(12));
      let isLost = (step: number): boolean => step === 3;
      let step = 0;
      loseSessions(tuned, () => isLost(++step));
      const { items } = await rows.page({ ...query, filter, offset: 1, limit: 3 });
      t.deepEqual(
        items.map(({ value }) => value.value),
        [3, 5, 7],
      );
      step = 0;
      t.is(await rows.count({ ...query, filter }), 6);
      isLost = () => true;
      await t.throwsAsync(rows.count({ ...query, filter }), { ...expired, message: /attempts/ });
    });
  });
}

test('a loop does not skip an item that expires while a transaction is renewing it', async (t) => {
  const { cluster, numbers, texts, run, delays } = openTuned({ pageCountMax: 2 });
  await run(async () => {
    await numbers.setMany(upTo(6).map((at) => [keyAt(at), at]));
    await numbers.set(keyAt(4), 4, { ttlMs: 500 });
    const seen = [];
    let renewing: Promise<unknown> | undefined;
    for await (const value of numbers.values()) {
      if (seen.push(value) > 1) continue;
      // The transaction follows a slow write, so it has not been sent when the item expires.
      delays.request = (key) => (key.endsWith('slow') ? 1000 : 0);
      const items = [
        [texts, 'slow'],
        [numbers, keyAt(4)],
      ] as const;
      renewing = Promise.all([
        texts.update('slow', () => 'first'),
        cluster.transaction(items, ([, old]) => ['second', withExpiry(old!, { ttlMs: 60_000 })]),
      ]);
      await cluster.sleep(600);
    }
    await renewing;
    t.deepEqual(seen, upTo(6));
  });
});

test("a loop yields the old value of a renewed item, and Ringlet's own loops yield the current one", async (t) => {
  const { cluster, numbers, run } = openTuned({ pageCountMax: 2 });
  await run(async () => {
    const results = [];
    for (const map of [numbers, resuming(cluster.map<number>('numbers'))]) {
      await map.setMany(
        upTo(4).map((at) => [keyAt(at), at]),
        { ttlMs: 1000 },
      );
      const seen = [];
      for await (const value of map.values()) {
        if (seen.push(value) > 1) continue;
        await map.set(keyAt(3), 30, { ttlMs: 60_000 });
        await cluster.sleep(2000);
      }
      results.push(seen);
    }
    t.deepEqual(results, [
      [0, 3],
      [0, 30],
    ]);
  });
});

test('a loop keeps its state while the history is swept in any order of keys', async (t) => {
  const { rows, run } = openTuned({ ...fast, pageCountMax: 16 });
  await run(async () => {
    await rows.setMany(rowsUpTo(200));
    const listing = rows.entries();
    await listing.next();
    await rows.updateMany(() => ({ value: -1 }));
    t.deepEqual(await listOf(listing), rowsUpTo(200).slice(1));
  });
});

test('at the limit of the history, only the loop that needs most of it ends', async (t) => {
  const { rows, run } = openTuned({ ...fast, pageCountMax: 2, historyBytesMax: 16_384 });
  await run(async () => {
    await rows.setMany(rowsUpTo(100));
    const [small, large] = [rows.keys({ lt: keyAt(10) }), rows.keys()];
    for (const listing of [small, large]) await listing.next();
    for (const [key, row] of rowsUpTo(100)) await rows.set(key, row);
    t.is((await listOf(small)).length, 9);
    await t.throwsAsync(listOf(large), expired);
  });
});

test('the index loops of a client share one memory limit, at which the largest ends', async (t) => {
  const { cluster, run } = openTuned({
    ...fast,
    pageCountMax: 2,
    memoryBytesMax: 2 ** 20,
    historyBytesMax: 2 ** 24,
  });
  const notes = cluster.map<Row & { text: string }>('notes', { indexes: { value: 'value' } });
  const all = rowsUpTo(60).map(([key, row]) => [key, { ...row, text: 'x'.repeat(1000) }] as const);
  await run(async () => {
    await notes.setMany(all);
    const [large, small] = [40, 25].map((lt) => notes.keys({ index: 'value', lt }));
    await Promise.all([large!.next(), small!.next()]);
    await notes.setMany(all);
    for (const listing of [large!, large!, small!, small!]) await listing.next();
    t.is((await listOf(small!)).length, 22);
    await t.throwsAsync(listOf(large!), expired);
  });
});

test('a page counts an offset above 10,000 in its own state [slow]', async (t) => {
  const { cluster, numbers, run, delays } = openTuned({ hasAssertions: false });
  await run(async () => {
    await numbers.setMany(upTo(10_200).map((at) => [keyAt(at), at]));
    delays.pageMs = 200;
    const reading = numbers.page({ offset: 10_100, limit: 1 });
    await cluster.sleep(100);
    // The item at this offset is the same before and after the transaction.
    await cluster.transaction(async (tx) => {
      await tx.map(numbers).delete(keyAt(0));
      await tx.map(numbers).set(`${keyAt(10_050)}+`, -1);
    });
    t.is((await reading).items[0]!.value, 10_100);
  });
});

for (const maps of [undefined, ['texts', 'numbers']]) {
  test(`an export of ${maps ? 'named' : 'all'} maps misses a transaction that runs during it`, async (t) => {
    const tuned = openTuned({ pageCountMax: 2 });
    const { cluster, numbers, texts, run } = tuned;
    await run(async () => {
      await numbers.setMany(upTo(6).map((at) => [keyAt(at), at]));
      await texts.setMany(upTo(6).map((at) => [keyAt(at), 'old']));
      const before = await listOf(exportOf(tuned, maps));
      const seen = [];
      for await (const line of exportOf(tuned, maps)) {
        if (seen.push(line) > 1) continue;
        await cluster.transaction(async (tx) => {
          await tx.map(texts).set(keyAt(5), 'new');
          await tx.map(numbers).delete(keyAt(5));
          await tx.map(numbers).set('added', 1);
          await tx.map(cluster.map('the newest map')).set('added', 1);
        });
      }
      t.deepEqual(seen, before);
      loseSessions(tuned, (step) => step === 2);
      await t.throwsAsync(listOf(exportOf(tuned, maps)), { ...expired, message: /Export again/ });
    });
  });
}

test('getMany fails if it loses its history in each attempt', async (t) => {
  const tuned = openTuned();
  const { numbers, run } = tuned;
  const isolation = environmentOf(tuned).items.isolation!;
  const { commitsOf } = isolation;
  let lossCount = 0;
  isolation.commitsOf = async (...request) => (lossCount-- > 0 ? null : commitsOf(...request));
  await run(async () => {
    await numbers.set('a', 1);
    lossCount = 2;
    t.deepEqual(await numbers.getMany(['a', 'b']), [1, undefined]);
    lossCount = 3;
    await t.throwsAsync(numbers.getMany(['a', 'b']), expired);
  });
});

test('a backfill takes no virtual time for the items that have no entries', async (t) => {
  const { cluster, run } = openTuned(fast);
  await run(async () => {
    await cluster.map<Row>('plain').setMany(rowsUpTo(1500));
    const indexed = cluster.map<{ rank?: number }>('plain').withIndexes({ rank: 'rank' });
    const startMs = cluster.nowMs;
    t.is(await indexed.count({ index: 'rank', gte: 0 }), 0);
    t.true(cluster.nowMs - startMs < 500, `${cluster.nowMs - startMs} ms`);
  });
});

test('the keys of an index take no more virtual time than its values [slow]', async (t) => {
  const { cluster, rows, run } = openTuned({ hasAssertions: false });
  await run(async () => {
    await rows.setMany(rowsUpTo(1200));
    // The simulator advances toward this timer whenever it sees no progress.
    void cluster.sleep(600_000);
    const startMs = cluster.nowMs;
    await listOf(rows.keys({ index: 'value' }));
    const keysMs = cluster.nowMs - startMs;
    await listOf(rows.values({ index: 'value' }));
    t.true(2 * keysMs <= cluster.nowMs - startMs, `${keysMs} ms`);
  });
});

test('an export includes the only item of a cluster if an update has renewed it in time', async (t) => {
  const tuned = openTuned();
  const { cluster, rows, delays, run } = tuned;
  await run(async () => {
    await rows.set('auction', { value: 1 }, { ttlMs: 100 });
    delays.request = () => 300;
    const renewed = rows.update('auction', (row) => row!, { ttlMs: 60_000 });
    await cluster.sleep(150);
    delays.request = () => 0;
    // This export has no earlier calls to wait for, like that of another client.
    const environment = environmentOf(tuned);
    const items = { ...environment.items, admission: undefined };
    const source = { ...environment, items, countHints: async () => new Map() };
    t.regex((await listOf(exportLines(source as never, {}))).join(), /auction/);
    await renewed;
  });
});

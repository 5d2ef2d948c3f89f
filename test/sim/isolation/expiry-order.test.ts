/** Tests that an expiry follows every write which has seen its item as live. */
import test from 'ava';
import {
  openTuned,
  readPaths,
  rowsUpTo,
  type Tuned,
} from '../../helpers/isolation/tuned-cluster.ts';
import { listOf } from '../../helpers/runner/list-of.ts';

type Calls<Result> = Record<string, (tuned: Tuned) => Promise<Result>>;

const byIndex = { index: 'value', equals: 1 } as const;

/** Each of these reads returns whether the auction is live. */
const reads: Calls<unknown> = {
  'a get': ({ rows }) => rows.get('auction'),
  'a getMany': async ({ rows }) => (await rows.getMany(['auction', 'other']))[0],
  'a page': async ({ rows }) => (await rows.page()).items.length,
  'a listing': async ({ rows }) => (await listOf(rows.values())).length,
  'an index query': ({ rows }) => rows.first(byIndex),
  'a count': ({ rows }) => rows.count(),
  'an index count': ({ rows }) => rows.count(byIndex),
  'a snapshot': ({ cluster, rows }) => cluster.snapshot((view) => view.map(rows).get('auction')),
  'a transaction': ({ cluster, rows }) => cluster.transaction((tx) => tx.map(rows).get('auction')),
  'a range in a transaction': ({ cluster, rows }) =>
    cluster.transaction((tx) => tx.map(rows).count()),
  'a locking read': async ({ cluster, rows }) =>
    (await cluster.transaction([[rows, 'auction']]))[0],
};

/** Each of these transactions bids if the auction is live. */
const bids: Calls<unknown> = {
  key: ({ cluster, rows, numbers }) =>
    cluster.transaction(
      async (tx) => (await tx.map(rows).has('auction')) && tx.map(numbers).set('bid', 1),
    ),
  index: ({ cluster, rows, numbers }) =>
    cluster.transaction(
      async (tx) => (await tx.map(rows).count(byIndex)) && tx.map(numbers).set('bid', 1),
    ),
  named: ({ cluster, rows, numbers }) =>
    cluster.transaction(
      [
        [rows, 'auction'],
        [numbers, 'bid'],
      ],
      ([auction]) => [auction, auction && 1],
    ),
};

/** Starts a slow write while the auction is live, and calls `check` when that has expired during the write. */
async function duringWrite(
  tuned: Tuned,
  warmUp: () => Promise<unknown>,
  write: () => Promise<unknown>,
  check: () => Promise<unknown>,
): Promise<void> {
  const { cluster, rows, numbers, delays, run } = tuned;
  await run(async () => {
    await numbers.delete('bid');
    await rows.set('auction', { value: 1 }, { ttlMs: 100 });
    await warmUp();
    delays.request = () => 300;
    await Promise.all([write(), cluster.sleep(150).then(check)]);
    delays.request = () => 0;
  });
}

for (const [path, tuning] of readPaths) {
  for (const [name, read] of Object.entries(reads)) {
    test(`${path}: ${name} sees an expiry only after a bid that has seen the item`, async (t) => {
      const tuned = openTuned(tuning);
      for (const [kind, bid] of Object.entries(bids))
        await duringWrite(
          tuned,
          () => read(tuned),
          () => bid(tuned),
          async () => {
            t.falsy(await read(tuned), kind);
            t.is(await tuned.numbers.count(), 1, kind);
          },
        );
    });

    test(`${path}: ${name} never misses an item that an update renews in time`, async (t) => {
      const tuned = openTuned(tuning);
      const renew = () => tuned.rows.update('auction', (row) => row!, { ttlMs: 60_000 });
      // Updates that queue behind another call share one write.
      const renewQueued = () =>
        Promise.all([tuned.cluster.transaction([[tuned.rows, 'auction']]), renew(), renew()]);
      for (const write of [renew, renewQueued])
        await duringWrite(
          tuned,
          () => read(tuned),
          write,
          async () => t.truthy(await read(tuned), write.name),
        );
    });
  }

  test(`${path}: a transaction commits although items of its range keep expiring, and its own reads do not wait`, async (t) => {
    const tuned = openTuned(tuning);
    const { cluster, rows, numbers, attemptsOf, run } = tuned;
    await run(async () => {
      for (const [key, row] of rowsUpTo(30))
        await rows.set(key, row, { ttlMs: 200 + 100 * row.value });
      const count = await attemptsOf(async (tx) => {
        const keys = await listOf(tx.map(rows).keys());
        await cluster.sleep(300);
        const startMs = cluster.nowMs;
        await rows.get(keys[0]!);
        for (const [name, read] of Object.entries(reads)) {
          if (!name.endsWith('transaction')) await read(tuned);
          t.true(cluster.nowMs - startMs < 100, name);
        }
        await tx.map(numbers).set('live', keys.length);
      });
      t.true(count > 1 && count <= 3, `${count} attempts`);
      t.true((await numbers.get('live'))! > 0);
    });
  });
}

test('a retry that has counted an index entry still sees its item after a watch has removed it', async (t) => {
  const { cluster, rows, numbers, run, outside, attemptsOf, delays } = openTuned({
    isCached: true,
  });
  await run(async () => {
    const changes = rows.watch();
    const removed = changes.next().then(() => changes.next());
    await rows.set('first', { value: 0 });
    await rows.page({ index: 'value' });
    const seen: unknown[] = [];
    await attemptsOf(async (tx, attempt) => {
      await tx.map(numbers).get('contended');
      if (attempt === 1) await outside(() => numbers.set('contended', 1));
      else if (attempt === 2) {
        // The query learns of the item from its staged write, so it reads only the range of the index.
        delays.request = () => 100;
        void outside(() => rows.update('lease', () => ({ value: 1 }), { ttlMs: 500 }));
        await cluster.sleep(50);
        const { items } = await tx.map(rows).page({ index: 'value' });
        delays.request = () => 0;
        await cluster.sleep(1000);
        seen.push(items.length, await tx.map(rows).has('lease'));
      }
      await tx.map(numbers).set('contended', 2);
    });
    await removed;
    await changes.return();
    t.deepEqual(seen, [2, true]);
  });
});

test('a watch does not name an expired value that it has not listed as the previous one', async (t) => {
  const { cluster, rows, run, delays } = openTuned();
  await run(async () => {
    await rows.setMany([['first', { value: 0 }]]);
    await rows.set('lease', { value: 1 }, { ttlMs: 200 });
    // The write reads the old value in time, and its new index entry then delays it.
    delays.request = () => 1000;
    const slow = rows.set('lease', { value: 2 });
    await cluster.sleep(400);
    delays.request = () => 0;
    const seen = [];
    for await (const { key, before, value } of rows.watch({ initial: true }))
      if (seen.push([key, before, value]) === 2) break;
    await slow;
    t.deepEqual(seen[1], ['lease', undefined, { value: 2 }]);
  });
});

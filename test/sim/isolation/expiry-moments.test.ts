/** Tests that watches, counts and listings agree on whether and when an item has expired. */
import test from 'ava';
import type { ClusterMap, ItemKey, Transaction } from '../../../lib/index.ts';
import {
  openTuned,
  type Row,
  readPaths,
  rowsUpTo,
  type Tuned,
} from '../../helpers/isolation/tuned-cluster.ts';

/** Starts a watch. The result ends it, and returns the values that it has reported. */
function watch(map: ClusterMap<Row>, initial = false) {
  const reported: (number | 'gone')[] = [];
  const ended = (async () => {
    for await (const { key, value } of map.watch({ initial })) {
      if ((key as ItemKey) === 'end') return;
      reported.push(value?.value ?? 'gone');
    }
  })();
  return async () => {
    await map.set('end', { value: -1 });
    await ended;
    return reported;
  };
}

/** Lets a commit start before an expiry, and read its items after it. */
function delayCommit(cluster: Tuned['cluster']): void {
  const nodes = cluster.nodeIds.map((id) => cluster.node(id));
  for (const node of nodes) node.pause();
  void cluster.sleep(600).then(() => nodes.map((node) => node.resume()));
}

const checks: Record<string, (tx: Transaction, map: ClusterMap<Row>) => Promise<unknown>> = {
  'a get': (tx, map) => tx.map(map).get('seat'),
  'a page': async (tx, map) => (await tx.map(map).page()).items.length,
  'an index count': (tx, map) => tx.map(map).count({ index: 'value', equals: 1 }),
};

for (const [name, check] of Object.entries(checks)) {
  for (const unique of [false, true]) {
    test(`a watch reports no expiry of an item that a transaction renews after ${name} (unique: ${unique})`, async (t) => {
      const { cluster, numbers, run } = openTuned();
      const seats = cluster.map<Row>('seats').withIndexes({ value: { fields: 'value', unique } });
      await run(async () => {
        const end = watch(seats as ClusterMap<Row>);
        await seats.set('seat', { value: 1 }, { ttlMs: 500 });
        let runCount = 0;
        await cluster.transaction(async (tx) => {
          runCount++;
          if (!(await check(tx, seats as ClusterMap<Row>))) return;
          await tx.map(seats).set('seat', { value: 2 });
          await tx.map(numbers).set('order', 1);
          delayCommit(cluster);
        });
        t.is(runCount, 1);
        t.deepEqual(await end(), [1, 2]);
      });
    });
  }
}

test('a watch reports the expiry of an item that a transaction replaces without having seen it', async (t) => {
  const { cluster, rows, numbers, run } = openTuned();
  await run(async () => {
    const end = watch(rows);
    await numbers.set('lease', 1, { ttlMs: 60_000 });
    await rows.set('seat', { value: 1 }, { ttlMs: 100 });
    await cluster.transaction(async (tx) => {
      await tx.map(numbers).get('lease');
      await tx.map(rows).set('seat', { value: 2 });
      await tx.map(numbers).set('order', 1);
      delayCommit(cluster);
    });
    t.deepEqual(await end(), [1, 'gone', 2]);
  });
});

for (const initial of [false, true]) {
  test(`a watch that reports an item whose TTL ran out during its write also reports the expiry (initial: ${initial})`, async (t) => {
    const { cluster, delays, run } = openTuned();
    const online = cluster.map<Row>('online');
    await run(async () => {
      await online.delete('ann');
      delays.request = () => 500;
      const written = online.set('ann', { value: 1 }, { ttlMs: 100 });
      await cluster.sleep(200);
      delays.request = () => 0;
      const end = watch(online, initial);
      await written;
      await cluster.sleep(1000);
      const reported = await end();
      t.deepEqual(reported, reported.length === 0 ? [] : [1, 'gone']);
      t.true(initial || reported.length > 0);
    });
  });
}

for (const [path, tuning] of readPaths) {
  for (const wasLive of [false, true]) {
    test(`${path}: a snapshot's count ignores an item that expires under a watch and is written again (live: ${wasLive})`, async (t) => {
      const { cluster, rows, run } = openTuned(tuning);
      const held = { index: 'value', equals: 1 } as const;
      const hold = (key: string, ttlMs: number) => rows.set(key, { value: 1 }, { ttlMs });
      await run(async () => {
        const end = watch(rows);
        await (wasLive ? hold('seat', 200) : rows.set('seat', { value: 0 }));
        await rows.count(held);
        await cluster.snapshot(async (view) => {
          if (!wasLive) await hold('seat', 200);
          await cluster.sleep(400);
          for (const value of [0, 1, 2]) {
            await rows.set('seat', { value });
            t.is(await view.map(rows).count(held), Number(wasLive), `after writing ${value}`);
          }
        });
        await end();
      });
    });
  }
}

test('a snapshot lists the items that later reads have skipped as expired', async (t) => {
  const { cluster, rows, run } = openTuned({ isCached: true });
  await run(async () => {
    await rows.setMany(rowsUpTo(50), { ttlMs: 1000 });
    await cluster.snapshot(async (view) => {
      for (const query of [{}, { index: 'value' }]) await rows.page(query);
      await cluster.sleep(1000);
      for (const query of [{}, { index: 'value' }, { reverse: true }]) {
        t.is(await rows.first(query), undefined);
        t.is((await view.map(rows).page(query)).items.length, 50);
      }
    });
  });
});

for (const isRenewed of [false, true]) {
  test(`a getMany behind a slow write shows the expiries that precede its commit (renewed: ${isRenewed})`, async (t) => {
    const { cluster, numbers, delays, run } = openTuned();
    await run(async () => {
      await numbers.set('lease', 1, { ttlMs: 200 });
      // A change takes the cached row of a write only once, so the next one reads the nodes.
      await cluster.transaction([[numbers, 'lease']]);
      delays.request = () => 300;
      const written = numbers.update('order', () => 1);
      const read = numbers.getMany(['order', 'lease']);
      const renewed =
        isRenewed && numbers.update('lease', (count = 0) => count + 1, { ttlMs: 60_000 });
      t.deepEqual(await Promise.all([written, read, renewed]), [
        1,
        [1, isRenewed ? 1 : undefined],
        isRenewed && 2,
      ]);
    });
  });
}

test('a getMany behind a slow write shows no expiry without the earlier ones', async (t) => {
  const { cluster, numbers, delays, run } = openTuned();
  await run(async () => {
    await numbers.set('lease', 1, { ttlMs: 200 });
    await cluster.transaction([[numbers, 'lease']]);
    delays.request = () => 300;
    const written = numbers.update('order', () => 1, { ttlMs: 100 });
    t.deepEqual(await numbers.getMany(['order', 'lease']), [undefined, undefined]);
    await written;
  });
});

const heldReads: Record<string, (tuned: Tuned) => Promise<unknown>> = {
  'a page': async ({ rows }) => (await rows.page()).items.length,
  'a count': ({ rows }) => rows.count(),
  'an index count': ({ rows }) => rows.count({ index: 'value' }),
  'a snapshot': ({ cluster, rows }) => cluster.snapshot((view) => view.map(rows).has('seat')),
};

for (const [name, read] of Object.entries(heldReads)) {
  test(`${name} sees a renewed item, whenever the clock passes its old expiry`, async (t) => {
    for (let tickAt = 0; tickAt < 24; tickAt++) {
      const tuned = openTuned();
      const { cluster, rows, delays, run } = tuned;
      await run(async () => {
        await rows.set('seat', { value: 1 }, { ttlMs: 1000 });
        delays.request = () => 300;
        const renewed = rows.update('seat', (row) => row!, { ttlMs: 60_000 });
        await cluster.sleep(50);
        // A real clock can advance between two statements.
        let readCount = 0;
        Object.defineProperty(tuned.clock, 'skewMs', {
          get: () => (readCount++ < tickAt ? 0 : 1000),
        });
        t.is(Number(await read(tuned)), 1, `after ${tickAt} reads of the clock`);
        await renewed;
      });
    }
  });
}

test('the initial listing of a watch waits for a transaction that has seen an expired item as live', async (t) => {
  const { cluster, delays, rows, run } = openTuned();
  await run(async () => {
    await rows.set('seat', { value: 1 }, { ttlMs: 100 });
    const committed = cluster.transaction(async (tx) => {
      const seen = await tx.map(rows).get('seat');
      delays.request = () => 500;
      await tx.map(rows).set('seat', { value: seen!.value + 1 });
    });
    await cluster.sleep(200);
    delays.request = () => 0;
    const changes = rows.watch({ initial: true });
    const { value: first } = await changes.next();
    await Promise.all([committed, changes.return()]);
    t.like(first, { isInitial: true, value: { value: 2 } });
  });
});

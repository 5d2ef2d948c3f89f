/** Tests that the calls of one client take effect in their order, whether or not they are awaited. */

import type { ExecutionContext } from 'ava';
import test from 'ava';
import { JobQueue } from '../../../lib/jobs/job-queue.ts';
import { handleOf } from '../../../lib/maps/api/public/cluster-map.ts';
import {
  keyAt,
  openTuned,
  type Row,
  readPaths,
  rowsUpTo,
  type Tuned,
  upTo,
} from '../../helpers/isolation/tuned-cluster.ts';

function orderTest(
  title: string,
  body: (t: ExecutionContext, tuned: Tuned) => Promise<void>,
): void {
  for (const [path, tuning] of readPaths)
    test(`${title} (${path})`, async (t) => {
      const tuned = openTuned({ ...tuning, clientRunningCountMax: 8 });
      await tuned.run(async () => {
        await tuned.rows.set('first', { value: -1 });
        await tuned.cluster.sleep(1000);
        await body(t, tuned);
      });
    });
}

/** The size of a `setMany` that passes its items in several steps. */
const LONG_COUNT = 1100;

orderTest('a delete does not overtake a queued get', async (t, { numbers }) => {
  await numbers.setMany(upTo(60).map((at) => [keyAt(at), at]));
  const take = (at: number) => Promise.all([numbers.get(keyAt(at)), numbers.delete(keyAt(at))]);
  t.deepEqual(
    await Promise.all(upTo(60).map(take)),
    upTo(60).map((at) => [at, true]),
  );
});

orderTest(
  'gets between the updates of a hot key see exactly the earlier ones',
  async (t, { numbers, delays, cluster }) => {
    delays.request = () => 100;
    const startMs = cluster.nowMs;
    const calls = upTo(40).flatMap(() => [
      numbers.update('hot', (value = 0) => value + 1),
      numbers.getMany(['hot', 'hot']).then(([value]) => value),
    ]);
    t.deepEqual(
      await Promise.all(calls),
      upTo(40).flatMap((at) => [at + 1, at + 1]),
    );
    t.true(cluster.nowMs - startMs < 40 * 100, 'the updates share commits');
  },
);

orderTest('a large getMany sees the earlier writes and no later one', async (t, { rows }) => {
  const keys = upTo(LONG_COUNT).map(keyAt);
  const [, found] = await Promise.all([
    rows.set(keyAt(299), { value: 1 }),
    rows.getMany(keys),
    rows.set(keyAt(299), { value: 2 }),
  ]);
  t.deepEqual(found[299], { value: 1 });
});

orderTest('a write that declares an index keeps its position', async (t, { cluster }) => {
  const open = () => cluster.map<Row>('rows', { indexes: { value: 'value' } });
  const [, wasDeleted] = await Promise.all([open().set('a', { value: 1 }), open().delete('a')]);
  t.true(wasDeleted);
  await cluster.transaction(async (tx) => {
    const rows = tx.map(open());
    await Promise.all([rows.set('b', { value: 1 }), rows.delete('b')]);
  });
  t.deepEqual(await open().getMany(['a', 'b']), [undefined, undefined]);
});

orderTest(
  'a long setMany is copied, and keeps its position on all keys',
  async (t, { cluster, rows, delays }) => {
    delays.request = () => 100;
    const entries = rowsUpTo(LONG_COUNT);
    const [a, b, c] = [1, 2, 3].map((back) => keyAt(LONG_COUNT - back)) as [string, string, string];
    const calls = [
      rows.get(a),
      rows.setMany(entries),
      rows.get(a),
      cluster.transaction((tx) => tx.map(rows).set(c, { value: -2 })).then(() => 'committed'),
      rows.delete(b),
    ];
    entries.at(-1)![0] = 'changed';
    entries.length = 0;
    t.deepEqual(await Promise.all(calls), [
      undefined,
      undefined,
      { value: LONG_COUNT - 1 },
      'committed',
      true,
    ]);
    t.deepEqual(await rows.getMany([b, c]), [undefined, { value: -2 }]);
  },
);

orderTest(
  'onProgress can use the keys that its setMany has yet to write',
  async (t, { numbers }) => {
    const last = keyAt(LONG_COUNT - 1);
    const seen: unknown[] = [];
    const onProgress = async () => void seen.push(await numbers.get(last), await numbers.count());
    await Promise.all([
      numbers.setMany(
        upTo(LONG_COUNT).map((at) => [keyAt(at), at]),
        { onProgress },
      ),
      numbers.set(last, -1),
    ]);
    t.deepEqual(seen, [undefined, 1024, -1, LONG_COUNT]);
    t.is(await numbers.get(last), -1);
  },
);

orderTest(
  'bulk calls on a range and streams follow the earlier writes',
  async (t, { numbers, delays }) => {
    delays.request = () => 100;
    const [, { updated }] = await Promise.all([
      numbers.set('a', 1),
      numbers.updateMany((value) => value + 1),
    ]);
    t.deepEqual([updated, await numbers.get('a')], [1, 2]);
    t.is((await Promise.all([numbers.set('b', 1), numbers.clear()]))[1], 2);
    const earlier = upTo(300).map(() => numbers.set(keyAt(LONG_COUNT - 1), -1));
    await Promise.all([
      ...earlier,
      numbers.setMany(
        upTo(LONG_COUNT)
          .map((at) => [keyAt(at), at] as const)
          .values(),
      ),
    ]);
    t.is(await numbers.get(keyAt(LONG_COUNT - 1)), LONG_COUNT - 1);
  },
);

orderTest('a snapshot sees no later write', async (t, { cluster, numbers, delays }) => {
  // A snapshot opens only once a write whose old value is unknown has committed.
  delays.request = (key) => (key.endsWith('slow') ? 500 : 0);
  const calls = upTo(20).flatMap((at) => [
    at === 0 ? numbers.set('slow', 0) : null,
    cluster.snapshot(async (view) => ((await view.map(numbers).get('a')) ?? -1) < at),
    at % 2 === 0 ? numbers.set('a', at) : cluster.transaction((tx) => tx.map(numbers).set('a', at)),
  ]);
  t.false((await Promise.all(calls)).includes(false));
});

orderTest(
  'a call that gives up does not let its successor overtake',
  async (t, { numbers, cluster }) => {
    const aborter = new AbortController();
    const others = upTo(30).map((at) => numbers.set(keyAt(at), at));
    const open = () => cluster.map<Row>('rows', { indexes: { value: 'value' } });
    const calls = [
      open().set('a', { value: 1 }),
      open()
        .delete('a', { signal: aborter.signal })
        .catch(() => 'aborted'),
      open().get('a'),
    ];
    aborter.abort();
    t.deepEqual((await Promise.all(calls)).slice(1), ['aborted', { value: 1 }]);
    await Promise.all(others);
  },
);

orderTest(
  'a get shows the final outcome of a write that its caller has given up',
  async (t, { cluster, numbers, delays }) => {
    await numbers.set('a', 0);
    delays.request = () => 100;
    const aborter = new AbortController();
    const add = (signal?: AbortSignal) => numbers.update('a', (value) => value! + 1, { signal });
    const others = [add(), add()];
    await cluster.sleep(10);
    const given = add(aborter.signal);
    await cluster.sleep(10);
    aborter.abort();
    await t.throwsAsync(given, { code: 'RINGLET_ABORTED' });
    const value = await numbers.get('a');
    await Promise.all(others);
    await cluster.sleep(1000);
    t.is(value, await numbers.get('a'));

    const late = new AbortController();
    const lone = numbers.set('a', -1, { signal: late.signal });
    await cluster.sleep(10);
    late.abort();
    await t.throwsAsync(lone, { code: 'RINGLET_ABORTED' });
    t.is(await numbers.get('a'), -1);
  },
);

test('an earlier get does not return a newer value than a later one', async (t) => {
  const { cluster, numbers, run } = openTuned();
  // The store's own interface stands in for another client.
  const store = Reflect.get(cluster, 'items');
  const handle = handleOf(numbers, 'a');
  const { location, settingsOf } = handle;
  const { read } = store;
  await run(async () => {
    await numbers.set('a', 1);
    for (const delaysOutcome of [false, true]) {
      let count = 0;
      store.read = async (...request: unknown[]) => {
        const isFirst = count++ === 0;
        if (isFirst) await cluster.sleep(200);
        const item = await read(...request);
        if (!isFirst && delaysOutcome) await cluster.sleep(400);
        return item;
      };
      const gets = Promise.all([numbers.get('a'), numbers.get('a')]);
      await cluster.sleep(100);
      await store.set('set', location, handle.encode(delaysOutcome ? 3 : 2, {}), settingsOf({}));
      t.deepEqual(await gets, delaysOutcome ? [3, 3] : [1, 1]);
    }
  });
});

orderTest('the calls on a job take effect in their order', async (t, { cluster }) => {
  const open = () => new JobQueue<number>(cluster, 'jobs');
  const [queue, other] = [open(), open()];
  const calls = upTo(300).map((at) => {
    const id = keyAt(at);
    const task = () => other.get(id).then((job) => job?.task);
    return Promise.all([
      queue.add(1, { id }),
      task(),
      other.remove(id),
      task(),
      queue.add(2, { id }),
      other.add(3, { id, replace: true }),
      task(),
    ]);
  });
  for (const results of await Promise.all(calls))
    t.deepEqual(results, [true, 1, 1, undefined, true, true, 3]);
  const fresh = new JobQueue(cluster, 'fresh');
  t.false((await Promise.all([fresh.pause(), fresh.resume(), fresh.isPaused()]))[2]);
});

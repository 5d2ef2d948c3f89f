/** Tests the order and the results of calls that no longer wait for unrelated ones. `bystanders.test.ts` tests their latency. */

import test from 'ava';
import type { RingletError } from '../../../lib/index.ts';
import { open, TIMEOUT_MS, UNCACHED } from '../../helpers/isolation/order-fixture.ts';
import { keyAt, openTuned, upTo } from '../../helpers/isolation/tuned-cluster.ts';

for (const caller of ['get', 'getMany'])
  test(`a ${caller} overtakes a write that waits for the idle retry which awaits it`, async (t) => {
    const { map, run, retried, outside } = open();
    await run(async () => {
      const updates: Promise<unknown>[] = [];
      const read = () => (caller === 'get' ? map.get('x') : map.getMany(['x', 'y']));
      const attemptCount = await retried(() =>
        outside(() => {
          updates.push(map.update('x', (value) => 2 * value!));
          return read();
        }),
      );
      await Promise.all(updates);
      t.deepEqual([attemptCount, await map.get('x')], [2, 22]);
    });
  });

test('a get follows a write that waits for a retry which finishes in time', async (t) => {
  const { cluster, map, run, retried, outside } = open();
  await run(async () => {
    let reading: Promise<unknown> | undefined;
    await retried(() => {
      reading = outside(() => Promise.all([map.update('x', (value) => 2 * value!), map.get('x')]));
      return cluster.sleep(TIMEOUT_MS / 20);
    });
    t.deepEqual(await reading, [22, 22]);
  });
});

test('a commit follows an earlier transaction that waits for the reservation of another key', async (t) => {
  const { cluster, map, run, retried, outside } = open();
  await run(async () => {
    let calls: Promise<unknown> | undefined;
    await retried(() => {
      calls = outside(() =>
        Promise.all([
          cluster.transaction(
            [
              [map, 'x'],
              [map, 'y'],
            ],
            () => [1, 1],
          ),
          cluster.transaction((tx) => tx.map(map).set('y', 2)),
        ]),
      );
      return cluster.sleep(200);
    });
    await calls;
    t.is(await map.get('y'), 2);
  });
});

test('a commit follows the queued gets of its items', async (t) => {
  const { cluster, numbers, run } = openTuned({ isCached: true, clientRunningCountMax: 8 });
  await run(async () => {
    const keys = upTo(200).map(keyAt);
    const writes = keys.map((key) => numbers.set(key, 1));
    const reads = keys.map((key) => numbers.get(key));
    const commit = cluster.transaction((tx) => tx.map(numbers).set(keys.at(-1)!, 2));
    const [found] = await Promise.all([Promise.all(reads), commit, ...writes]);
    t.deepEqual([new Set(found), await numbers.get(keys.at(-1)!)], [new Set([1]), 2]);
  });
});

test('queued snapshots neither see nor delay the later writes', async (t) => {
  const { cluster, numbers, run, delays } = openTuned({ clientRunningCountMax: 8 });
  await run(async () => {
    await numbers.set('a', 1);
    delays.pageMs = 100;
    let endedCount = 0;
    const snapshots = upTo(100).map(() =>
      cluster
        .snapshot((view) => Array.fromAsync(view.map(numbers).values()))
        .finally(() => endedCount++),
    );
    await numbers.set('a', 2);
    t.is(endedCount, 0);
    t.deepEqual(new Set((await Promise.all(snapshots)).flat()), new Set([1]));
  });
});

test('a getMany of an unavailable item neither delays nor sees the later writes of its other items', async (t) => {
  const { cluster, map, run, keysApart, control } = open(UNCACHED);
  await run(async () => {
    const [dead, live] = keysApart(2) as [string, string];
    await map.set(live, 1);
    control(dead, 'pause');
    await t.throwsAsync(map.get(dead, { timeoutMs: 50 }), { code: 'RINGLET_TIMEOUT' });
    // Most of them have read nothing when the write starts, because they are queued.
    const reads = upTo(400).map(() => map.getMany([dead, live]));
    const startMs = cluster.nowMs;
    await map.set(live, 2);
    t.true(cluster.nowMs - startMs < TIMEOUT_MS / 2);
    control(dead, 'resume');
    t.deepEqual(new Set((await Promise.all(reads)).flat()), new Set([undefined, 1]));
  });
});

test('a get does not wait for a getMany that follows a queued get of an unavailable item', async (t) => {
  const { cluster, map, run, keysApart, control } = open(UNCACHED);
  await run(async () => {
    const [dead, live] = keysApart(2) as [string, string];
    await map.set(live, 1);
    control(dead, 'pause');
    const reads: Promise<unknown>[] = upTo(20).map(() => map.get(dead));
    await cluster.sleep(1000);
    reads.push(map.get(dead), map.getMany([dead, live]));
    const startMs = cluster.nowMs;
    t.is(await map.get(live), 1);
    t.true(cluster.nowMs - startMs < TIMEOUT_MS / 5, `it took ${cluster.nowMs - startMs} ms`);
    control(dead, 'resume');
    await Promise.all(reads);
  });
});

for (const write of ['set', 'clear', 'transaction'])
  test(`a queued getMany does not see a ${write} that is called after it has released its items`, async (t) => {
    const { cluster, map, run, keysApart, control } = open(UNCACHED);
    await run(async () => {
      const [dead, live] = keysApart(2) as [string, string];
      await map.set(live, 1);
      control(dead, 'pause');
      const gets = Promise.all(upTo(20).map((at) => map.getMany([dead, `other ${at}`])));
      await cluster.sleep(1000);
      const reading = map.getMany([dead, live]);
      await cluster.sleep(100);
      const writing = {
        set: () => map.set(live, 2),
        clear: () => map.clear(),
        transaction: () => cluster.transaction((tx) => tx.map(map).set(live, 2)),
      }[write]!();
      await cluster.sleep(100);
      control(dead, 'resume');
      t.deepEqual(await reading, [undefined, 1]);
      await Promise.all([gets, writing]);
    });
  });

test('a stalled getMany outlasts more writes of other keys than the history can keep', async (t) => {
  const { cluster, map, run, keysApart, control } = open(UNCACHED, { historyBytesMax: 1024 });
  await run(async () => {
    const [dead, live, other] = keysApart(3) as [string, string, string];
    await map.set(other, 0);
    control(dead, 'pause');
    const reading = map.getMany([dead, live]);
    await cluster.sleep(1000);
    const isHealthy = (key: string) =>
      !cluster
        .preferenceList(map, key)
        .some((id) => cluster.preferenceList(map, dead).includes(id));
    const keys = upTo(300)
      .map((at) => `other ${at}`)
      .filter(isHealthy);
    await map.setMany(keys.map((key) => [key, 1]));
    control(dead, 'resume');
    t.deepEqual(await reading, [undefined, undefined]);
  });
});

test('a burst of snapshots outlasts an import that the history cannot keep', async (t) => {
  const { cluster, texts, delays, run } = openTuned({
    historyBytesMax: 64 * 1024,
    clientRunningCountMax: 2,
  });
  await run(async () => {
    const entries = upTo(1100).map((at): [string, string] => [keyAt(at), 'x'.repeat(1000)]);
    await texts.setMany(entries);
    delays.pageMs = 100;
    const list = () =>
      cluster.snapshot((view) => Array.fromAsync(view.map(texts).values({ prefix: 'a' })));
    const snapshots = Promise.allSettled(upTo(100).map(list));
    await texts.setMany(entries);
    // Those that are already running when the import starts can expire.
    t.true((await snapshots).slice(0, 90).every(({ status }) => status === 'fulfilled'));
  });
});

test('a stalled getMany shows the final outcome of a setMany that its caller has given up', async (t) => {
  const { cluster, map, run, keysApart, control } = open(UNCACHED);
  await run(async () => {
    const [dead, live] = keysApart(2) as [string, string];
    await map.set(dead, 1);
    await cluster.snapshot(async () => {
      control(dead, 'pause');
      const blockers = Promise.all(upTo(20).map((at) => map.getMany([dead, `other ${at}`])));
      await cluster.sleep(1000);
      const options = { timeoutMs: 100, onProgress: () => {} };
      const failure = t.throwsAsync(map.setMany([[dead, 2]], options));
      const reading = map.getMany([dead, live]);
      await cluster.sleep(1000);
      const writing = map.set(live, 1);
      await cluster.sleep(100);
      control(dead, 'resume');
      t.deepEqual(await reading, [await map.get(dead), undefined]);
      await Promise.all([blockers, failure, writing]);
    });
  });
});

test('closing fails a snapshot that waits for a stuck set', async (t) => {
  const { cluster, numbers, run, delays } = openTuned();
  await run(async () => {
    await numbers.set('first', 0);
    delays.request = () => 5000;
    numbers.set('a', 1).catch(() => {});
    await cluster.sleep(10);
    const reading = cluster.snapshot((view) => view.map(numbers).get('a'));
    const failure = t.throwsAsync(reading, { code: 'RINGLET_CLOSED' });
    await cluster.sleep(10);
    const startMs = cluster.nowMs;
    void Reflect.get(cluster, 'items').close();
    await failure;
    t.true(cluster.nowMs - startMs < 100);
  });
});

test('a burst on a hot key fails within a few timeouts during an outage', async (t) => {
  const { cluster, map, run, control } = open({ nodes: 3, partitions: 8, syncMs: 10 });
  await run(async () => {
    await map.set('hot', 0);
    await cluster.sleep(1000);
    const startMs = cluster.nowMs;
    const increment = () =>
      cluster.transaction((tx) => tx.map(map).update('hot', (n = 0) => n + 1));
    const outcomes = Promise.allSettled(upTo(1500).map(increment));
    await cluster.sleep(20);
    control('hot', 'pause');
    t.true((await outcomes).filter(({ status }) => status === 'rejected').length > 500);
    t.true(cluster.nowMs - startMs < 7 * TIMEOUT_MS, `${cluster.nowMs - startMs} ms`);
  });
});

test('a transaction can take a unique value that a queued delete frees', async (t) => {
  const { cluster, run } = open({ nodes: 3, partitions: 8 });
  const users = cluster.map<{ name: string }>('users', {
    indexes: { name: { fields: 'name', unique: true } },
  });
  await run(async () => {
    await users.set('old', { name: 'ann' });
    const burst = upTo(700).map((at) => users.set(keyAt(at), { name: keyAt(at) }));
    const take = (key: string) =>
      cluster.transaction((tx) => tx.map(users).set(key, { name: 'ann' }));
    await Promise.all([users.delete('old'), take('new')]);
    await t.throwsAsync(take('other'), { code: 'RINGLET_UNIQUE_VIOLATION' });
    await Promise.all(burst);
  });
});

test('a snapshot shows a stuck set, and no read shows a later write without it', async (t) => {
  const { cluster, map, run, keysApart, control } = open({ ...UNCACHED, requestTimeoutMs: 60_000 });
  await run(async () => {
    const [stuck, later] = keysApart(2) as [string, string];
    await map.set(stuck, 0);
    await map.set(later, 0);
    control(stuck, 'pause');
    const pending = map.set(stuck, 1);
    await cluster.sleep(10);
    const seen = cluster.snapshot((view) => view.map(map).getMany([stuck, later]));
    const startMs = cluster.nowMs;
    await map.set(later, 1);
    t.true(cluster.nowMs - startMs < TIMEOUT_MS, `the write took ${cluster.nowMs - startMs} ms`);
    const listed = Array.fromAsync(map.entries()).then((entries) => new Map(entries));
    await cluster.sleep(100);
    control(stuck, 'resume');
    await pending;
    t.deepEqual(await seen, [1, 0]);
    t.deepEqual([(await listed).get(stuck), (await listed).get(later)], [1, 1]);
  });
});

test('a snapshot can read an item that was written while its partition was briefly unavailable', async (t) => {
  const { cluster, map, run, keysApart, control } = open(UNCACHED);
  await run(async () => {
    const [key] = keysApart(1) as [string];
    await map.set('other', 1);
    await cluster.snapshot(async (view) => {
      control(key, 'pause');
      const writing = map.set(key, 2);
      await cluster.sleep(0.75 * TIMEOUT_MS);
      control(key, 'resume');
      await writing;
      t.is(await view.map(map).get(key), undefined);
    });
  });
});

test('a map can start a call while the window is full of waits that nothing reports', async (t) => {
  const { cluster, numbers, texts, run, delays } = openTuned({ clientRunningCountMax: 8 });
  await run(async () => {
    await Promise.all([numbers.set('first', 0), texts.set('first', '')]);
    delays.request = (key) => (key.includes('slow') ? 2000 : 0);
    const burst = Promise.all(upTo(20).map((at) => numbers.set(`slow ${at}`, at)));
    const startMs = cluster.nowMs;
    await texts.set('fast', '');
    t.true(cluster.nowMs - startMs < 1000);
    await burst;
  });
});

test('a call that times out behind an earlier one says so', async (t) => {
  const { cluster, map, run } = open();
  await run(async () => {
    const entries = upTo(1100).map((at): [string, number] => [keyAt(at), at]);
    const importing = map.setMany(entries, { onProgress: () => cluster.sleep(1000) });
    await t.throwsAsync(map.set(keyAt(1099), 0, { timeoutMs: 200 }), {
      code: 'RINGLET_TIMEOUT',
      message: /waited for an earlier call/,
    });
    await importing;
  });
});

test('slow disks get a larger window', async (t) => {
  const syncMs = 80;
  const { cluster, map, run } = open({ nodes: 3, partitions: 8, syncMs });
  await run(async () => {
    const count = 4096;
    const burst = () => Promise.all(upTo(count).map((at) => map.set(keyAt(at), at)));
    await burst();
    const startMs = cluster.nowMs;
    await burst();
    const syncCount = (cluster.nowMs - startMs) / syncMs;
    t.true(count / syncCount > 1.5 * 256, `${syncCount} fsyncs`);
  });
});

test('the memory budget bounds the queued writes and reads together', async (t) => {
  const memoryBytesMax = 10 * 1024 * 1024;
  const { numbers, run } = openTuned({ memoryBytesMax, clientRunningCountMax: 8 });
  await run(async () => {
    const codesOf = async (calls: Promise<unknown>[]) =>
      new Set(
        await Promise.all(
          calls.map((call) =>
            call.then(
              () => 'ok',
              ({ code, definite }: RingletError) => `${code} ${definite}`,
            ),
          ),
        ),
      );
    const write = () => codesOf(upTo(1200).map((at) => numbers.set(keyAt(at), at)));
    const read = () => codesOf(upTo(1200).map((at) => numbers.get(`absent ${at}`)));
    t.deepEqual(await Promise.all([write(), read()]), [
      new Set(['ok']),
      new Set(['ok', 'RINGLET_OVERLOADED true']),
    ]);
    t.deepEqual(await read(), new Set(['ok']));
  });
});

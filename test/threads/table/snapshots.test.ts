/** Tests `snapshot()` and transactions with an asynchronous callback on a table that two stores share. */
import { mock } from 'node:test';
import { runDetached } from '../../../lib/core/base/async-context.ts';
import type { Transaction } from '../../../lib/index.ts';
import { hostTime } from '../../../workers/system/host-time.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import test from '../../helpers/runner/serial.ts';
import { InterceptedClient, withoutAnswer } from '../../helpers/table/intercepted-client.ts';
import { startOwnServer, storeOn } from '../../helpers/table/table-servers.ts';

const server = await startOwnServer();
const own = new InterceptedClient(server.url);
const store = await storeOn(server, 'snapshots', { client: own.client });
const other = await storeOn(server, 'snapshots');
test.after.always(async () => {
  await Promise.all([store.close(), other.close()]);
  await server[Symbol.asyncDispose]();
});

const HOUR_MS = 3_600_000;
const mapsOf = (name: string) => [store.map<number>(name), other.map<number>(name)] as const;
const keysOf = (length: number) => Array.from({ length }, (_, at) => `k${at}`);
const addOne = (count = 0) => count + 1;
const expired = { code: 'RINGLET_SNAPSHOT_EXPIRED', message: /changed or expired/ };

test('a snapshot repeats its reads, and fails a new read after an earlier item has changed', async (t) => {
  const [mine, theirs] = mapsOf('changed');
  await theirs.set('present', 1);
  for (const key of ['present', 'absent']) {
    await store.snapshot(async (view) => {
      const before = await view.map(mine).get(key);
      await theirs.set(key, 2);
      await t.throwsAsync(view.map(mine).get('next'), expired);
      t.is(await view.map(mine).get(key), before);
    });
  }
});

test('a snapshot continues if an absent item was created and deleted again', async (t) => {
  const [mine, theirs] = mapsOf('absent');
  const found = await store.snapshot(async (view) => {
    await view.map(mine).get('a');
    await theirs.set('a', 1);
    await theirs.delete('a');
    await theirs.set('b', 2);
    return view.map(mine).getMany(['a', 'b', 'b']);
  });
  t.deepEqual(found, [undefined, 2, 2]);
});

test('a snapshot does not combine an item with a write that followed its expiry', async (t) => {
  const [mine, theirs] = mapsOf('expiry');
  await theirs.set('lease', 1, { ttlMs: HOUR_MS });
  await store.snapshot(async (view) => {
    t.is(await view.map(mine).get('lease'), 1);
    const clock = mock.getter(hostTime, 'wallMs', () => Date.now() + 2 * HOUR_MS);
    t.teardown(() => clock.mock.restore());
    await theirs.set('owner', 2);
    await t.throwsAsync(view.map(mine).get('owner'), expired);
  });
});

test('a snapshot cannot be read after its timeout', async (t) => {
  const [mine] = mapsOf('timeout');
  const reading = store.snapshot(
    (view) =>
      askUntil(
        () => view.map(mine).get('a'),
        () => false,
      ),
    { timeoutMs: 1 },
  );
  await t.throwsAsync(reading, { code: 'RINGLET_SNAPSHOT_EXPIRED', message: /timeoutMs/ });
});

test('concurrent reads of a snapshot share one request', async (t) => {
  const [mine, theirs] = mapsOf('shared');
  // A read that finds nothing would also read the key type.
  await Promise.all(keysOf(10).map((key) => theirs.set(key, 1)));
  own.operations.length = 0;
  await store.snapshot((view) => Promise.all(keysOf(10).map((key) => view.map(mine).get(key))));
  t.deepEqual(own.operations, ['TransactGetItems']);
});

test('a transaction runs again instead of seeing part of a transfer, however often that happens', async (t) => {
  const [mine, theirs] = mapsOf('transfer');
  const totals: number[] = [];
  let runCount = 0;
  await store.transaction(async (tx) => {
    const a = (await tx.map(mine).get('a')) ?? 0;
    if (++runCount <= 5)
      await runDetached(() =>
        other.transaction(
          [
            [theirs, 'a'],
            [theirs, 'b'],
          ],
          ([a = 0, b = 0]) => [a - 1, b + 1],
        ),
      );
    totals.push(a + ((await tx.map(mine).get('b')) ?? 0));
  });
  t.deepEqual([runCount, totals], [6, [0]]);
});

for (const state of ['present', 'absent']) {
  for (const moment of ['before', 'during']) {
    test(`a commit conflicts if an item that was read as ${state} changes ${moment} it`, async (t) => {
      const [mine, theirs] = mapsOf(`${state} ${moment}`);
      if (state === 'present') await theirs.set('read', 1);
      let runCount = 0;
      await store.transaction(async (tx) => {
        await tx.map(mine).set('copy', (await tx.map(mine).get('read')) ?? 0);
        if (++runCount > 1) return;
        const write = () => runDetached(() => theirs.set('read', 2));
        if (moment === 'before') await write();
        else own.once('TransactWriteItems', (send) => write().then(send));
      });
      t.deepEqual([runCount, await theirs.get('copy')], [2, 2]);
    });
  }
}

test('50 concurrent increments from two stores all succeed', async (t) => {
  const maps = mapsOf('counter');
  const results = await Promise.all(
    keysOf(50).map((_, at) =>
      [store, other][at % 2]!.transaction((tx) => tx.map(maps[at % 2]!).update('n', addOne)),
    ),
  );
  t.is(new Set(results).size, 50);
  t.is(await maps[0].get('n'), 50);
});

test('a commit that conflicts with a write of its own store sends no request', async (t) => {
  const [mine] = mapsOf('local');
  let runCount = 0;
  await store.transaction(async (tx) => {
    if (++runCount === 2) t.deepEqual(own.operations, []);
    await tx.map(mine).update('n', addOne);
    if (runCount > 1) return;
    await runDetached(() => mine.set('n', 10));
    own.operations.length = 0;
  });
  t.is(await mine.get('n'), 11);
});

for (const [operation, keys] of [
  ['PutItem', ['a']],
  ['TransactWriteItems', ['a', 'b']],
] as const) {
  test(`a transaction does not run again if the response to its ${operation} is lost`, async (t) => {
    const [mine, theirs] = mapsOf(operation);
    await mine.set('a', 0);
    let runCount = 0;
    const increment = async (tx: Transaction) => {
      runCount++;
      for (const key of keys) await tx.map(mine).update(key, addOne);
    };
    own.once(operation, (send) => withoutAnswer(send, () => theirs.update('a', addOne)));
    await store.transaction(increment);
    t.deepEqual([runCount, await theirs.get('a')], [1, 2]);

    const stop = new AbortController();
    own.once(operation, (send) => withoutAnswer(send, async () => stop.abort()));
    const error = await t.throwsAsync(store.transaction(increment, { signal: stop.signal }));
    t.like(error, { code: 'RINGLET_ABORTED', definite: false });
    t.deepEqual([runCount, await theirs.get('a')], [2, 3]);
  });
}

test('a transaction maintains indexes, and rejects every range without a request', async (t) => {
  const teas = store.map<{ color: string }>('teas', { indexes: { color: 'color' } });
  await store.transaction((tx) => tx.map(teas).set('sencha', { color: 'green' }));
  t.deepEqual(await listOf(teas.keys({ index: 'color', equals: 'green' })), ['sencha']);
  const unused = store.map<{ color: string }>('unused');
  own.operations.length = 0;
  await store.transaction(async (tx) => {
    const map = tx.map(unused);
    const calls = [{}, { index: 'color' }].flatMap((options): (() => Promise<unknown>)[] => [
      () => listOf(map.keys(options)),
      () => listOf(map.values(options)),
      () => listOf(map.entries(options)),
      () => listOf(map.items(options)),
      () => map.page(options),
      () => map.count(options),
    ]);
    for (const call of [...calls, () => map.clear(), () => map.updateMany((tea) => tea)])
      await t.throwsAsync(call, { code: 'RINGLET_OPTION_INVALID', message: /a range atomically/ });
  });
  t.deepEqual(own.operations, []);
});

test("a snapshot or a transaction that exceeds DynamoDB's limits fails and writes nothing", async (t) => {
  const [mine] = mapsOf('limits');
  const tooMany = { code: 'RINGLET_OPTION_INVALID', message: /101 items.*DynamoDB table is 100/ };
  await store.snapshot(async (view) => {
    await view.map(mine).getMany(keysOf(100));
    await t.throwsAsync(view.map(mine).get('more'), tooMany);
  });
  const readAndWrite = async (tx: Transaction) => {
    await tx.map(mine).getMany(keysOf(100));
    await tx.map(mine).set('more', 1);
  };
  await t.throwsAsync(store.transaction(readAndWrite), tooMany);
  const large = keysOf(11).map((key) => [key, 'x'.repeat(390 * 1024)] as const);
  await t.throwsAsync(
    store.transaction((tx) => tx.map(store.map('limits')).setMany(large)),
    { code: 'RINGLET_VALUE_TOO_LARGE' },
  );
  t.is(await mine.count(), 0);
});

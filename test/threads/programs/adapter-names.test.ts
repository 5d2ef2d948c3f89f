/** The adapters and the job queue keep clear of application data with their name, and make no suspicious calls. */
import { promisify } from 'node:util';
import KeyvHq from '@keyvhq/core';
import test from 'ava';
import Keyv from 'keyv';
import { Keyv as Keyv5 } from 'keyv-redis-4';
import { JobQueue } from '../../../lib/adapters/jobs.ts';
import { RingletStore } from '../../../lib/adapters/keyv.ts';
import { RingletLevel } from '../../../lib/adapters/level.ts';
import { SessionStore } from '../../../lib/adapters/session.ts';
import { bytes, Cluster, json, string } from '../../../lib/index.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import { startOwnServer, storeOn } from '../../helpers/table/table-servers.ts';

const HOUR_MS = 3_600_000;
const suspicious = { code: 'RINGLET_SUSPICIOUS_CALL' };
const small = { nodes: 1, partitions: 8, requestTimeoutMs: 30_000 };

const cluster = await Cluster.open(small);
const server = await startOwnServer();
const table = await storeOn(server, 'names');
test.after.always(async () => {
  await table.close();
  await Promise.all([cluster.close(), server[Symbol.asyncDispose]()]);
});

for (const [kind, store] of Object.entries({ cluster, table })) {
  test(`${kind}: Keyv does not clear a map of the application`, async (t) => {
    const writes = [
      (name: string) => store.map(name).set('z', {}),
      (name: string) => store.map(name).set('z', { price: 1 }),
      (name: string) => store.map(name).set('z', { value: 1, unit: 'kg' }),
      (name: string) => store.map(name).set('z', 7, { ttlMs: HOUR_MS }),
      (name: string) => store.map(name).set(['z', 'z'], { value: 1 }),
      (name: string) => store.map(name, { codec: string }).set('z', 'text'),
      (name: string) => store.map(name, { codec: bytes }).set('z', Uint8Array.of(255)),
    ];
    for (const [at, write] of writes.entries()) {
      const name = `stock ${at}`;
      const adapter = new RingletStore(store, name, { inMap: true });
      await new Keyv({ store: adapter }).set('a', 1);
      await write(name);
      await t.throwsAsync(adapter.clear(), suspicious);
      t.is(await store.map(name).count(), 2);
      await new RingletStore(store, name, { inMap: true, exclusive: true }).clear();
      t.is(await store.map(name).count(), 0);
    }
  });

  test(`${kind}: an adapter leaves the application's map of the same name alone`, async (t) => {
    for (const name of ['books', 'b'.repeat(64)]) {
      const books = store.map(name);
      await books.set('a', { price: 12 });
      const cache = new Keyv({ store: new RingletStore(store, name) });
      const level = new RingletLevel(store, name);
      await Promise.all([cache.set('a', 'cached'), level.put('a', 'level')]);
      t.deepEqual([await cache.get('a'), await level.get('a')], ['cached', 'level']);
      await Promise.all([cache.clear(), level.clear()]);
      t.deepEqual(await listOf(books.entries()), [['a', { price: 12 }]]);
    }
  });

  test(`${kind}: Keyv clears its own values, also after a restart`, async (t) => {
    const open = (): RingletStore => new RingletStore(store, 'own', { inMap: true });
    const caches = [
      new Keyv({ store: open() }),
      new Keyv5({ store: open() }),
      new KeyvHq({ store: open() as never }),
    ];
    for (const cache of caches) {
      await cache.set('a', Buffer.from('bytes'), HOUR_MS);
      await cache.set('b', 1, HOUR_MS);
      await cache.set('b', null);
      t.is((await listOf(open().iterator())).length, 2);
      await open().clear();
    }
    const custom = open();
    await custom.set('a', 'compressed');
    await custom.clear();
    t.deepEqual(await listOf(open().iterator()), []);
  });

  test(`${kind}: a session store clears only a map of sessions`, async (t) => {
    const sessions = new SessionStore(store, 'visits', { ttlMs: Number.POSITIVE_INFINITY });
    const expires = new Date(Date.now() + HOUR_MS);
    for (const cookie of [{ expires }, {}])
      await promisify(sessions.set).call(sessions, 'ann', { cookie });
    const map = store.map('visits');
    await map.set('bob', { pages: 3 }, { ttlMs: HOUR_MS });
    await t.throwsAsync(promisify(sessions.clear).call(sessions), suspicious);
    await t.throwsAsync(promisify(sessions.destroy).call(sessions, 'bob'), suspicious);
    await t.throwsAsync(promisify(sessions.set).call(sessions, 'bob', { cookie: {} }), suspicious);
    t.deepEqual(await listOf(map.values()), [{ cookie: {} }, { pages: 3 }]);
    await map.delete('bob');
    await promisify(sessions.clear).call(sessions);
    t.is(await map.get('ann'), null);
  });

  test(`${kind}: a job queue makes no suspicious call`, async (t) => {
    const name = crypto.randomUUID();
    const queue = new JobQueue<Date | null>(store, name, {
      attemptsMax: 2,
      retryMs: 1,
      runningMax: 2,
      rateMax: 1000,
    });
    await queue.pause();
    await queue.repeat('hourly', null, { everyMs: HOUR_MS });
    await queue.add(null, { id: 'failing', priority: 1, key: 'ann' });
    await queue.resume();
    const stop = new AbortController();
    const working = queue.work(
      async (task, { progress }) => {
        await progress(1);
        return task!.getTime();
      },
      { signal: stop.signal },
    );
    for (const time of [1, 2]) {
      await queue.add(new Date(time), {
        id: 'kept',
        keepMs: HOUR_MS,
        delayMs: HOUR_MS,
        replace: true,
      });
      await queue.retry('kept');
      t.is(await queue.result('kept'), time);
    }
    await queue.drain();
    stop.abort();
    await working;
    t.like(await queue.stats(), { dead: 1, done: 1 });
    t.is((await queue.page()).items.length, 3);
    t.deepEqual(
      [await queue.retry('failing'), await queue.cancel('failing'), await queue.remove('kept')],
      [1, 1, 1],
    );
    for (const suffix of [': dead', ': done', ': held', '']) await store.map(name + suffix).drop();
  });
}

test("Keyv 6 does not clear a namespace that has the application's keys", async (t) => {
  const map = cluster.map('accounts');
  await map.set('users:1', { name: 'Ann' });
  const cache = new Keyv({
    store: new RingletStore(cluster, 'accounts', { inMap: true }),
    namespace: 'users',
  });
  const errors: unknown[] = [];
  cache.on('error', (error) => errors.push(error));
  await cache.clear();
  t.like([errors[0], await map.count()], [suspicious, 1]);
});

test('Keyv and Level do not clear a bucket of the application', async (t) => {
  for (const [name, options] of Object.entries({
    carts: {},
    tokens: { lastWriterWins: true, ttlMs: HOUR_MS },
  })) {
    const bucket = cluster.bucket(name, { codec: json(), ...options });
    await bucket.put('z', name === 'carts' ? { value: 1 } : ['book']);
    await t.throwsAsync(new RingletStore(cluster, name, { inMap: false }).clear(), suspicious);
    const level = new RingletLevel(cluster, name, { inMap: false });
    await level.put('a', 'own');
    await t.throwsAsync(level.clear(), suspicious);
    t.deepEqual(await listOf(bucket.keys()), ['a', 'z']);
    await level.clear({ lt: 'z' });
    t.deepEqual(await listOf(bucket.keys()), ['z']);
  }
});

test('Keyv clears opaque values after a restart, except in a map that may be shared', async (t) => {
  for (const inMap of [undefined, false]) {
    const open = (): RingletStore => new RingletStore(cluster, 'opaque', { inMap });
    await open().set('a', 'compressed');
    await open().clear();
    t.false(await open().has('a'));
  }
});

test('on a new table, Keyv leaves a map with its name alone', async (t) => {
  const objects = table.map('objects');
  await objects.setMany([
    ['a', { price: 1 }],
    ['b', { value: 1 }],
  ]);
  const cache = new Keyv({ store: new RingletStore(table, 'objects') });
  t.is(await cache.get('a'), undefined);
  await cache.set('a', 2);
  t.deepEqual([await cache.get('a'), await objects.get('a')], [2, { price: 1 }]);

  // These values can also be those of an adapter, after an import.
  const ambiguous = [
    ['texts', 'text', {}],
    ['envelopes', '{"value":5}', {}],
    ['declared', '{"price":1}', { exclusive: true }],
  ] as const;
  for (const [name, value, options] of ambiguous) {
    const map = table.map(name, { codec: string });
    await map.set('a', value);
    await t.throwsAsync(new RingletStore(table, name, options).set('a', '{"value":2}'), suspicious);
    t.is(await map.get('a'), value);
  }
});

test('suspicious job options add no job', async (t) => {
  t.throws(() => new JobQueue(cluster, 'unlimited', { rateMs: 1000 }), suspicious);
  const queue = new JobQueue(cluster, 'reports');
  await t.throwsAsync(async () => queue.add('task', { dueMs: 60_000 }), suspicious);
  await t.throwsAsync(
    queue.repeat('a', 'task', { cron: '0 2 * * *', timeZone: 'BST' }),
    suspicious,
  );
  await t.throwsAsync(queue.repeat('a', 'task', { cron: '0 0 12 ? * 2' }), suspicious);
  t.deepEqual([await queue.jobs.count(), await cluster.map('unlimited').indexNames()], [0, []]);
});

test('a Keyv write takes effect inside a callback, where Keyv could swallow a rejection', async (t) => {
  const open = (): RingletStore => new RingletStore(cluster, crypto.randomUUID());
  const map = cluster.map<number>('enclosing');
  const caches = [
    new Keyv({ store: open() }),
    new Keyv5({ store: open() }),
    new KeyvHq({ store: open() as never }),
  ] as Keyv[];
  for (const cache of caches) {
    const writes = new Map<() => Promise<unknown>, unknown>([
      [() => cache.set('k', 2), 2],
      [() => cache.delete('k'), undefined],
      [() => cache.clear(), undefined],
    ]);
    for (const [write, expected] of writes) {
      await cluster.transaction(write);
      t.is(await cache.get('k'), expected, `${write} in a transaction`);
      await cache.set('k', 1);
      let nested: Promise<unknown> | undefined;
      await map.update('k', () => {
        nested = write();
        return 1;
      });
      await nested;
      t.is(await cache.get('k'), expected, `${write} in an update`);
      await cache.set('k', 1);
    }
  }
});

test('a write of Level is rejected inside a transaction, but its first read is not', async (t) => {
  const level = new RingletLevel(cluster, 'nested');
  await level.open();
  t.is(await cluster.transaction(() => level.get('k')), undefined);
  await t.throwsAsync(
    cluster.transaction(() => level.put('k', 'v')),
    suspicious,
  );
  t.is(await level.get('k'), undefined);
});

test('Level rejects an empty selection as invalid', async (t) => {
  const level = new RingletLevel(cluster, 'selections');
  for (const selection of ['', { prefix: undefined }, { prefix: '' }, { key: null }])
    await t.throwsAsync(level.clear(selection as never), { code: 'RINGLET_OPTION_INVALID' });
});

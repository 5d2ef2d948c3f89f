/**
 * Listing buckets on real threads: many pages, with large values among them, from the main thread
 * and through a port.
 */
import test from 'ava';
import { connect, isRingletError, string } from '../../../lib/index.ts';
import { keysOf, openThreads } from '../../helpers/cluster/cluster-threads.ts';

const KEY_COUNT = 4000;
const LARGE = 'x'.repeat(100_000);

test('a bucket scan returns thousands of keys in order, and stops on break or abort', async (t) => {
  const { cluster, host } = await openThreads(t, {
    nodes: 4,
    threads: 2,
    partitions: 16,
    durability: 'normal',
    requestTimeoutMs: 30_000,
  });
  const bucket = cluster.bucket('b', { codec: string });
  const keys = keysOf('key', KEY_COUNT).sort();
  const contentOf = (key: string) => (key.endsWith('77') ? LARGE : `of ${key}`);
  for (let start = 0; start < KEY_COUNT; start += 250) {
    const some = keys.slice(start, start + 250);
    await Promise.all(some.map((key) => bucket.put(key, contentOf(key))));
  }

  const client = await connect(await host.openClientPort());
  for (const reader of [bucket, client.bucket('b', { codec: string })]) {
    const found: [unknown, string | undefined][] = [];
    for await (const [key, { value }] of reader.entries()) found.push([key, value]);
    t.true(found.every(([key, value]) => value === contentOf(key as string)));
    t.deepEqual(
      found.map(([key]) => key),
      keys,
    );
  }

  const last: unknown[] = [];
  for await (const key of bucket.keys({ reverse: true, lt: 'key9' })) {
    if (last.push(key) === 3) break;
  }
  t.deepEqual(
    last,
    keys
      .filter((key) => key < 'key9')
      .slice(-3)
      .reverse(),
  );

  // The context from an iteration can be used for a write, like that of a get.
  for await (const [key, { context }] of bucket.entries({ limit: 1 })) {
    await bucket.put(key, 'new', { context });
    t.deepEqual((await bucket.get(key)).siblings, ['new']);
  }

  const controller = new AbortController();
  const { signal } = controller;
  const error = await t.throwsAsync(async () => {
    for await (const _ of bucket.keys({ signal })) controller.abort();
  });
  t.true(isRingletError(error, 'RINGLET_ABORTED'));
  client.close();
});

test('buckets() lists all non-empty buckets in order, including those with one replica', async (t) => {
  const { cluster } = await openThreads(t, { nodes: 4, threads: 1, partitions: 8 });
  t.deepEqual(await cluster.buckets(), []);
  const names = ['b', 'a', 'ab', 'ü', `${'z'.repeat(63)}a`, 'z'.repeat(64)];
  for (const name of names) {
    const bucket = cluster.bucket(name, { codec: string, replication: { n: 1 } });
    await Promise.all(keysOf('key', 5).map((key) => bucket.set(key, 'v')));
  }
  const gone = cluster.bucket('gone', { codec: string });
  await gone.set('k', 'v');
  await gone.delete('k');
  t.deepEqual(await cluster.buckets(), names.toSorted());
  const signal = AbortSignal.abort();
  await t.throwsAsync(cluster.buckets({ signal }), { code: 'RINGLET_ABORTED' });
});

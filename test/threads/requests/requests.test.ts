/** Tests batches, conditional writes and retries on real threads. */
import test from 'ava';
import { Counters, connect, json, RingletError, resolvers, string } from '../../../lib/index.ts';
import { keysOf, openThreads, outcomeOf } from '../../helpers/cluster/cluster-threads.ts';

const options = { nodes: 4, threads: 2, requestTimeoutMs: 30_000 };

/** Tests that leave the nodes alone share this cluster. Each has a bucket of its own. */
const shared = await openThreads({ teardown: (close) => test.after.always(close) }, options);

test.serial(
  'batch() and getMany() write, read and delete 1,000 keys in one call each',
  async (t) => {
    const bucket = shared.cluster.bucket('many', { codec: string });
    const keys = keysOf('k', 1000);
    const { signal } = new AbortController();
    const outcomes = await bucket.batch(
      keys.map((key) => ({ type: 'put', key, value: `value of ${key}` }) as const),
      { signal },
    );
    t.true(outcomes.every(({ status }) => status === 'stored'));
    const entries = await bucket.getMany([...keys, 'none'], { signal });
    t.deepEqual(
      entries.map(({ value }) => value),
      [...keys.map((key) => `value of ${key}`), undefined],
    );
    const deletes = await bucket.batch(keys.map((key) => ({ type: 'delete', key }) as const));
    t.true(deletes.every(({ status }) => status === 'stored'));
    t.false(await bucket.has('k0'));
  },
);

test.serial('a batch reports the outcome of each operation', async (t) => {
  const { cluster, replicasOf } = await openThreads(t, options);
  const bucket = cluster.bucket('b', { codec: string, replication: { n: 1, strict: true } });
  const [owner] = replicasOf('b', 'gone', 1);
  const other = keysOf('k', 100).find((key) => replicasOf('b', key, 1)[0] !== owner)!;
  await cluster.node(owner!).kill();
  const [lost, kept] = await bucket.batch([
    { type: 'put', key: 'gone', value: 'v' },
    { type: 'put', key: other, value: 'v' },
  ]);
  t.true(lost?.status === 'failed' && lost.error.code === 'RINGLET_UNAVAILABLE');
  t.true(lost?.status === 'failed' && lost.error.definite);
  t.is(kept?.status, 'stored');
});

test.serial(
  "the stack trace of a request's error includes the function that awaited it",
  async (t) => {
    const { cluster } = await openThreads(t, { nodes: 3, threads: 2 });
    const bucket = cluster.bucket('b', { codec: json<unknown>() });
    const all = { r: 3, strict: true, timeoutMs: 50 };
    await cluster.node('a').pause();
    const requests = {
      put: () => bucket.put('k', 1, { ...all, w: 3 }),
      session: () => bucket.put('k', 1, { ...all, w: 3, session: cluster.session() }),
      get: () => bucket.get('k', all),
      getMany: () => bucket.getMany(['k'], all),
      update: () => bucket.update('k', () => 1, all),
      delete: () => bucket.delete('k', all),
      async values() {
        for await (const value of bucket.values({ r: 3, timeoutMs: 50 })) t.log(value);
      },
      value: () => bucket.put('k', { a: { b: [Number.NaN] } }),
    };
    for (const [name, request] of Object.entries(requests)) {
      const application = async () => void (await request());
      const { stack } = await t.throwsAsync(application, { instanceOf: RingletError }, name);
      t.regex(stack!, /\bapplication\b/, name);
    }
  },
);

test.serial(
  'a put with ifContext is rejected if a newer write has been acknowledged',
  async (t) => {
    const bucket = shared.cluster.bucket('checked', {
      codec: string,
      replication: { strict: true },
    });
    const { context: ifContext } = await bucket.get('k');
    t.is(await outcomeOf(bucket.put('k', 'first', { ifContext })), 'ok');
    t.is(
      await outcomeOf(bucket.put('k', 'second', { ifContext })),
      'RINGLET_CONTEXT_STALE definite',
    );
    t.deepEqual((await bucket.get('k')).siblings, ['first']);
  },
);

test.serial('an idempotent update is retried until its nodes have restarted', async (t) => {
  const { cluster } = await openThreads(t, options);
  const tags = cluster.bucket('tags', { codec: json<string[]>(), resolve: resolvers.union });
  const add = (tag: string) => (present: string[] | undefined) => [...(present ?? []), tag];
  await tags.update('k', add('a'));
  for (const id of ['a', 'b', 'c']) await cluster.node(id).kill();
  t.is(await outcomeOf(tags.update('k', add('b'))), 'RINGLET_UNAVAILABLE definite');
  const update = tags.update('k', add('c'), { retries: 1000, idempotent: true });
  for (const id of ['a', 'b', 'c']) await cluster.node(id).restart();
  t.deepEqual([...(await update)].sort(), ['a', 'c']);
});

test.serial('a counter includes all concurrent increments from several clients', async (t) => {
  const { cluster, host } = shared;
  const client = await connect(await host.openClientPort());
  t.teardown(() => client.close());
  const writers = [cluster, client].map((source) => new Counters(source, 'visits'));
  const additions = Array.from({ length: 500 }, (_, index) =>
    writers.map((writer) => writer.add('home', index % 5 === 0 ? -1 : 2)),
  );
  await Promise.all(additions.flat());
  t.is(await writers[0]!.get('home'), 2 * (400 * 2 - 100));
  t.is(await writers[1]!.get('none'), 0);
});

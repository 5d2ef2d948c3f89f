/** Other requests of buckets: `has`, `getMany`, `batch`, `ifContext` and retried updates. */
import test from 'ava';
import type { BucketOptions } from '../../../lib/buckets/options.ts';
import { bytes, string } from '../../../lib/core/base/codecs.ts';
import { json } from '../../../lib/core/base/json.ts';
import { isRingletError, type RingletError } from '../../../lib/core/errors.ts';
import { SimulatedCluster } from '../../../lib/simulator/model-host/simulated-cluster.ts';

const seed = 7;

function createBucket(options: BucketOptions<string> = {}, nodes = 5) {
  const cluster = SimulatedCluster.open({ seed, nodes, readRepairSample: 0 });
  const bucket = cluster.bucket<string>('b', { codec: string, ...options });
  return { cluster, bucket, settle: <Result>(request: Promise<Result>) => cluster.settle(request) };
}

const keysOf = (count: number) => Array.from({ length: count }, (_, index) => `k${index}`);

// --- has -----------------------------------------------------------------------------------------

test('has() reports whether a key exists, even with siblings or an undecodable value', async (t) => {
  const { cluster, bucket, settle } = createBucket();
  t.false(await settle(bucket.has('k')));
  await settle(bucket.put('k', 'no JSON'));
  t.true(await settle(bucket.has('k')));
  t.true(await settle(cluster.bucket('b', { codec: json() }).has('k', { fanout: 'all' })));
  await settle(bucket.put('k', 'a sibling'));
  t.true(await settle(bucket.has('k')));
  await settle(bucket.delete('k'));
  t.false(await settle(bucket.has('k')));
});

test('has() records its context in the session, so the next put creates no sibling', async (t) => {
  const { cluster, bucket, settle } = createBucket();
  const session = cluster.session();
  await settle(bucket.put('k', 'before'));
  t.true(await settle(bucket.has('k', { session })));
  await settle(bucket.put('k', 'after', { session }));
  t.deepEqual((await settle(bucket.get('k'))).siblings, ['after']);
});

// --- getMany -------------------------------------------------------------------------------------

test('getMany returns entries in request order, including entries for missing keys', async (t) => {
  const { bucket, settle } = createBucket();
  const keys = keysOf(600);
  await settle(Promise.all(keys.map((key) => bucket.put(key, `value of ${key}`))));
  const asked = ['none', ...keys.toReversed(), 'k7'];
  const entries = await settle(bucket.getMany(asked));
  t.deepEqual(
    entries.map(({ value }) => value),
    asked.map((key) => (key === 'none' ? undefined : `value of ${key}`)),
  );
  await settle(bucket.put('k7', 'next', { context: entries.at(-1)!.context }));
  t.deepEqual((await settle(bucket.get('k7'))).siblings, ['next']);
  t.deepEqual(await settle(bucket.getMany([])), []);
});

test('getMany keeps at most 256 requests in flight', async (t) => {
  const { cluster, bucket, settle } = createBucket();
  const [client] = cluster.world.clients;
  const request = bucket.getMany(keysOf(1000));
  await null;
  t.is(client!.pendingCount, 256);
  t.is((await settle(request)).length, 1000);
});

test('getMany fails with the index of a key that cannot be read', async (t) => {
  const { cluster, bucket, settle } = createBucket();
  await settle(bucket.put('k1', 'no JSON'));
  const data = cluster.bucket('b', { codec: json() });
  await t.throwsAsync(settle(data.getMany(keysOf(3))), {
    code: 'RINGLET_VALUE_UNREADABLE',
    message: /^keys\[1\]: .* in bucket "b"/,
  });
});

// --- batch ---------------------------------------------------------------------------------------

test('each operation of a batch has its own outcome', async (t) => {
  const { bucket, settle } = createBucket();
  await settle(bucket.put('gone', 'v'));
  await settle(bucket.put('moved', 'v'));
  const { context } = await settle(bucket.get('moved'));
  await settle(bucket.put('moved', 'w', { context }));
  const outcomes = await settle(
    bucket.batch([
      { type: 'put', key: 'new', value: 'v' },
      { type: 'delete', key: 'gone' },
      { type: 'put', key: 'moved', value: 'x', ifContext: context },
    ]),
  );
  t.deepEqual(
    outcomes.map(({ status }) => status),
    ['stored', 'stored', 'failed'],
  );
  const [first, , last] = outcomes;
  t.true(last?.status === 'failed' && last.error.definite);
  t.true(last?.status === 'failed' && isRingletError(last.error, 'RINGLET_CONTEXT_STALE'));
  const written = first?.status === 'stored' ? first.context! : '';
  await settle(bucket.put('new', 'next', { context: written }));
  const entries = await settle(bucket.getMany(['new', 'gone', 'moved']));
  t.deepEqual(
    entries.map(({ siblings }) => siblings),
    [['next'], [], ['w']],
  );
});

test('a batch with one bad argument sends nothing', async (t) => {
  const { bucket, settle } = createBucket();
  const good = { type: 'put', key: 'good', value: 'v' } as const;
  const bad: [operation: unknown, code: string, message: RegExp][] = [
    [
      { type: 'put', key: '', value: 'v' },
      'RINGLET_KEY_EMPTY',
      /^operations\[1\]: The key is empty/,
    ],
    [{ type: 'put', key: 'k' }, 'RINGLET_VALUE_TYPE', /^operations\[1\]: The `string` codec/],
    [{ type: 'del', key: 'k' }, 'RINGLET_OPTION_INVALID', /type: got "del".*put, delete/],
    [{ type: 'put', key: 'k', valeu: 'v' }, 'RINGLET_OPTION_UNKNOWN', /Did you mean `value`/],
    [{ type: 'delete', key: 'k', value: 'v' }, 'RINGLET_OPTION_UNKNOWN', /"value"/],
    [{ type: 'delete', key: 'k', context: 'x!' }, 'RINGLET_CONTEXT_INVALID', /operations\[1\]/],
    [null, 'RINGLET_OPTION_INVALID', /operations\[1\]: .*got null/],
    [good, 'RINGLET_OPTION_INVALID', /operations\[1\] has the same key as operations\[0\]/],
  ];
  for (const [operation, code, message] of bad) {
    const request = settle(bucket.batch([good, operation as typeof good]));
    const error = await t.throwsAsync<RingletError>(request, { code, message });
    t.true(error?.definite);
  }
  t.false(await settle(bucket.has('good')));
});

test('a batch is not affected by changes to the value buffer after the call', async (t) => {
  const { cluster, settle } = createBucket();
  const raw = cluster.bucket('raw', { codec: bytes });
  const value = Uint8Array.of(1);
  const operations = keysOf(300).map((key) => ({ type: 'put', key, value }) as const);
  const request = raw.batch(operations);
  value.fill(9);
  await settle(request);
  t.deepEqual([...((await settle(raw.get('k299'))).value ?? [])], [1]);
});

// --- ifContext -----------------------------------------------------------------------------------

test('a write with ifContext is rejected if the key changed after the read', async (t) => {
  const { bucket, settle } = createBucket();
  await settle(bucket.put('k', '1'));
  const { context } = await settle(bucket.get('k'));
  await settle(bucket.put('k', '2', { ifContext: context }));
  const stale = { code: 'RINGLET_CONTEXT_STALE', message: /modified after the read/ };
  await t.throwsAsync(settle(bucket.put('k', '3', { ifContext: context })), stale);
  await t.throwsAsync(settle(bucket.delete('k', { ifContext: context })), stale);
  t.deepEqual((await settle(bucket.get('k'))).siblings, ['2']);
  await settle(bucket.delete('k', { ifContext: (await settle(bucket.get('k'))).context }));
  t.false(await settle(bucket.has('k')));
});

test('a write with the ifContext of a missing key is rejected once the key has been created, even after a delete', async (t) => {
  const { bucket, settle } = createBucket();
  const { context } = await settle(bucket.get('k'));
  await settle(bucket.put('k', 'first', { ifContext: context }));
  const stale = { code: 'RINGLET_CONTEXT_STALE' };
  await t.throwsAsync(settle(bucket.put('k', 'second', { ifContext: context })), stale);
  await settle(bucket.delete('k'));
  await t.throwsAsync(settle(bucket.put('k', 'third', { ifContext: context })), stale);
});

test('two writes with ifContext at the same time may both succeed, and neither is lost', async (t) => {
  const { bucket, settle } = createBucket();
  const { context: ifContext } = await settle(bucket.get('k'));
  await settle(Promise.all(['x', 'y'].map((value) => bucket.put('k', value, { ifContext }))));
  t.deepEqual([...(await settle(bucket.get('k'))).siblings].sort(), ['x', 'y']);
});

test('a write with ifContext detects a newer write from the same session', async (t) => {
  const { cluster, bucket, settle } = createBucket();
  const session = cluster.session();
  await settle(bucket.put('k', '1', { session }));
  const { context: ifContext } = await settle(bucket.get('k', { session }));
  await settle(bucket.put('k', '2', { session }));
  await t.throwsAsync(settle(bucket.put('k', '3', { session, ifContext })), {
    code: 'RINGLET_CONTEXT_STALE',
  });
  t.deepEqual((await settle(bucket.get('k'))).siblings, ['2']);
});

// --- Updates that are retried --------------------------------------------------------------------

test('an update retries while nodes are down, until they restart or it times out', async (t) => {
  const { cluster, bucket, settle } = createBucket({}, 3);
  await settle(bucket.put('k', 'v', { w: 3 }));
  for (const id of ['a', 'b']) cluster.node(id).crash();
  const change = (value?: string) => `${value}!`;
  const unavailable = { code: 'RINGLET_UNAVAILABLE' };
  await t.throwsAsync(settle(bucket.update('k', change)), unavailable);
  const startMs = cluster.nowMs;
  const hopeless = bucket.update('k', change, { retries: 1000, timeoutMs: 500 });
  await t.throwsAsync(settle(hopeless), unavailable);
  t.true(cluster.nowMs - startMs <= 1000);
  const update = bucket.update('k', change, { retries: 1000 });
  await cluster.run(1000);
  for (const id of ['a', 'b']) cluster.node(id).restart();
  t.is(await settle(update), 'v!');
  t.deepEqual((await settle(bucket.get('k'))).siblings, ['v!']);
});

/**
 * Buckets: siblings and resolvers, contexts, tombstones, quorums of single requests (Dynamo §4.1,
 * §4.4, §4.5).
 */
import test from 'ava';
import type { Bucket } from '../../../lib/buckets/bucket.ts';
import type { Entry } from '../../../lib/buckets/entry.ts';
import type { BucketOptions } from '../../../lib/buckets/options.ts';
import { bucketPrefix, recordKey } from '../../../lib/core/base/address.ts';
import type { Codec } from '../../../lib/core/base/codec.ts';
import { string } from '../../../lib/core/base/codecs.ts';
import { json } from '../../../lib/core/base/json.ts';
import type { Key } from '../../../lib/core/base/key.ts';
import { type ErrorCode, isRingletError } from '../../../lib/core/errors.ts';
import { partitionOf } from '../../../lib/core/ring/ring.ts';
import { SimulatedCluster } from '../../../lib/simulator/model-host/simulated-cluster.ts';

const seed = 7;

/** Creates a cluster and a string bucket whose requests run to completion. */
function createBucket(options: BucketOptions<string> = {}, nodes = 5) {
  const cluster = SimulatedCluster.open({ seed, nodes, readRepairSample: 0 });
  const bucket = cluster.bucket<string>('b', { codec: string, ...options });
  const settle = <Result>(request: Promise<Result>) => cluster.settle(request);
  return {
    cluster,
    bucket,
    settle,
    get: (...request: Parameters<typeof bucket.get>) => settle(bucket.get(...request)),
    put: (...request: Parameters<typeof bucket.put>) => settle(bucket.put(...request)),
    remove: (...request: Parameters<typeof bucket.delete>) => settle(bucket.delete(...request)),
    update: (...request: Parameters<typeof bucket.update>) => settle(bucket.update(...request)),
  };
}

async function keysOf(bucket: Bucket<string>, limit = 100): Promise<Key[]> {
  const keys: Key[] = [];
  for await (const [key] of bucket.entries({ limit })) keys.push(key);
  return keys;
}

function sorted(entry: Entry<string>): string[] {
  return [...entry.siblings].sort();
}

// --- Values and siblings -------------------------------------------------------------------------

test('reading a missing key returns no value and no siblings, but a usable context', async (t) => {
  const { get, put } = createBucket();
  const entry = await get('k');
  t.is(entry.value, undefined);
  t.deepEqual(entry.siblings, []);
  await put('k', 'first', { context: entry.context });
  t.is((await get('k')).value, 'first');
});

test('without a resolver, siblings raise RINGLET_CONFLICT but remain readable', async (t) => {
  const { get, put, update } = createBucket();
  await put('k', 'x');
  await put('k', 'y');
  const entry = await get('k');
  t.deepEqual(sorted(entry), ['x', 'y']);
  const error = t.throws(() => entry.value, { code: 'RINGLET_CONFLICT', message: /2 siblings/ });
  t.true(isRingletError(error) && error.definite);
  await t.throwsAsync(
    update('k', () => 'z'),
    { code: 'RINGLET_CONFLICT' },
  );
  t.deepEqual(sorted(await get('k')), ['x', 'y'], 'nothing was written');
  await put('k', 'z', { context: entry.context });
  t.is((await get('k')).value, 'z');
});

test('a conflict resolver receives the siblings and the key, and its exceptions propagate', async (t) => {
  const calls: unknown[] = [];
  const { get, put } = createBucket({
    resolve: (siblings, key) => {
      calls.push([[...siblings].sort(), key]);
      if (siblings.length > 2) throw new RangeError('too many for me');
      return siblings.toSorted().join('+');
    },
  });
  t.is((await get('k')).value, undefined);
  await put('k', 'x');
  t.is((await get('k')).value, 'x');
  t.deepEqual(calls, []);
  await put('k', 'y');
  t.is((await get('k')).value, 'x+y');
  t.deepEqual(calls, [[['x', 'y'], 'k']]);
  await put('k', 'z');
  const entry = await get('k');
  t.throws(() => entry.value, { instanceOf: RangeError });
});

test('a request option set to undefined is treated as omitted', async (t) => {
  const { get, put, update } = createBucket();
  const first = await put('k', 'x');
  await put('k', 'y', { context: first.context });
  t.deepEqual((await get('k')).siblings, ['y']);
  const blind = await put('k', 'z');
  t.is(blind.context, undefined);
  await put('k', 'w', { context: blind.context, ttlMs: undefined });
  const nothing = { r: undefined, strict: undefined, timeoutMs: undefined, signal: undefined };
  const entry = await get('k', { ...nothing, fanout: undefined, session: undefined });
  t.deepEqual(sorted(entry), ['w', 'y', 'z']);
  await put('k', 'v', { ...nothing, context: entry.context, ifContext: undefined });
  t.is(await update('k', (value) => `${value}!`, { ...nothing, retries: undefined }), 'v!');
});

test('repeated reads return siblings in the same order', async (t) => {
  const { get, put } = createBucket();
  for (const value of ['x', 'y', 'z']) await put('k', value);
  const { siblings } = await get('k', { fanout: 'all' });
  for (let index = 0; index < 10; index++) t.deepEqual((await get('k')).siblings, siblings);
});

test('each bucket name has its own key space, shared by all handles with that name', async (t) => {
  const { cluster, put, get, settle } = createBucket();
  await put('k', 'v');
  t.is((await settle(cluster.bucket('c').get('k'))).value, undefined);
  const same = cluster.bucket('b', { codec: string });
  t.is((await settle(same.get('k'))).value, 'v');
  // The name's length is part of the record's key: `ab` and `c` is not `a` and `bc`.
  await settle(cluster.bucket('ab', { codec: string }).put('c', 'x'));
  t.is((await settle(cluster.bucket('a').get('bc'))).value, undefined);
  t.is((await get('k')).value, 'v');
});

test('with lastWriterWins, a put replaces the previous value without creating siblings', async (t) => {
  const { put, get } = createBucket({ lastWriterWins: true });
  for (const value of ['x', 'y', 'z']) {
    await put('k', value);
    t.deepEqual((await get('k')).siblings, [value]);
  }
});

test('a queued put is not affected by later changes to the value buffer', async (t) => {
  const limits = { clientSentCountMax: 1 };
  const cluster = SimulatedCluster.open({ seed: 1, limits });
  const value = Uint8Array.of(0);
  // Codecs may encode all values into the same bytes.
  const encode = (letter: number) => value.fill(letter);
  const reused: Codec<number> = { name: 'reused', encode, decode: ([letter]) => letter! };
  const raw = cluster.bucket('raw');
  const numbers = cluster.bucket('numbers', { codec: reused });
  const puts = [1, 2, 3].flatMap((number) => [
    numbers.put(`k${number}`, number),
    raw.put(`k${number}`, value),
  ]);
  value.fill(9);
  await cluster.settle(Promise.all(puts));
  for (const number of [1, 2, 3]) {
    t.is((await cluster.settle(numbers.get(`k${number}`))).value, number);
    t.deepEqual([...(await cluster.settle(raw.get(`k${number}`))).value!], [number]);
  }
});

// --- Contexts ------------------------------------------------------------------------------------

test('entry.context is a URL-safe string that is the same on every access', async (t) => {
  const { get, put } = createBucket();
  await put('k', 'v');
  const entry = await get('k');
  t.regex(entry.context, /^[\w-]+$/);
  t.is(entry.context, entry.context);
});

test('a put returns a context unless the key has siblings that its writer has not seen', async (t) => {
  const { get, put } = createBucket();
  const first = await put('k', '1');
  t.is(typeof first.context, 'string');
  const second = await put('k', '2', { context: first.context! });
  await put('k', '3', { context: second.context! });
  t.deepEqual((await get('k')).siblings, ['3']);
  const blind = await put('k', '4');
  t.is(blind.context, undefined);
  const stale = await put('k', '5', { context: first.context! });
  t.is(stale.context, undefined);
  t.deepEqual(sorted(await get('k')), ['3', '4', '5']);
});

test('a put with a context replaces only the versions that its read returned', async (t) => {
  const { get, put } = createBucket();
  await put('k', 'seen');
  const { context } = await get('k');
  await put('k', 'unseen');
  await put('k', 'new', { context });
  t.deepEqual(sorted(await get('k')), ['new', 'unseen']);
});

// --- Values that expire --------------------------------------------------------------------------

test('TTL: an expired value is invisible to get, has, getMany and scans', async (t) => {
  const { cluster, bucket, settle, get, put, update } = createBucket({ ttlMs: 1000 });
  await put('k', 'old');
  await cluster.run(900);
  await update('k', (value) => `${value}+`);
  await cluster.run(900);
  t.is((await get('k')).value, 'old+', 'each write resets the TTL');
  const { context: ifContext } = await get('k');
  await cluster.run(100);
  t.deepEqual((await get('k')).siblings, []);
  t.false(await settle(bucket.has('k')));
  t.deepEqual(
    (await settle(bucket.getMany(['k']))).map(({ value }) => value),
    [undefined],
  );
  await put('kept', 'v', { ttlMs: Number.POSITIVE_INFINITY });
  t.deepEqual(await settle(keysOf(bucket, 1)), ['kept']);
  await put('k', 'new', { ifContext });
  t.deepEqual(
    (await get('k')).siblings,
    ['new'],
    'the context of the expired value still satisfies ifContext',
  );
});

test('TTL: the ttlMs of a write overrides the bucket default', async (t) => {
  const { cluster, bucket, settle, put, update } = createBucket({ ttlMs: 1000 });
  await put('short', 'v', { ttlMs: 10 });
  await put('kept', 'v', { ttlMs: Number.POSITIVE_INFINITY });
  await update('updated', () => 'v', { ttlMs: 5000 });
  const operations = [
    { type: 'put', key: 'batched', value: 'v', ttlMs: 5000 },
    { type: 'put', key: 'usual', value: 'v' },
  ] as const;
  await settle(bucket.batch(operations));
  const left = () => settle(keysOf(bucket));
  await cluster.run(500);
  t.deepEqual(await left(), ['batched', 'kept', 'updated', 'usual']);
  await cluster.run(500);
  t.deepEqual(await left(), ['batched', 'kept', 'updated']);
  await cluster.run(5000);
  t.deepEqual(await left(), ['kept']);
});

test('TTL: an invalid ttlMs is rejected before a request is sent', async (t) => {
  const { cluster, bucket } = createBucket();
  for (const ttlMs of [0, -1, Number.NaN, '1', null, Date.now()] as number[]) {
    const expected = {
      code: 'RINGLET_OPTION_INVALID',
      message: /^Invalid ttlMs: got .*, or Infinity/,
    };
    t.throws(() => cluster.bucket('b', { ttlMs }), expected);
    await t.throwsAsync(bucket.put('k', 'v', { ttlMs }), expected);
    await t.throwsAsync(
      bucket.update('k', () => 'v', { ttlMs }),
      expected,
    );
  }
  const options = { ttlMs: 1 } as object;
  await t.throwsAsync(bucket.delete('k', options), { code: 'RINGLET_OPTION_UNKNOWN' });
});

test('TTL: blind writes do not accumulate expired siblings', async (t) => {
  const { cluster, bucket, get, put } = createBucket({ ttlMs: 1000 });
  for (let round = 0; round < 5; round++) {
    await put('k', `${round}`);
    await cluster.run(600);
  }
  t.deepEqual(sorted(await get('k')), ['4']);
  const copies = cluster.replicas(bucket, 'k').filter(({ state }) => state === 'stored');
  t.deepEqual(
    copies.map(({ siblings }) => siblings.length),
    [2, 2, 2],
  );
});

// --- Deletes -------------------------------------------------------------------------------------

test('a delete without a context removes all siblings', async (t) => {
  const { get, put, remove } = createBucket();
  await put('k', 'x');
  await put('k', 'y');
  await remove('k');
  const entry = await get('k', { fanout: 'all' });
  t.is(entry.value, undefined);
  t.deepEqual(entry.siblings, []);
});

test('a delete with a context preserves concurrent writes', async (t) => {
  const { get, put, remove } = createBucket();
  await put('k', 'seen');
  const { context } = await get('k');
  await put('k', 'unseen');
  await remove('k', { context });
  const entry = await get('k');
  t.deepEqual(entry.siblings, ['unseen'], 'a tombstone is not returned as a sibling');
  t.is(entry.value, 'unseen');
});

test('tombstone: a replica that missed a delete does not resurrect the value', async (t) => {
  const { cluster, get, put, remove } = createBucket({}, 3);
  await put('k', 'v', { w: 3 });
  cluster.node('c').crash();
  await remove('k');
  cluster.node('c').restart();
  await cluster.run(10);
  for (let index = 0; index < 5; index++) {
    t.deepEqual((await get('k', { fanout: 'all', r: 3 })).siblings, []);
  }
  const { context } = await get('k');
  await put('k', 'again', { context });
  t.deepEqual((await get('k', { r: 3 })).siblings, ['again']);
  t.deepEqual(cluster.failures, []);
});

test('a key that was never written can be deleted', async (t) => {
  const { get, remove } = createBucket();
  await remove('k');
  await remove('k');
  t.is((await get('k')).value, undefined);
});

// --- Updates -------------------------------------------------------------------------------------

test('update creates or modifies a value and returns the result', async (t) => {
  const { get, update } = createBucket();
  t.is(await update('k', (value) => `${value}!`), 'undefined!');
  t.is(await update('k', (value) => `${value}!`), 'undefined!!');
  t.is((await get('k')).value, 'undefined!!');
});

test('concurrent updates from several clients are all preserved by a union resolver', async (t) => {
  const cluster = SimulatedCluster.open({ seed, nodes: 5, clients: 12 });
  const union = (siblings: readonly string[][]) => [...new Set(siblings.flat())].sort();
  const open = (client: number) =>
    cluster.client(client).bucket('sets', { codec: json<string[]>(), resolve: union });
  const items = Array.from({ length: 12 }, (_, index) => `item ${index}`);
  const updates = items.map((item, index) => open(index).update('k', (set = []) => [...set, item]));
  await cluster.settle(Promise.all(updates));
  const entry = await cluster.settle(open(0).get('k'));
  t.deepEqual(entry.value, items.toSorted());
});

test('if the update callback throws, the error propagates and nothing is written', async (t) => {
  const { get, put, update } = createBucket();
  await put('k', 'v');
  const refuse = () => {
    throw new RangeError('sold out');
  };
  await t.throwsAsync(update('k', refuse), { instanceOf: RangeError });
  t.deepEqual((await get('k')).siblings, ['v']);
});

// --- Quorums, deadlines and signals --------------------------------------------------------------

test('a request can override the R and W of its bucket', async (t) => {
  const { cluster, get, put, remove, update } = createBucket({}, 3);
  await put('k', 'v', { w: 3 });
  cluster.node('b').crash();
  const unavailable = { code: 'RINGLET_UNAVAILABLE' };
  await t.throwsAsync(get('k', { r: 3 }), unavailable);
  await t.throwsAsync(put('k', 'x', { w: 3 }), unavailable);
  await t.throwsAsync(
    update('k', () => 'x', { w: 3 }),
    unavailable,
  );
  await t.throwsAsync(remove('k', { w: 3 }), unavailable);
  t.deepEqual((await get('k')).siblings, ['v']);
  cluster.node('c').crash();
  await t.throwsAsync(get('k'), unavailable);
  t.is((await get('k', { r: 1 })).value, 'v');
  await put('k', 'w', { w: 1, context: (await get('k', { r: 1 })).context });
  t.is(await update('k', (value) => `${value}!`, { r: 1, w: 1 }), 'w!');
});

test('strict, pr and pw stop fallback nodes from satisfying the quorum of a request', async (t) => {
  const { cluster, get, put } = createBucket({ replication: { w: 3 } });
  const located = partitionOf(cluster.world.ring, recordKey(bucketPrefix('b'), 'k'));
  const [first] = cluster.world.preferenceLists.of(located, 3);
  cluster.world.crash(first!);
  const unavailable = { code: 'RINGLET_UNAVAILABLE' };
  await t.throwsAsync(put('k', 'x', { strict: true }), unavailable);
  await t.throwsAsync(put('k', 'x', { pw: 3 }), unavailable);
  await put('k', 'v', { pw: 2 });
  await t.throwsAsync(get('k', { r: 3, strict: true }), unavailable);
  await t.throwsAsync(get('k', { r: 3, pr: 3 }), unavailable);
  t.is((await get('k', { r: 3, pr: 2 })).value, 'v');
  t.is((await get('k', { strict: true })).value, 'v');
});

test('a request can opt into a sloppy quorum in a strict bucket', async (t) => {
  const { cluster, put } = createBucket({ replication: { w: 3, strict: true } }, 4);
  cluster.node('a').crash();
  cluster.node('b').crash();
  await t.throwsAsync(put('k', 'x'), { code: 'RINGLET_UNAVAILABLE' });
  await put('k', 'v', { strict: false, w: 2 });
});

test('read repair: a read of all replicas updates the one that missed a write (Dynamo §5)', async (t) => {
  const { cluster, get, put } = createBucket({}, 3);
  cluster.node('a').crash();
  await put('k', 'v');
  cluster.node('a').restart();
  const putCount = () => cluster.node('a').stats()?.store.putCount;
  t.is(putCount(), 0);
  // Coordinators skip this node until they learn that it has restarted.
  while (putCount() === 0) await get('k', { fanout: 'all' });
  t.is(putCount(), 1);
});

test('a timeout reports a definite failure for a read and an unknown outcome for a write', async (t) => {
  const { cluster, get, put, settle, bucket } = createBucket({}, 3);
  await put('k', 'v');
  for (const id of cluster.nodeIds) cluster.node(id).pause();
  const startMs = cluster.nowMs;
  const requests = [
    { request: bucket.get('k', { timeoutMs: 200 }), definite: true },
    { request: bucket.put('k', 'x', { timeoutMs: 200 }), definite: false },
  ];
  for (const { request, definite } of requests) {
    const error = await t.throwsAsync(settle(request), { code: 'RINGLET_TIMEOUT' });
    t.true(isRingletError(error) && error.definite === definite);
  }
  t.true(cluster.nowMs - startMs < 400);
  for (const id of cluster.nodeIds) cluster.node(id).resume();
  await cluster.run(1000);
  t.true((await get('k')).siblings.includes('v'));
});

test('an abort reports an unknown outcome only for a write that was already sent', async (t) => {
  const { bucket, get, put, settle, cluster } = createBucket({}, 3);
  await put('k', 'v');
  const reason = new Error('the user left');
  const early = { signal: AbortSignal.abort(reason) };
  for (const id of cluster.nodeIds) cluster.node(id).pause();
  const late = new AbortController();
  const { signal } = late;
  const requests = [
    { request: bucket.get('k', early), definite: true },
    { request: bucket.put('k', 'x', early), definite: true },
    { request: bucket.get('k', { signal }), definite: true },
    { request: bucket.put('k', 'y', { signal }), definite: false },
  ];
  late.abort(reason);
  for (const { request, definite } of requests) {
    const error = await t.throwsAsync(settle(request), {
      code: 'RINGLET_ABORTED',
      name: 'AbortError',
    });
    t.is(error?.cause, reason);
    t.true(isRingletError(error) && error.definite === definite);
  }
  for (const id of cluster.nodeIds) cluster.node(id).resume();
  await cluster.run(1000);
  t.false((await get('k')).siblings.includes('x'));
});

// --- Codecs --------------------------------------------------------------------------------------

test('reading an undecodable value fails with RINGLET_VALUE_UNREADABLE and the codec error as its cause', async (t) => {
  const { cluster, put, settle, get } = createBucket();
  await put('k', 'no JSON');
  const error = await t.throwsAsync(settle(cluster.bucket('b', { codec: json() }).get('k')), {
    code: 'RINGLET_VALUE_UNREADABLE',
    message: /codec "json" cannot decode the value of key "k" in bucket "b"/,
  });
  t.true(error?.cause instanceof SyntaxError);
  t.is((await get('k')).value, 'no JSON');
});

test('a replication option at the top level of a bucket gets a suggestion', (t) => {
  const { cluster } = createBucket();
  t.throws(() => cluster.bucket('b', { w: 1 } as never), {
    message: 'Unknown bucket option "w". Did you mean `replication.w`?',
  });
});

const brokenCodecs: Record<string, [encode: () => unknown, message: RegExp]> = {
  throws: [
    () => {
      throw 'up';
    },
    /codec "odd" threw an error while encoding/,
  ],
  'returns a string': [() => 'text', /codec "odd" returned a value of type string/],
  'returns a promise': [() => Promise.resolve(), /codec "odd" returned a value of type Promise/],
};

for (const [title, [encode, message]] of Object.entries(brokenCodecs)) {
  test(`a put fails and stores nothing if the encoder ${title}`, async (t) => {
    const code: ErrorCode = 'RINGLET_VALUE_TYPE';
    const codec = { name: 'odd', encode: encode as () => Uint8Array, decode: () => '' };
    const { put, get } = createBucket({ codec });
    await t.throwsAsync(put('k', 'v'), { code, message });
    t.is((await get('k')).value, undefined);
  });
}

test('a custom codec is used for both encoding and decoding', async (t) => {
  const { cluster, settle } = createBucket();
  const dates = cluster.bucket<number>('dates', {
    codec: {
      name: 'whole number',
      encode: (value) => Uint8Array.of(value >>> 8, value & 0xff),
      decode: ([high = 0, low = 0]) => high * 256 + low,
    },
  });
  await settle(dates.put('k', 1234));
  t.is((await settle(dates.get('k'))).value, 1234);
});

// --- What requests return ------------------------------------------------------------------------

test('the results of get and put survive spreading, structuredClone and JSON serialization', async (t) => {
  const { get, put } = createBucket();
  const stored = await put('k', 'v');
  const entry = await get('k');
  const copiers = [
    (result: object) => JSON.parse(JSON.stringify(result)),
    (result: object) => ({ ...result }),
    (result: object) => structuredClone(result),
  ];
  for (const copy of copiers) {
    t.deepEqual(copy(stored), { context: stored.context });
    const copied = copy(entry);
    t.deepEqual(copied, { value: 'v', context: entry.context, siblings: ['v'] });
    await put('k', 'v', { context: copied.context });
  }
  t.is((await get('k')).siblings.length, copiers.length);
});

test('spreading an entry with siblings includes its value only if the bucket has a resolver', async (t) => {
  for (const resolve of [undefined, (siblings: readonly string[]) => siblings.toSorted().join()]) {
    const { get, put } = createBucket(resolve === undefined ? {} : { resolve });
    for (const value of ['x', 'y']) await put('k', value);
    const { siblings, context, ...rest } = { ...(await get('k')) };
    t.deepEqual([...siblings].sort(), ['x', 'y']);
    t.regex(context, /^[\w-]+$/);
    t.deepEqual(rest, (resolve === undefined ? {} : { value: 'x,y' }) as typeof rest);
  }
});

test('an async update callback is rejected without causing an unhandled rejection', async (t) => {
  const { update } = createBucket();
  const change = (async () => {
    throw new Error('no such user');
  }) as unknown as () => string;
  await t.throwsAsync(update('k', change), {
    code: 'RINGLET_VALUE_TYPE',
    message:
      /^update\(\): the callback must be synchronous, but it returned a Promise\. Do the async/,
  });
});

test('an update callback that returns undefined is rejected, and the value is unchanged', async (t) => {
  const { update, put, get } = createBucket();
  await put('k', 'v');
  await t.throwsAsync(update('k', (() => {}) as unknown as () => string), {
    code: 'RINGLET_VALUE_TYPE',
    message: /^update\(\): the callback returned undefined\. Return the new value/,
  });
  t.is((await get('k')).value, 'v');
});

test('a resolver that returns a promise or undefined causes an error when the value is read', async (t) => {
  const resolvers = [async () => 'x', () => undefined] as unknown as (() => string)[];
  for (const resolve of resolvers) {
    const { get, put, update } = createBucket({ resolve });
    for (const value of ['x', 'y']) await put('k', value);
    const entry = await get('k');
    const expected = {
      code: 'RINGLET_OPTION_INVALID',
      message: /^The bucket's `resolve` function .*returned (a Promise|undefined)/,
    };
    t.throws(() => entry.value, expected);
    await t.throwsAsync(
      update('k', () => 'z'),
      expected,
    );
  }
});

test('bucket.items reports the expiry of each sibling and the replication settings of the key', async (t) => {
  const { cluster, bucket, put, remove, settle } = createBucket({ replication: { n: 4 } });
  const { wallMs } = cluster;
  await put('a', 'stays');
  await put('a', 'ends', { ttlMs: 60_000 });
  await put('b', 'is over', { ttlMs: 1 });
  await put('c', 'is deleted');
  await remove('c');
  await cluster.run(10);
  const list = async () => {
    const found = [];
    for await (const item of bucket.items()) found.push(item);
    return found;
  };
  const [item, ...others] = await settle(list());
  t.deepEqual(others, []);
  t.like(item, { key: 'a', n: 4, lastWriterWins: false });
  const siblings = [...item!.siblings].sort((a, b) => a.value.localeCompare(b.value));
  t.deepEqual(
    siblings.map(({ value }) => value),
    ['ends', 'stays'],
  );
  t.is(siblings[1]!.expiresMs, null);
  const lifeMs = siblings[0]!.expiresMs! - wallMs;
  t.true(lifeMs >= 60_000 && lifeMs < 70_000, `${lifeMs}`);
  await put('a', 'one', { context: item!.context });
  t.deepEqual((await settle(list()))[0]!.siblings, [{ value: 'one', expiresMs: null }]);
});

test('the error of a read names the method that was called', async (t) => {
  const bucket = SimulatedCluster.open({ seed: 1 }).bucket('b');
  const options = { signal: AbortSignal.abort() };
  await t.throwsAsync(bucket.has('k', options), { message: /^has\(\): / });
  await t.throwsAsync(bucket.getMany(['k'], options), { message: /^keys\[0]: getMany\(\): / });
});

/**
 * `set` replaces whatever a key holds. The calls of `set`, `update` and `delete` that one client
 * makes for one key take effect in their order.
 */
import test from 'ava';
import type { Bucket } from '../../../lib/buckets/bucket.ts';
import type { BucketOptions } from '../../../lib/buckets/options.ts';
import { string } from '../../../lib/core/base/codecs.ts';
import { json } from '../../../lib/core/base/json.ts';
import { isRingletError } from '../../../lib/core/errors.ts';
import {
  SimulatedCluster,
  type SimulatedClusterOptions,
} from '../../../lib/simulator/model-host/simulated-cluster.ts';

const replication = { n: 3, r: 2, w: 2, strict: true };

/** Creates a five-node cluster with two clients and a string bucket. */
function openBucket(
  options: BucketOptions<string> = {},
  clusterOptions: SimulatedClusterOptions = {},
) {
  const cluster = SimulatedCluster.open({
    seed: 5,
    nodes: 5,
    clients: 2,
    replication,
    readRepairSample: 0,
    ...clusterOptions,
  });
  const open = (client: number) =>
    cluster.client(client).bucket<string>('b', { codec: string, ...options });
  const bucket = open(0);
  const settle = <Result>(request: Promise<Result>) => cluster.settle(request);
  const siblings = async () => (await settle(bucket.get('k', { fanout: 'all' }))).siblings;
  const owners = () => cluster.preferenceList(bucket, 'k').map((id) => cluster.node(id));
  return { cluster, bucket, other: open(1), settle, siblings, owners };
}

async function outcomeOf(request: Promise<unknown>): Promise<string> {
  return request.then(
    () => 'done',
    (error) => (isRingletError(error) ? `${error.code} ${error.definite}` : String(error)),
  );
}

test('consecutive puts stop exactly at the sibling limit, even if replicas lag', async (t) => {
  const options = { limits: { siblingCountMax: 4 }, links: { latencyMs: 5 } };
  const { bucket, settle } = openBucket({}, options);
  for (const key of ['a', 'b', 'c']) {
    const put = () => settle(bucket.put(key, 'value', { w: 1 }));
    for (let count = 0; count < 4; count++) await put();
    await t.throwsAsync(put(), { code: 'RINGLET_TOO_MANY_SIBLINGS' });
  }
});

test('set() replaces all siblings, even when the key is at the sibling limit', async (t) => {
  const { bucket, other, settle, siblings } = openBucket();
  for (let count = 0; count < 100; count++) {
    await settle((count % 2 === 0 ? bucket : other).put('k', `${count}`));
  }
  t.is((await siblings()).length, 100);
  await t.throwsAsync(settle(bucket.put('k', 'one more')), { code: 'RINGLET_TOO_MANY_SIBLINGS' });
  const { context } = await settle(bucket.set('k', 'new'));
  t.deepEqual(await siblings(), ['new']);
  await settle(bucket.put('k', 'after', { context }));
  t.deepEqual(await siblings(), ['after']);
});

test('unawaited writes from one client to one key are applied in call order', async (t) => {
  const { cluster, bucket, settle, siblings } = openBucket();
  const same = cluster.bucket<string>('b', { codec: string });
  const calls = [
    ...Array.from({ length: 20 }, (_, index) => bucket.set('k', `${index}`)),
    same.update('k', (value) => `${value} and`),
    bucket.delete('k'),
    same.update('k', (value) => `${value} more`),
    bucket.batch([{ type: 'set', key: 'k', value: 'from a batch' }]),
    bucket.update('k', (value) => `${value}, last`),
  ];
  const results = await settle(Promise.all(calls));
  t.deepEqual(
    [results[20], results[22], results[24]],
    ['19 and', 'undefined more', 'from a batch, last'],
  );
  t.deepEqual(await siblings(), ['from a batch, last']);
});

test('concurrent set() calls from two clients never expose siblings to a reader [slow]', async (t) => {
  for (let seed = 0; seed < 20; seed++) {
    const links = { latencyMs: 1, jitterMs: 5 };
    const { cluster, bucket, other, settle, siblings } = openBucket({}, { seed, links });
    const seen: number[] = [];
    const read = async () => {
      for (let count = 0; count < 20; count++) seen.push((await bucket.get('k')).siblings.length);
    };
    const write = async (writer: Bucket<string>, name: string) => {
      for (let count = 0; count < 10; count++) {
        await writer.set('k', `${name}${count}`);
        await cluster.sleep(count);
      }
    };
    await settle(Promise.all([write(bucket, 'a'), write(other, 'b'), read()]));
    t.is((await siblings()).length, 1, `seed ${seed}`);
    t.true(Math.max(...seen) <= 1, `seed ${seed}`);
  }
});

test('set() updates its session and clears a conflict caused by unread siblings', async (t) => {
  const { cluster, bucket, other, settle, siblings } = openBucket();
  const session = cluster.session();
  await settle(other.put('k', 'theirs'));
  await settle(bucket.put('k', 'mine', { session }));
  await t.throwsAsync(settle(bucket.put('k', 'again', { session })), { code: 'RINGLET_CONFLICT' });
  await settle(bucket.set('k', 'set', { session }));
  t.is((await settle(bucket.get('k', { session }))).value, 'set');
  await settle(bucket.put('k', 'put', { session }));
  t.deepEqual(await siblings(), ['put']);
});

test('with lastWriterWins, set() replaces a value even if its timestamp is in the future', async (t) => {
  const { cluster, bucket, other, settle, siblings } = openBucket({ lastWriterWins: true });
  for (const id of cluster.nodeIds) {
    cluster.node(id).skewClock(20_000);
    await settle(other.put('k', id));
    cluster.node(id).skewClock(0);
    await settle(bucket.set('k', `after ${id}`));
    t.deepEqual(await siblings(), [`after ${id}`]);
  }
});

test('the ttlMs of set() overrides the bucket default', async (t) => {
  const { cluster, bucket, settle, siblings } = openBucket({ ttlMs: 1000 });
  await settle(bucket.set('k', 'long', { ttlMs: 5000 }));
  await settle(cluster.sleep(2000));
  t.deepEqual(await siblings(), ['long']);
  await settle(bucket.set('k', 'short'));
  await settle(cluster.sleep(1001));
  t.deepEqual(await siblings(), []);
});

test('set() fails with a definite error and writes nothing if it has no read quorum', async (t) => {
  const { cluster, bucket, settle, siblings, owners } = openBucket({
    replication: { n: 3, r: 3, w: 1, strict: true },
  });
  await settle(bucket.set('k', 'old'));
  const owner = owners()[2]!;
  owner.crash();
  const error = await t.throwsAsync(settle(bucket.set('k', 'new')), {
    code: 'RINGLET_UNAVAILABLE',
    message: /^set\(\), while reading the key: /,
  });
  t.true(isRingletError(error) && error.definite);
  owner.restart();
  await settle(cluster.sleep(1000));
  t.deepEqual(await siblings(), ['old']);
});

test('set() reports an unknown outcome if the replicas do not acknowledge the write', async (t) => {
  const { cluster, bucket, settle } = openBucket({ replication: { n: 3, r: 1, w: 3 } });
  await settle(bucket.set('k', 'old'));
  await cluster.network.partition(cluster.nodeIds.map((id) => [id]));
  const request = settle(bucket.set('k', 'new', { timeoutMs: 100 }));
  const error = await t.throwsAsync(request, { code: 'RINGLET_TIMEOUT', message: /^set\(\): / });
  t.false(isRingletError(error) && error.definite);
});

test('set() overwrites a key that has too many corrupt replicas to be read', async (t) => {
  const { bucket, settle, siblings, owners } = openBucket();
  await settle(bucket.set('k', 'old'));
  for (const owner of owners().slice(0, 2)) owner.rotRecord();
  await t.throwsAsync(settle(bucket.get('k')), { code: 'RINGLET_RECORD_CORRUPT' });
  await settle(bucket.set('k', 'new'));
  t.deepEqual(await siblings(), ['new']);
});

test('a queued set() is not affected by later changes to the value buffer', async (t) => {
  const { cluster, settle } = openBucket();
  const raw = cluster.bucket('raw');
  const value = Uint8Array.of(1);
  const requests = [raw.set('k', value), raw.set('k', value)];
  value.fill(9);
  await settle(Promise.all(requests));
  t.deepEqual([...(await settle(raw.get('k'))).value!], [1]);
});

// --- The queue -----------------------------------------------------------------------------------

test('concurrent updates from one client are serialized, so no increment is lost', async (t) => {
  const { cluster, settle } = openBucket();
  const counts = cluster.bucket<number>('counts', { codec: json() });
  const requests = Array.from({ length: 150 }, () => counts.update('k', (count = 0) => count + 1));
  const results = await settle(Promise.all(requests));
  t.deepEqual(
    results,
    Array.from({ length: 150 }, (_, index) => index + 1),
  );
  t.is((await settle(counts.get('k'))).value, 150);
});

test('an update callback or resolver that throws does not block later requests', async (t) => {
  const fail = () => {
    throw new RangeError('no');
  };
  const { bucket, settle, siblings } = openBucket({ resolve: fail });
  await settle(bucket.put('k', 'x'));
  await settle(bucket.put('k', 'y'));
  const requests = [
    bucket.update('k', () => 'never'),
    bucket.set('k', 'set'),
    bucket.update('k', fail),
    bucket.update('k', (value) => `${value} and changed`),
  ];
  const outcomes = await settle(Promise.all(requests.map(outcomeOf)));
  t.deepEqual(outcomes, ['RangeError: no', 'done', 'RangeError: no', 'done']);
  t.deepEqual(await siblings(), ['set and changed']);
});

test('aborting a queued write rejects it with a definite error and does not apply it', async (t) => {
  const { bucket, settle, siblings } = openBucket();
  const controller = new AbortController();
  const { signal } = controller;
  const requests = [
    bucket.set('k', 'first'),
    bucket.set('k', 'second', { signal }),
    bucket.set('k', 'third'),
    bucket.update('k', (value) => `${value}!`, { signal }),
  ];
  controller.abort();
  requests.push(bucket.set('k', 'too late', { signal }));
  const aborted = 'RINGLET_ABORTED true';
  t.deepEqual(await settle(Promise.all(requests.map(outcomeOf))), [
    ...['done', aborted, 'done', aborted, aborted],
  ]);
  t.deepEqual(await siblings(), ['third']);
});

test('queued writes keep waiting while the queue makes progress, and time out when nodes are unresponsive', async (t) => {
  const options = { links: { latencyMs: 10 }, requestTimeoutMs: 200 };
  const { cluster, bucket, settle, owners } = openBucket({}, options);
  const set = () => outcomeOf(bucket.set('k', 'v'));
  const outcomes = await settle(Promise.all(Array.from({ length: 50 }, set)));
  t.true(cluster.nowMs > 1000);
  t.deepEqual(new Set(outcomes), new Set(['done']));
  for (const owner of owners()) owner.pause();
  const beganMs = cluster.nowMs;
  const late = await settle(Promise.all(Array.from({ length: 50 }, set)));
  t.deepEqual(new Set(late), new Set(['RINGLET_TIMEOUT true']));
  t.true(cluster.nowMs - beganMs < 300);
});

test('an explicit timeoutMs includes the time spent queued behind earlier writes', async (t) => {
  const { cluster, bucket, settle } = openBucket();
  for (const id of cluster.nodeIds) cluster.node(id).pause();
  const startMs = cluster.nowMs;
  const first = outcomeOf(bucket.set('k', 'first'));
  const timed = outcomeOf(bucket.set('k', 'second', { timeoutMs: 300 }));
  t.is(await settle(timed), 'RINGLET_TIMEOUT true');
  t.true(cluster.nowMs - startMs <= 310, `after ${cluster.nowMs - startMs} ms`);
  t.regex(await settle(first), /^RINGLET_TIMEOUT/);
});

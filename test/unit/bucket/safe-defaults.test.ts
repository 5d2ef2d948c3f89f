/** Tests that a bucket with default options keeps an expiry, and that its quorums overlap for any N. */
import test from 'ava';
import { json, SimulatedCluster } from '../../../lib/simulator.ts';
import { listOf } from '../../helpers/runner/list-of.ts';

const HOUR_MS = 3_600_000;

async function open(ttlMs?: number) {
  const cluster = SimulatedCluster.open({ nodes: 3, partitions: 8 });
  const bucket = cluster.bucket('b', { codec: json<number>(), ttlMs });
  const expiry = async () => (await listOf(bucket.items()))[0]!.siblings[0]!.expiresMs;
  const putIf = async (options = {}) =>
    bucket.put('k', 2, { ...options, ifContext: (await bucket.get('k')).context });
  /** Returns the expiry times before and after a change. */
  const change = (write: () => Promise<unknown>) =>
    cluster.settle(
      (async () => {
        await bucket.set('k', 1, { ttlMs: HOUR_MS });
        const before = await expiry();
        await cluster.sleep(100);
        await write();
        return [before, await expiry()] as const;
      })(),
    );
  return { cluster, bucket, putIf, change, expiry };
}

test('an update and a conditional put keep the expiry of a key', async (t) => {
  const { bucket, putIf, change } = await open();
  for (const write of [() => bucket.update('k', () => 2), putIf]) {
    const [before, after] = await change(write);
    t.true(before !== null && after === before, String(write));
  }
});

test("a TTL of the call or the bucket replaces a key's expiry", async (t) => {
  const permanent = { ttlMs: Number.POSITIVE_INFINITY };
  const plain = await open();
  const writes = [
    () => plain.bucket.update('k', () => 2, permanent),
    () => plain.putIf(permanent),
    () => plain.bucket.set('k', 2),
  ];
  for (const write of writes) t.is((await plain.change(write))[1], null, String(write));
  const { bucket, putIf, change } = await open(3 * HOUR_MS);
  for (const write of [() => bucket.update('k', () => 2), putIf]) {
    const [before, after] = await change(write);
    t.true(after! > before! + HOUR_MS, String(write));
  }
});

test('a key that has expired does not pass on its expiry', async (t) => {
  const { cluster, bucket, putIf, expiry } = await open();
  for (const write of [() => bucket.update('k', () => 2), putIf]) {
    await cluster.settle(bucket.set('k', 1, { ttlMs: 100 }));
    await cluster.run(200);
    await cluster.settle<unknown>(write());
    t.is(await cluster.settle(expiry()), null);
  }
});

for (const [place, clusterN, replication] of [
  ['cluster', 5, { strict: true }],
  ['bucket', 3, { n: 5, strict: true }],
] as const) {
  test(`strict quorums overlap if the ${place} has N=5`, async (t) => {
    const cluster = SimulatedCluster.open({
      nodes: 5,
      partitions: 8,
      replication: { n: clusterN },
    });
    const bucket = cluster.bucket('b', { codec: json<number>(), replication });
    for (const id of 'ab') await cluster.node(id).kill();
    await cluster.settle(bucket.set('k', 1));
    await cluster.node('c').kill();
    const unavailable = /^RINGLET_(UNAVAILABLE|QUORUM_UNMET)$/;
    t.regex(await cluster.settle(bucket.put('k', 2).then(String, ({ code }) => code)), unavailable);
    t.regex(await cluster.settle(bucket.get('k').then(String, ({ code }) => code)), unavailable);
  });
}

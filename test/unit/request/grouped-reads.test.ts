/** Tests the batching of replica reads and their replies. */
import { nodeAddress } from '../../../lib/core/base/address.ts';
import { type Message, MessageKind } from '../../../lib/core/protocol/messages.ts';
import { CORRUPT } from '../../../lib/core/store/partition-store.ts';
import { checkIdle } from '../../helpers/cluster/request-checks.ts';
import { VirtualFixture } from '../../helpers/cluster/virtual-fixture.ts';
import test from '../../helpers/runner/serial.ts';

const keys = Array.from({ length: 40 }, (_, index) => `k${index}`);

/** Returns the number of reads or results in each message. */
function countsIn(messages: readonly Message[]): number[] {
  return messages.flatMap((message) => {
    if (message.kind === MessageKind.ReplicaGet) return [message.questions.length];
    return message.kind === MessageKind.ReplicaGetReply ? [message.answers.length] : [];
  });
}

function sum(counts: readonly number[]): number {
  return counts.reduce((total, count) => total + count, 0);
}

test('concurrent reads are batched into one request and one reply per replica node', async (t) => {
  const fixture = new VirtualFixture({ seed: 1, nodes: 3 });
  for (const key of keys) await fixture.settle(fixture.bucket.put(key, `value of ${key}`));
  await fixture.cluster.run(1_000);
  fixture.forget();
  const found = await fixture.settle(Promise.all(keys.map((key) => fixture.bucket.get(key))));
  t.deepEqual(
    found.map(({ value }) => value),
    keys.map((key) => `value of ${key}`),
  );
  const asked = countsIn(fixture.sent.map(({ message }) => message));
  const pairs = fixture.sentOf('ReplicaGet').map(({ source, target }) => `${source} ${target}`);
  t.is(new Set(pairs).size, pairs.length);
  t.is(fixture.sentOf('ReplicaGetReply').length, pairs.length);
  t.is(sum(asked), 2 * keys.length, 'each read asks one other node');
  await checkIdle(t, fixture);
});

test('the reply to a batch of large reads is split into several messages', async (t) => {
  const fixture = new VirtualFixture({ seed: 2, nodes: 3, hedgeAfterMs: 4_000 });
  const { bucket, cluster, world } = fixture;
  const value = 'x'.repeat(100_000);
  for (const key of keys) await fixture.settle(bucket.put(key, value));
  await cluster.run(1_000);
  fixture.forget();
  const startMs = cluster.nowMs;
  // A read of all replicas fetches complete records instead of comparing digests.
  const found = await fixture.settle(
    Promise.all(keys.map((key) => bucket.get(key, { fanout: 'all' }))),
  );
  t.true(found.every((result) => result.value === value));
  t.true(cluster.nowMs - startMs < 100, 'no read had to ask another node');
  const answers = countsIn(fixture.sentOf('ReplicaGetReply').map(({ message }) => message));
  t.is(sum(answers), 2 * keys.length);
  t.true(Math.max(...answers) <= 3, 'a message holds at most three large records');
  await checkIdle(t, fixture);

  // Only the reads whose replies were lost are retried on other nodes.
  const rule = { sources: [nodeAddress(0)], kinds: ['ReplicaGetReply'] } as const;
  world.applyNetwork({ type: 'rule', id: 'lost', rule: { ...rule, verdict: { type: 'drop' } } });
  const again = await fixture.settle(Promise.all(keys.map((key) => bucket.get(key))));
  t.true(again.every((result) => result.value === value));
  await cluster.run(5_000);
  await checkIdle(t, fixture);
});

test('a corrupt record fails only its own read in a batch', async (t) => {
  const fixture = new VirtualFixture({ seed: 3, nodes: 3 });
  const { bucket, cluster, world } = fixture;
  for (const key of keys) await fixture.settle(bucket.put(key, 'v'));
  await cluster.run(1_000);
  const damaged = keys[7]!;
  const { key: damagedKey } = fixture.locate(damaged);
  for (const node of fixture.nodes) {
    const { store } = world.cell(node);
    const get = store.get.bind(store);
    store.get = (at, key) => (key === damagedKey ? CORRUPT : get(at, key));
  }
  const results = await fixture.settle(Promise.allSettled(keys.map((key) => bucket.get(key))));
  t.deepEqual(
    results.flatMap(({ status }, index) => (status === 'rejected' ? [keys[index]!] : [])),
    [damaged],
  );
});

/**
 * Tests the write coordinator in virtual time: quorums, replica placement, and outcomes after
 * failures.
 */

import type { Bucket } from '../../../lib/buckets/bucket.ts';
import { nodeAddress } from '../../../lib/core/base/address.ts';
import { RingletError } from '../../../lib/core/errors.ts';
import { MessageKind } from '../../../lib/core/protocol/messages.ts';
import { checkError, checkIdle } from '../../helpers/cluster/request-checks.ts';
import { VirtualFixture } from '../../helpers/cluster/virtual-fixture.ts';
import { copiesIn } from '../../helpers/protocol/copies.ts';
import test from '../../helpers/runner/serial.ts';

test('with R + W = N + 1, a write is readable and stored on exactly N nodes, for N from 1 to 5', async (t) => {
  for (let n = 1; n <= 5; n++) {
    for (let quorum = 1; quorum <= n; quorum++) {
      const replication = { n, r: n - quorum + 1, w: quorum };
      const fixture = new VirtualFixture({ seed: n * 10 + quorum, nodes: 5, replication });
      await fixture.settle(fixture.bucket.put('k', 'v'));
      t.is((await fixture.settle(fixture.bucket.get('k'))).value, 'v');
      await fixture.cluster.run(1_000);
      t.deepEqual(fixture.valuesEverywhere('k'), Array(n).fill(['v']));
      for (const node of fixture.nodes) {
        if (!fixture.replicasOf('k').includes(node)) t.is(fixture.recordAt(node, 'k'), null);
      }
      await checkIdle(t, fixture);
    }
  }
});

test('with fewer nodes than N, every node is a replica and a larger quorum is rejected', async (t) => {
  const fixture = new VirtualFixture({ seed: 1, nodes: 3, replication: { n: 5, r: 3, w: 3 } });
  const { bucket } = fixture;
  await fixture.putEverywhere('k', 'v');
  t.deepEqual(fixture.valuesEverywhere('k'), [['v'], ['v'], ['v']]);
  t.is((await fixture.settle(bucket.get('k'))).value, 'v');
  await checkError(t, fixture, bucket.put('other', 'v', { w: 4 }), 'RINGLET_UNAVAILABLE', true);
  await checkError(t, fixture, bucket.get('k', { r: 4 }), 'RINGLET_UNAVAILABLE', true);
  t.deepEqual(fixture.valuesEverywhere('other'), [undefined, undefined, undefined]);
});

test('a write is acknowledged when W nodes have it and DW of them have fsynced it', async (t) => {
  for (const dw of [1, 2, 3]) {
    const syncedCounts = new Set<number>();
    for (let seed = 0; seed < 20; seed++) {
      const replication = { n: 5, r: 1, w: 3, dw };
      const fixture = new VirtualFixture({
        seed,
        nodes: 5,
        threads: 5,
        syncMs: 20,
        replication,
      });
      await fixture.cluster.run(1_000);
      await fixture.settle(fixture.bucket.put('k', 'v'));
      const copies = fixture.nodes.filter((node) => fixture.recordAt(node, 'k') !== null);
      t.true(copies.length >= 3);
      const stores = copies.map((node) => fixture.world.cell(node).store);
      const synced = stores.filter(({ durableNumber, commitNumber }) => {
        return durableNumber === commitNumber;
      });
      syncedCounts.add(synced.length);
    }
    const least = Math.min(...syncedCounts);
    t.true(dw === 3 ? least >= 3 : least === dw, `${least} replicas were fsynced with DW=${dw}`);
  }
});

test('concurrent replica writes are batched into one message, up to a size limit', async (t) => {
  for (const [length, countMax] of [
    [100, 20],
    [100_000, 3],
  ] as const) {
    const fixture = new VirtualFixture({ seed: 1, nodes: 2, replication: { n: 2, r: 1, w: 2 } });
    const keys = Array.from({ length: 40 }, (_, index) => `k${index}`);
    const puts = keys.map((key) => fixture.bucket.put(key, 'x'.repeat(length)));
    await fixture.settle(Promise.all(puts));
    const counts = fixture.sentOf('ReplicaPut').map(({ message }) => copiesIn(message).length);
    t.is(
      counts.reduce((sum, count) => sum + count),
      keys.length,
    );
    if (countMax === 3) t.is(Math.max(...counts), countMax);
    else t.true(Math.max(...counts) >= countMax, `${counts}`);
    await checkIdle(t, fixture);
  }
});

test('under a steady write load, replicas outside the quorum defer their acknowledgment', async (t) => {
  // Each key has two or three owners on one of the threads.
  const fixture = new VirtualFixture({ seed: 1, nodes: 4, threads: 2, syncMs: 1 });
  const { cluster, bucket } = fixture;
  const answersOf = (kind: 'ReplicaPut' | 'ReplicaPutReply') =>
    fixture.sentOf(kind).map(({ message }) => {
      const isOfCopies =
        message.kind === MessageKind.ReplicaPut || message.kind === MessageKind.ReplicaPutReply;
      return isOfCopies ? message.answer : null;
    });
  await fixture.settle(bucket.put('k', 'v'));
  await cluster.run(1000);
  t.deepEqual(
    answersOf('ReplicaPut'),
    ['synced', 'synced'],
    'no acknowledgment is deferred after an idle period',
  );

  for (let count = 0; count < 20; count++) await fixture.settle(bucket.put(`k${count}`, 'v'));
  fixture.forget();
  for (let count = 20; count < 60; count++) await fixture.settle(bucket.put(`k${count}`, 'v'));
  await cluster.run(20);
  for (const kind of ['ReplicaPut', 'ReplicaPutReply'] as const) {
    const answers = answersOf(kind);
    const lateCount = answers.filter((answer) => answer === 'late').length;
    // The count includes deferred replies to earlier writes. Nodes that were briefly idle do not
    // defer.
    t.true(answers.length >= 80 && answers.length < 84, `${answers.length} messages`);
    t.true(lateCount > 30 && lateCount < 44, `${lateCount} acknowledgments were deferred`);
  }
  for (let count = 0; count < 60; count++) {
    t.deepEqual(fixture.valuesEverywhere(`k${count}`), [['v'], ['v'], ['v']]);
  }
  await checkIdle(t, fixture);
});

test('a single-node cluster serves put, get and delete, and keeps its tombstone across a crash', async (t) => {
  const fixture = new VirtualFixture({ seed: 1, nodes: 1 });
  const { bucket } = fixture;
  t.is((await fixture.settle(bucket.get('k'))).value, undefined);
  await fixture.settle(bucket.put('k', 'v'));
  t.is((await fixture.settle(bucket.get('k'))).value, 'v');
  await fixture.settle(bucket.delete('k'));
  t.is((await fixture.settle(bucket.get('k'))).value, undefined);
  fixture.world.crash(nodeAddress(0));
  await checkError(t, fixture, bucket.put('k', 'w'), 'RINGLET_UNAVAILABLE', true);
  fixture.world.restart(nodeAddress(0));
  t.deepEqual(fixture.valuesAt(nodeAddress(0), 'k'), [null]);
  await checkIdle(t, fixture);
});

test('a strict write that cannot reach W replicas is rejected and stored nowhere', async (t) => {
  const replication = { n: 3, r: 2, w: 3, strict: true };
  const fixture = new VirtualFixture({ seed: 2, nodes: 5, replication });
  const { cluster, world, bucket } = fixture;
  const [first, ...others] = fixture.replicasOf('k');
  world.crash(first!);
  await checkError(t, fixture, bucket.put('k', 'v'), 'RINGLET_UNAVAILABLE', true);
  await cluster.run(10_000);
  for (const node of others) t.is(fixture.recordAt(node, 'k'), null);
  world.restart(first!);
  await cluster.run(10_000);
  t.deepEqual(fixture.valuesEverywhere('k'), [undefined, undefined, undefined]);
  await fixture.settle(bucket.put('k', 'v'));
  await checkIdle(t, fixture);
});

test('a coordinator that knows the quorum is unreachable rejects a write before storing it', async (t) => {
  const fixture = new VirtualFixture({ seed: 3, nodes: 3, replication: { n: 3, r: 2, w: 3 } });
  const { cluster, world, bucket } = fixture;
  // The client sends before it learns of the crash. The coordinator knows of the crash when the
  // request arrives.
  const request = bucket.put('k', 'v');
  const coordinator = fixture.lastCoordinator('ClientPut');
  const other = fixture.nodes.find((node) => node !== coordinator)!;
  world.crash(other);
  await checkError(t, fixture, request, 'RINGLET_UNAVAILABLE', true);
  await cluster.run(1_000);
  t.is(fixture.recordAt(coordinator, 'k'), null);
  t.is(world.node(coordinator).counters.refusedCount, 1);
});

test('W counts distinct replicas: a repeated acknowledgement counts once', async (t) => {
  const fixture = new VirtualFixture({ seed: 4, nodes: 3, replication: { n: 3, r: 1, w: 3 } });
  const { world, bucket } = fixture;
  world.applyNetwork({
    type: 'set-default',
    settings: { duplication: 1, latencyMs: 1, jitterMs: 5, reordering: 0.5 },
  });
  const request = bucket.put('k', 'v', { timeoutMs: 400 });
  const coordinator = fixture.lastCoordinator('ClientPut');
  const cut = fixture.nodes.find((node) => node !== coordinator)!;
  world.applyNetwork({ type: 'block', sources: [coordinator], targets: [cut] });
  await checkError(t, fixture, request, 'RINGLET_TIMEOUT', false);
  const replies = fixture.sentOf('ReplicaPutReply');
  t.true(replies.length >= 2, 'the other replica acknowledged at least twice');
  t.deepEqual([...new Set(replies.map(({ source }) => source))].length, 1);
});

test('a replica that acknowledges a write and its retransmission counts once', async (t) => {
  const fixture = new VirtualFixture({ seed: 4, nodes: 3, replication: { n: 3, r: 1, w: 3 } });
  const { world, bucket } = fixture;
  // The round trip is longer than the retransmission interval.
  world.applyNetwork({ type: 'set-default', settings: { latencyMs: 80 } });
  const request = bucket.put('k', 'v', { timeoutMs: 400 });
  const coordinator = fixture.lastCoordinator('ClientPut');
  const unreachable = fixture.nodes.find((node) => node !== coordinator)!;
  world.applyNetwork({ type: 'block', sources: [coordinator], targets: [unreachable] });
  await checkError(t, fixture, request, 'RINGLET_TIMEOUT', false);
  t.true(fixture.sentOf('ReplicaPutReply').length >= 2);
});

test('replication is idempotent under duplicated and reordered messages', async (t) => {
  const fixture = new VirtualFixture({ seed: 5, nodes: 3 });
  const { cluster, world, bucket } = fixture;
  world.applyNetwork({
    type: 'set-default',
    settings: { duplication: 1, latencyMs: 1, jitterMs: 20, reordering: 0.5 },
  });
  let context: string | undefined;
  for (let count = 0; count < 20; count++) {
    const options = context === undefined ? {} : { context };
    ({ context } = await fixture.settle(bucket.put('k', `v${count}`, options)));
    t.not(context, undefined, 'a single writer creates no siblings');
    t.is((await fixture.settle(bucket.get('k', { fanout: 'all' }))).value, `v${count}`);
  }
  await cluster.run(1_000);
  t.deepEqual(fixture.valuesEverywhere('k'), Array(3).fill(['v19']));
  await checkIdle(t, fixture);
});

test('if all messages are lost, requests time out on schedule, and only writes have an unknown outcome', async (t) => {
  for (const [request, definite] of [
    [(bucket: Bucket<string>) => bucket.put('k', 'v'), false],
    [(bucket: Bucket<string>) => bucket.get('k'), true],
    [(bucket: Bucket<string>) => bucket.get('k', { fanout: 'all', r: 3 }), true],
  ] as const) {
    const fixture = new VirtualFixture({ seed: 6, nodes: 3, requestTimeoutMs: 300 });
    const { cluster, world } = fixture;
    await cluster.run(100);
    world.applyNetwork({ type: 'set-default', settings: { loss: 1 } });
    const startMs = cluster.nowMs;
    await checkError(t, fixture, request(fixture.bucket), 'RINGLET_TIMEOUT', definite);
    const tookMs = cluster.nowMs - startMs;
    t.true(tookMs >= 250 && tookMs <= 300, `took ${tookMs} ms`);
    world.applyNetwork({ type: 'heal' });
    await cluster.run(20_000);
    await checkIdle(t, fixture);
  }
});

test('a client does not wait for a stuck coordinator beyond its deadline', async (t) => {
  const fixture = new VirtualFixture({ seed: 7, nodes: 3, requestTimeoutMs: 300 });
  const { cluster, world, bucket } = fixture;
  for (const node of fixture.nodes) world.pause(node);
  await checkError(t, fixture, bucket.put('k', 'v'), 'RINGLET_TIMEOUT', false);
  await checkError(t, fixture, bucket.get('k'), 'RINGLET_TIMEOUT', true);
  t.true(cluster.nowMs <= 2 * 310);
  for (const node of fixture.nodes) world.resume(node);
  await cluster.run(1_000);
  t.deepEqual(
    fixture.valuesEverywhere('k'),
    Array(3).fill(undefined),
    'the expired write is not applied',
  );
  await checkIdle(t, fixture);
});

test('a put whose coordinator crashes before replicating has an unknown outcome and may appear later', async (t) => {
  const fixture = new VirtualFixture({ seed: 8, nodes: 3 });
  const { cluster, world, bucket } = fixture;
  world.applyNetwork({
    type: 'rule',
    id: 'cut',
    rule: { kinds: ['ReplicaPut'], verdict: { type: 'drop' } },
  });
  const request = bucket.put('k', 'v');
  const coordinator = fixture.lastCoordinator('ClientPut');
  await cluster.run(5);
  world.crash(coordinator);
  await checkError(t, fixture, request, 'RINGLET_NODE_STOPPED', false);
  world.applyNetwork({ type: 'heal' });
  t.is((await fixture.settle(bucket.get('k'))).value, undefined);

  world.restart(coordinator);
  await fixture.settle(bucket.get('k', { fanout: 'all' }));
  await cluster.run(1_000);
  t.deepEqual(fixture.valuesEverywhere('k'), Array(3).fill(['v']));
  await checkIdle(t, fixture);
});

test('a put whose coordinator crashes before committing reports an unknown outcome and is not stored', async (t) => {
  const fixture = new VirtualFixture({ seed: 9, nodes: 3 });
  const { cluster, world, bucket } = fixture;
  const request = bucket.put('k', 'v');
  world.crash(fixture.lastCoordinator('ClientPut'));
  await checkError(t, fixture, request, 'RINGLET_NODE_STOPPED', false);
  await cluster.run(1);
  world.restart(fixture.lastCoordinator('ClientPut'));
  await cluster.run(1_000);
  t.deepEqual(fixture.valuesEverywhere('k'), Array(3).fill(undefined));
});

test('a put whose coordinator crashes after replicating reports an unknown outcome and is preserved', async (t) => {
  const fixture = new VirtualFixture({ seed: 10, nodes: 3 });
  const { cluster, world, bucket } = fixture;
  world.applyNetwork({
    type: 'rule',
    id: 'hold',
    rule: { kinds: ['ReplicaPutReply'], verdict: { type: 'hold' } },
  });
  const request = bucket.put('k', 'v');
  await cluster.run(5);
  t.deepEqual(fixture.valuesEverywhere('k'), Array(3).fill(['v']));
  const coordinator = fixture.lastCoordinator('ClientPut');
  world.crash(coordinator);
  await checkError(t, fixture, request, 'RINGLET_NODE_STOPPED', false);
  world.restart(coordinator);
  // The held acknowledgements reach the coordinator after its restart. It knows nothing of their
  // request.
  world.applyNetwork({ type: 'heal' });
  await cluster.run(1_000);
  t.is((await fixture.settle(bucket.get('k'))).value, 'v');
  await checkIdle(t, fixture);
});

test('a coordinator whose commit fails stops without replicating the write', async (t) => {
  const fixture = new VirtualFixture({ seed: 11, nodes: 3 });
  const { cluster, world, bucket } = fixture;
  const request = bucket.put('k', 'v');
  const coordinator = fixture.lastCoordinator('ClientPut');
  world.cell(coordinator).store.commit = () => {
    throw new RingletError('RINGLET_STORE_FAILED', 'broken');
  };
  await checkError(t, fixture, request, 'RINGLET_NODE_STOPPED', false);
  await cluster.run(1_000);
  t.false(world.isUp(coordinator));
  t.deepEqual(fixture.sentOf('ReplicaPut'), []);
  await fixture.settle(bucket.put('k', 'w'));
  world.restart(coordinator);
  t.is((await fixture.settle(bucket.get('k', { r: 3 }))).value, 'w');
});

test('a full disk gives RINGLET_DISK_FULL on the coordinator and RINGLET_QUORUM_UNMET on a required replica', async (t) => {
  const fixture = new VirtualFixture({ seed: 12, nodes: 3, replication: { n: 3, r: 2, w: 3 } });
  const { cluster, world, bucket } = fixture;
  const full = nodeAddress(1);
  const { store } = world.cell(full);
  const put = store.put.bind(store);
  store.put = () => false;
  const seen = new Set<string>();
  while (seen.size < 2) {
    const key = `k${fixture.sent.length}`;
    const coordinator = seen.size === 0 ? 'b' : 'a';
    const error = await fixture.errorOf(bucket.put(key, 'v', { coordinator }));
    seen.add(error.code);
    await cluster.run(100);
    if (coordinator === 'b') {
      t.is(error.code, 'RINGLET_DISK_FULL');
      t.true(error.definite);
      t.deepEqual(fixture.valuesEverywhere(key), Array(3).fill(undefined));
    } else {
      t.is(error.code, 'RINGLET_QUORUM_UNMET');
      t.false(error.definite);
    }
  }
  store.put = put;
  await checkIdle(t, fixture);
});

test("backpressure: requests beyond the coordinator's limit are rejected and not applied", async (t) => {
  const limits = { coordinatorCountMax: 2, clientHeldCountMax: 0 };
  const fixture = new VirtualFixture({ seed: 13, nodes: 3, limits });
  const { cluster, world, bucket } = fixture;
  world.applyNetwork({ type: 'set-default', settings: { latencyMs: 50 } });
  const requests = Array.from({ length: 20 }, (_, index) => bucket.put(`k${index}`, 'v'));
  const outcomes = Promise.allSettled(requests);
  await cluster.run(2_000);
  const refused = (await outcomes).flatMap((outcome, index) =>
    outcome.status === 'rejected' ? [{ key: `k${index}`, error: outcome.reason }] : [],
  );
  t.is(refused.length, 20 - 3 * 2);
  for (const { key, error } of refused) {
    t.true(error instanceof RingletError && error.code === 'RINGLET_OVERLOADED' && error.definite);
    t.deepEqual(fixture.valuesEverywhere(key), Array(3).fill(undefined));
  }
  await checkIdle(t, fixture);
});

test('blind writes at the sibling limit are rejected until a write resolves the conflict', async (t) => {
  const fixture = new VirtualFixture({ seed: 14, nodes: 3, limits: { siblingCountMax: 3 } });
  const { bucket } = fixture;
  for (const value of ['x', 'y', 'z']) await fixture.putEverywhere('k', value);
  await checkError(t, fixture, bucket.put('k', 'u'), 'RINGLET_TOO_MANY_SIBLINGS', true);
  const entry = await fixture.settle(bucket.get('k'));
  t.deepEqual(entry.siblings.toSorted(), ['x', 'y', 'z']);
  await fixture.putEverywhere('k', 'xyz', entry.context);
  t.deepEqual(fixture.valuesEverywhere('k'), Array(3).fill(['xyz']));
});

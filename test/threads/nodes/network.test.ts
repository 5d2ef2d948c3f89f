/**
 * `cluster.network` on real threads: every fault has its effect on all threads, also after a thread
 * has started again.
 */

import type { ExecutionContext } from 'ava';
import { PROGRESS_MS_MAX } from '../../../actors/maintenance/rejoin-check.ts';
import { type Bucket, type Entry, type RingletError, string } from '../../../lib/index.ts';
import {
  keysOf,
  openThreads,
  outcomeAtDeadline,
  outcomeOf,
  type ThreadCluster,
  Verdicts,
} from '../../helpers/cluster/cluster-threads.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import test from '../../helpers/runner/serial.ts';

const options = { nodes: 4, threads: 2, requestTimeoutMs: 30_000 };
const SHORT_MS = 250;
const INDEFINITE = /^RINGLET_(TIMEOUT|QUORUM_UNMET) indefinite$/;
const DEFINITE = /^RINGLET_(TIMEOUT|UNAVAILABLE) definite$/;

test('a write that times out during a network partition is in doubt, and appears as a sibling after healing', async (t) => {
  const { cluster } = await openThreads(t, options);
  const bucket = cluster.bucket('b', { codec: string });
  await bucket.put('k', 'before', { w: 3, strict: true });
  await cluster.network.partition(cluster.nodeIds.map((id) => [id]));
  const putCount = await putUnanswered(t, cluster, bucket, 'during');
  t.is(
    await outcomeAtDeadline(SHORT_MS, (short) => bucket.get('k', short)),
    'RINGLET_TIMEOUT definite',
  );
  t.is((await bucket.get('k', { r: 1 })).siblings.includes('before'), true);

  await cluster.network.heal();
  const { siblings, context } = await readOwners(bucket);
  t.deepEqual(
    [...new Set(siblings)].sort(),
    ['before', 'during'],
    'the in-doubt write was applied',
  );
  t.true(siblings.length <= 1 + putCount, 'no write was applied twice');
  await bucket.put('k', 'after', { context });
  t.is((await readOwners(bucket)).value, 'after');
});

test('writes succeed with one replica isolated, even if they are first sent to that replica [slow]', async (t) => {
  const { cluster, replicasOf } = await openThreads(t, options);
  const bucket = cluster.bucket('b', { codec: string });
  const [alone] = replicasOf('b', 'k');
  await cluster.network.partition([[alone!]]);
  const outcomes = await Promise.all(
    keysOf('value', 60).map((value) => outcomeOf(bucket.put('k', value))),
  );
  t.deepEqual(new Set(outcomes), new Set(['ok']));
});

test('a one-way network fault drops only one direction, so a write can be stored without being acknowledged', async (t) => {
  const { cluster, replicasOf } = await openThreads(t, options);
  const bucket = cluster.bucket('b', { codec: string });
  const replicas = replicasOf('b', 'k');
  // Only replies are dropped, so every write is stored and none is acknowledged.
  await cluster.network.rule('deaf', { kinds: ['ReplicaPutReply'] }, { type: 'drop' });
  const putCount = await putUnanswered(t, cluster, bucket, 'stored');
  await cluster.network.heal();
  const { siblings } = await readOwners(bucket);
  t.deepEqual([...new Set(siblings)], ['stored']);
  t.true(siblings.length <= putCount);

  const others = cluster.nodeIds.filter((id) => id !== replicas[0]);
  await cluster.network.block(others, [replicas[0]!]);
  t.regex(
    await outcomeAtDeadline(SHORT_MS, (short) =>
      bucket.put('k', 'v', { ...short, w: 3, strict: true }),
    ),
    INDEFINITE,
  );
  await cluster.network.unblock(others, [replicas[0]!]);
  t.is(await outcomeOf(bucket.put('k', 'v', { w: 3 })), 'ok');
});

test('injected latency delays only the links on which it is set [slow]', async (t) => {
  const { cluster, replicasOf } = await openThreads(t, options);
  const bucket = cluster.bucket('b', { codec: string, replication: { n: 2, r: 2, w: 2 } });
  const slow = keysOf('key', 100).find((key) => replicasOf('b', key, 2).includes('a'))!;
  const fast = keysOf('key', 100).find((key) => !replicasOf('b', key, 2).includes('a'))!;
  for (const id of ['b', 'c', 'd']) await cluster.network.link('a', id).set({ latencyMs: 600 });
  const slowMs = await durationOf(bucket.put(slow, 'v', { strict: true }));
  t.true(slowMs >= 599, `${slowMs} ms`);
  // A busy machine may hold up any single write.
  const isFast = (durationMs: number) => durationMs < 599;
  await askUntil(() => durationOf(bucket.set(fast, 'v')), isFast);

  for (const id of ['b', 'c', 'd']) await cluster.network.link('a', id).reset();
  await cluster.network.setDefault({ latencyMs: 100 });
  const bothWaysMs = await durationOf(bucket.put(fast, 'v'));
  t.true(bothWaysMs >= 199, `${bothWaysMs} ms`);
});

test('messages on a held link are delivered on release, and are reported to observers and counters', async (t) => {
  const { cluster, replicasOf } = await openThreads(t, options);
  const bucket = cluster.bucket('b', { codec: string });
  const [first, second, third] = replicasOf('b', 'k');
  const verdicts = new Verdicts();
  const end = await cluster.network.observe({ kinds: ['ReplicaPut'] }, verdicts.add);
  const pairs = [first, second, third].flatMap((from) =>
    [first, second, third].filter((to) => to !== from).map((to) => [from!, to!] as const),
  );
  for (const [from, to] of pairs) await cluster.network.link(from, to).hold();
  const put = outcomeOf(bucket.put('k', 'v', { w: 3 }));
  const held = [await verdicts.nextOf('hold'), await verdicts.nextOf('hold')];
  const coordinator = held[0]!.from;
  t.deepEqual(
    held.map(({ from, kind }) => [from, kind]),
    [
      [coordinator, 'ReplicaPut'],
      [coordinator, 'ReplicaPut'],
    ],
  );
  const waiting = (await cluster.network.counters()).filter(({ from }) => from === coordinator);
  // Pings are held as well, and so are copies for fallbacks.
  t.is(waiting.filter((link) => link.waiting >= 1).length, 2);

  for (const [from, to] of pairs) await cluster.network.link(from, to).release();
  t.is(await put, 'ok');
  await verdicts.nextOf('deliver');
  await verdicts.nextOf('deliver');
  await end();
  const seen = verdicts.all.length;
  await bucket.put('k', 'w', { w: 3 });
  t.is(verdicts.all.length, seen);
});

test('network faults and observers persist across thread restarts [slow]', async (t) => {
  const threads = await openThreads(t, options);
  const { cluster } = threads;
  const bucket = cluster.bucket('b', { codec: string });
  await cluster.network.partition(cluster.nodeIds.map((id) => [id]));
  const verdicts = new Verdicts();
  await cluster.network.observe({ kinds: ['ReplicaPut'] }, verdicts.add);
  await reviveAll(threads);
  // Nodes that start first wait for the others for a while.
  const timeoutMs = 2 * (PROGRESS_MS_MAX + SHORT_MS);
  const puts = keysOf('key', 30).map((key) => bucket.put(key, key, { timeoutMs }));
  for (const outcome of await Promise.all(puts.map(outcomeOf))) t.regex(outcome, INDEFINITE);
  const sources = new Set<string>();
  while (sources.size < cluster.nodeIds.length) {
    const { from, verdict } = await verdicts.nextOf('drop');
    t.deepEqual(verdict, { type: 'drop', reason: 'partition' });
    sources.add(from);
  }
  await cluster.network.heal();
  // The nodes have marked each other as down, and need some time to detect the recovery.
  await askUntil(
    () => outcomeOf(bucket.put('k', 'v', { w: 3 })),
    (outcome) => outcome === 'ok',
  );
  await reviveAll(threads);
  t.is(await outcomeOf(bucket.put('k', 'v', { w: 3 })), 'ok', 'the network stays healed');
});

test('a network partition that is injected while a thread restarts also applies to that thread [slow]', async (t) => {
  const { cluster, host, events, nodesOf } = await openThreads(t, options);
  const bucket = cluster.bucket('b', { codec: string });
  host.terminateThread(1);
  await events.members('down', nodesOf(1));
  await cluster.network.partition(cluster.nodeIds.map((id) => [id]));
  await events.members('up', nodesOf(1));
  const keys = keysOf('key', 30);
  const outcomes = await Promise.all(
    keys.map((key) => outcomeAtDeadline(SHORT_MS, (short) => bucket.put(key, key, short))),
  );
  // A failure is definite if the client has withdrawn the write from a node that is still starting,
  // or if the coordinators already consider their peers down. Such a write must never be stored.
  await cluster.network.heal();
  for (const [index, outcome] of outcomes.entries()) {
    t.true(INDEFINITE.test(outcome) || DEFINITE.test(outcome), outcome);
    if (DEFINITE.test(outcome)) t.deepEqual((await readOwners(bucket, keys[index])).siblings, []);
  }
});

test('a network fault with an unknown node or message kind is rejected', async (t) => {
  const { cluster } = await openThreads(t, { nodes: 2, threads: 1 });
  const outcomes = [
    cluster.network.partition([['a'], ['z']]),
    cluster.network.rule('r', { kinds: ['ReplicaPutt' as 'ReplicaPut'] }, { type: 'drop' }),
  ].map(outcomeOf);
  t.deepEqual(await Promise.all(outcomes), [
    'RINGLET_FAULT_SPEC definite',
    'RINGLET_FAULT_SPEC definite',
  ]);
  t.throws(() => cluster.network.link('a', 'z'), { code: 'RINGLET_FAULT_SPEC' });
});

/**
 * Writes a value to `k` that the replicas do not acknowledge. On a busy machine, the write may time out
 * before the coordinator starts, in which case it is retried with twice the timeout.
 * @returns the number of attempts
 */
async function putUnanswered(
  t: ExecutionContext,
  cluster: ThreadCluster['cluster'],
  bucket: Bucket<string>,
  value: string,
): Promise<number> {
  const copies = new Verdicts();
  const end = await cluster.network.observe({ kinds: ['ReplicaPut'] }, copies.add);
  let count = 0;
  const outcome = await askUntil(
    () => outcomeOf(bucket.put('k', value, { timeoutMs: SHORT_MS * 2 ** count++ })),
    () => copies.all.length > 0,
  );
  await end();
  t.regex(outcome, INDEFINITE);
  return count;
}

/** Reads a key from all replica nodes. Retries, because one may still be marked as down right after a fault. */
async function readOwners(bucket: Bucket<string>, key = 'k'): Promise<Entry<string>> {
  const unlessDown = (error: RingletError) => {
    if (!/^RINGLET_(UNAVAILABLE|QUORUM_UNMET)$/.test(error.code)) throw error;
    return null;
  };
  return (await askUntil(() => bucket.get(key, { r: 3, strict: true }).catch(unlessDown)))!;
}

/** Terminates every thread once, and waits until all have started again. */
async function reviveAll({ host, events, nodesOf }: ThreadCluster): Promise<void> {
  for (const threadIndex of [0, 1]) {
    host.terminateThread(threadIndex);
    await events.members('down', nodesOf(threadIndex));
    await events.members('up', nodesOf(threadIndex));
  }
}

async function durationOf(request: Promise<unknown>): Promise<number> {
  const startedMs = performance.now();
  await request;
  return performance.now() - startedMs;
}

test('link settings without an effect are no fault, unless they are an exception to the default', async (t) => {
  const { cluster } = await openThreads(t, options);
  const { network } = cluster;
  const stock = cluster.map<number>('stock');
  await stock.set('tea', 12);
  const isCached = async () => (await cluster.trace(() => stock.get('tea'))).counts.cacheHits > 0;
  await network.link('a', 'b').set({ latencyMs: 20 });
  await network.link('a', 'b').set({ latencyMs: 0 });
  await network.setDefault({ loss: 0 });
  t.deepEqual(await network.faults(), []);
  await askUntil(isCached, Boolean);
  await network.setDefault({ latencyMs: 1 });
  t.like(await network.faults(), [{ type: 'default' }, { type: 'link', settings: {} }]);
  await network.heal();
  await network.setDefault({ latencyMs: 1 });
  t.is((await network.faults()).length, 1);
});

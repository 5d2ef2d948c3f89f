/** The simulated cluster as applications use it: time, requests, faults, inspection, forks. */
import { inspect } from 'node:util';
import test from 'ava';
import { Counters } from '../../../lib/buckets/counters.ts';
import { string } from '../../../lib/core/base/codecs.ts';
import { json } from '../../../lib/core/base/json.ts';
import { isRingletError } from '../../../lib/core/errors.ts';
import { MessageKind } from '../../../lib/core/protocol/messages.ts';
import {
  SimulatedCluster,
  type SimulatedClusterOptions,
} from '../../../lib/simulator/model-host/simulated-cluster.ts';
import type { SimulatedNode } from '../../../lib/simulator/model-host/simulated-node.ts';
import type { ObservedEnvelope } from '../../../lib/simulator/model-host/world/world.ts';
import { smallLimits } from '../../helpers/store/small-limits.ts';

/** Opens a cluster with a bucket of strings. */
function open(options: SimulatedClusterOptions = {}) {
  const cluster = SimulatedCluster.open({ nodes: 3, readRepairSample: 0, ...options });
  const bucket = cluster.bucket('b', { codec: string });
  return {
    cluster,
    bucket,
    get: (key: string) => cluster.settle(bucket.get(key)),
    put: (key: string, value: string, w = 3) => cluster.settle(bucket.put(key, value, { w })),
    /** Describes each node's replica of a key. */
    copies: (key: string) =>
      cluster
        .replicas(bucket, key)
        .map(({ state, siblings }) =>
          state === 'stored' ? siblings.map(({ value }) => value ?? 'deleted').join() : state,
        ),
  };
}

// ------------------------------------------------------------------------------------------- requests

test('a value that was put is read back (Dynamo §4.1)', async (t) => {
  const { cluster, put, get } = open({ nodes: 5 });
  await put('k', 'v');
  t.is((await get('k')).value, 'v');
  t.deepEqual(cluster.failures, []);
});

test('blind writes become siblings, and a write with their context replaces them (Dynamo §4.4)', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 2 });
  const bucket = cluster.bucket<string[]>('b', {
    codec: json<string[]>(),
    resolve: (siblings) => siblings.flat().sort(),
  });
  await Promise.all(['x', 'y'].map((value) => cluster.settle(bucket.put('k', [value]))));
  const entry = await cluster.settle(bucket.get('k'));
  t.is(entry.siblings.length, 2);
  t.deepEqual(entry.value, ['x', 'y']);
  await cluster.settle(bucket.update('k', (value = []) => [...value, 'z']));
  t.deepEqual((await cluster.settle(bucket.get('k'))).siblings, [['x', 'y', 'z']]);
});

test('a bucket reopened with a higher N rejects reads, and finds all keys after each is read from all replicas', async (t) => {
  const { cluster } = open({ nodes: 6 });
  const opened = (n: number) =>
    cluster.bucket('b', { codec: string, replication: { n, r: Math.min(n, 2), w: 1 } });
  const keys = Array.from({ length: 40 }, (_, index) => `k${index}`);
  const [narrow, wide] = [opened(1), opened(5)];
  const foundCount = async (bucket: typeof wide) => {
    const entries = await cluster.settle(bucket.getMany(keys));
    return entries.filter(({ value }) => value === 'v').length;
  };
  for (const key of keys) await cluster.settle(narrow.put(key, 'v'));
  const told: unknown[] = [];
  cluster.events.on('copies', ({ bucket, reason }) => told.push(`${bucket} ${reason}`));
  t.is(await foundCount(narrow), keys.length);
  await t.throwsAsync(foundCount(wide), { code: 'RINGLET_SUSPICIOUS_CALL' });
  await cluster.settle(wide.get('k0', { r: 5 }));
  t.deepEqual(told, [
    'b the bucket was opened with N=5, but some of its keys were written with N=1 and reads may miss them. Read each key once with r=5 to add the missing replicas.',
  ]);

  const move = async () => {
    for await (const key of wide.keys({ r: 5 })) await wide.get(key, { r: 5 });
  };
  await cluster.settle(move());
  await cluster.runUntilQuiet();
  for (const bucket of [wide, opened(3), narrow]) t.is(await foundCount(bucket), keys.length);
});

test('console.log prints a summary of clusters, buckets and results, without their internals', async (t) => {
  const { cluster, bucket, get, put } = open();
  const context = /context: '[\w-]+'/;
  t.regex(inspect(cluster), /^SimulatedCluster\(seed 1, 3 of 3 nodes up, \d+ ms\)$/);
  t.is(inspect(cluster.node('a')), 'SimulatedNode(a, up)');
  t.is(inspect(cluster.network), 'ClusterNetwork(a, b, c)');
  t.regex(inspect(cluster.events), /^{\s+recent: \[/);
  t.is(inspect(bucket), 'Bucket(b, codec string, N=3 R=2 W=2)');
  t.is(inspect(cluster.session()), 'Session(0 keys)');
  t.is(inspect(new Counters(cluster, 'visits')), 'Counters(visits)');
  t.regex(inspect(await put('k', 'v')), new RegExp(`^{ ${context.source} }$`));
  t.is(inspect(await put('k', 'w')), '{ context: undefined }');
  t.regex(
    inspect(await get('k')),
    new RegExp(`^{\\s+siblings: \\[ 'w', 'v' \\],\\s+${context.source}\\s+}$`),
  );
  t.regex(inspect(await get('none')), new RegExp(`^{ value: undefined, ${context.source} }$`));
});

test("a session read fails with RINGLET_SESSION_BEHIND if the session's write was lost", async (t) => {
  const cluster = SimulatedCluster.open({ seed: 7, nodes: 5 });
  const bucket = cluster.bucket('b', { codec: string });
  const session = cluster.session();
  await cluster.settle(bucket.put('k', 'old', { session }));
  await cluster.runUntilQuiet();
  const [first] = cluster.preferenceList(bucket, 'k');
  for (const id of cluster.nodeIds) if (id !== first) cluster.node(id).crash();
  await cluster.settle(bucket.put('k', 'new', { session, w: 1 }));
  cluster.node(first!).crash();
  cluster.node(first!).wipe();
  for (const id of cluster.nodeIds) cluster.node(id).restart();
  for (const ms of [10, 3_000, 60_000]) {
    await cluster.run(ms);
    const read = cluster.settle(bucket.get('k', { session }));
    await t.throwsAsync(read, { code: 'RINGLET_SESSION_BEHIND' });
  }
  t.is((await cluster.settle(bucket.get('k'))).value, 'old');
});

test('read-your-writes: a session reads its own write or fails with RINGLET_SESSION_BEHIND', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 2, nodes: 5 });
  const bucket = cluster.bucket('b', { codec: string, replication: { r: 1, w: 1 } });
  const session = cluster.session();
  await cluster.network.partition(cluster.nodeIds.map((id) => [id]));
  await cluster.settle(bucket.put('k', 'v', { session }));
  const outcomes = new Set<unknown>();
  for (let count = 0; count < 20; count++) {
    const read = cluster.settle(bucket.get('k', { session: cluster.session(session.token) }));
    outcomes.add(
      await read.then(
        ({ value }) => value,
        ({ code }) => code,
      ),
    );
  }
  t.deepEqual([...outcomes], ['v'], 'the read continues past nodes that are missing the write');
  for (const { node, state } of cluster.replicas(bucket, 'k')) {
    if (state === 'stored') cluster.node(node).crash();
  }
  const read = cluster.settle(bucket.get('k', { session }));
  await t.throwsAsync(read, { code: 'RINGLET_SESSION_BEHIND' });
});

test('a write fails with a definite error if fewer than W replicas are up', async (t) => {
  const { cluster, put } = open();
  cluster.node('a').crash();
  cluster.node('b').kill();
  const error = await t.throwsAsync(put('k', 'v', 2));
  t.true(isRingletError(error, 'RINGLET_UNAVAILABLE') && error.definite);
});

test('each simulated client has its own network address', async (t) => {
  const sources = new Set<number>();
  const observer = { onMessage: ({ source }: ObservedEnvelope) => sources.add(source) };
  const cluster = SimulatedCluster.open({ nodes: 1, clients: 3, observer });
  for (const index of [0, 1, 2]) {
    await cluster.settle(cluster.client(index).bucket('b', { codec: string }).put('k', 'v'));
  }
  t.is(sources.size, 4, 'three clients and the node');
  t.throws(() => cluster.client(3), { code: 'RINGLET_OPTION_INVALID' });
});

test('backpressure: very small limits reject excess requests without failing any node', async (t) => {
  const { cluster, bucket, put } = open({ seed: 10, limits: smallLimits });
  const value = 'v'.repeat(300);
  const requests = Array.from({ length: 200 }, (_, index) => bucket.put(`k${index}`, value));
  const settled = await cluster.settle(Promise.allSettled(requests));
  const stored = settled.filter(({ status }) => status === 'fulfilled').length;
  t.true(stored > 0 && stored < 200);
  for (const outcome of settled) {
    if (outcome.status === 'rejected') t.true(isRingletError(outcome.reason));
  }
  t.deepEqual(cluster.failures, []);
  await t.notThrowsAsync(put('after', value, 2));
});

// ----------------------------------------------------------------------------------------------- time

test('virtual time does not advance during processing, and run() advances it by the given duration', async (t) => {
  const { cluster, bucket } = open();
  const request = bucket.put('k', 'v');
  await cluster.run(0);
  await request;
  t.is(cluster.nowMs, 0);
  await cluster.run(12.5);
  t.is(cluster.nowMs, 12.5);
  await Promise.all([cluster.run(10), cluster.run(20)]);
  t.is(cluster.nowMs, 32.5, 'concurrent runs do not move the clock backward');
});

test('a simulated message arrives after exactly the latency of its link', async (t) => {
  const times: number[] = [];
  const onMessage = ({ message: { kind }, timeMs }: ObservedEnvelope) => {
    const isCopy = kind === MessageKind.ReplicaPut || kind === MessageKind.ReplicaPutReply;
    if (isCopy) times.push(timeMs);
  };
  const links = { latencyMs: 7 };
  const { put } = open({ nodes: 2, links, observer: { onMessage } });
  await put('k', 'v', 2);
  t.deepEqual(times, [7, 14]);
});

test('a caller resumes at the virtual time at which its request completes, even through nested awaits', async (t) => {
  const { cluster, bucket } = open({ links: { latencyMs: 5 } });
  const deeply = async (depth: number): Promise<number> => {
    if (depth > 0) return deeply(depth - 1);
    await bucket.put('k', 'v');
    return cluster.nowMs;
  };
  const times: number[] = [];
  const workload = async () => {
    for (let round = 0; round < 3; round++) {
      const endedMs = await deeply(12);
      times.push(endedMs, cluster.nowMs);
      await cluster.sleep(100);
    }
  };
  await Promise.all([cluster.settle(workload()), cluster.run(1_000)]);
  t.deepEqual(times, [10, 10, 120, 120, 230, 230]);
});

test('settle() times out on a promise that can never settle or exceeds the time limit', async (t) => {
  const { cluster, bucket } = open({ requestTimeoutMs: 5_000 });
  const never = new Promise<void>(() => {});
  const waitsForNothing = { code: 'RINGLET_TIMEOUT', message: /outside the simulation/ } as const;
  await t.throwsAsync(cluster.settle(never), waitsForNothing);
  for (const id of cluster.nodeIds) cluster.node(id).pause();
  const startMs = cluster.nowMs;
  const inTime = { code: 'RINGLET_TIMEOUT', message: /did not settle within/ } as const;
  await t.throwsAsync(cluster.settle(bucket.get('k'), 100), inTime);
  t.is(cluster.nowMs, startMs + 100);
});

test('settle() resumes a long promise chain although the cluster is never idle', async (t) => {
  const { cluster, bucket } = open();
  void cluster.sleep(1_000_000);
  const chain = async () => {
    for (let round = 0; round < 100; round++) await null;
    await bucket.get('k');
  };
  const startMs = cluster.nowMs;
  await cluster.settle(chain());
  t.true(cluster.nowMs < startMs + 10_000);
});

test('runUntilQuiet() returns as soon as no request or replication is in flight', async (t) => {
  const { cluster, bucket, copies } = open({ links: { latencyMs: 30 } });
  await cluster.runUntilQuiet();
  const startMs = cluster.nowMs;
  const request = bucket.put('k', 'v', { w: 1 });
  await t.throwsAsync(cluster.runUntilQuiet(20), {
    code: 'RINGLET_TIMEOUT',
    message: /did not become idle within 20 ms/,
  });
  await cluster.runUntilQuiet();
  await request;
  t.deepEqual(copies('k'), ['v', 'v', 'v']);
  const { nowMs, step } = cluster;
  t.true(nowMs < startMs + 1_000, 'the run stops early');
  await cluster.runUntilQuiet();
  t.deepEqual([cluster.nowMs, cluster.step], [nowMs, step]);
});

// ------------------------------------------------------------------------------------ nodes and threads

test('a crashed node keeps its committed data, and a wiped node restarts empty', async (t) => {
  for (const isWiped of [false, true]) {
    const { cluster, put, get } = open({ nodes: 1 });
    await put('k', 'v', 1);
    const node = cluster.node('a');
    const { incarnation } = node.stats()!;
    node.crash();
    t.is(node.stats(), null);
    t.false(node.isUp);
    if (isWiped) node.wipe();
    t.is(node.restart()?.status, isWiped ? 'created' : 'recovered');
    t.is((await get('k')).value, isWiped ? undefined : 'v');
    t.is(node.stats()?.incarnation === incarnation, !isWiped);
  }
});

test('a paused node queues its requests and processes them when it resumes', async (t) => {
  const { cluster, bucket } = open({ nodes: 1, requestTimeoutMs: 10_000 });
  const node = cluster.node('a');
  node.pause();
  t.true(node.isPaused);
  const request = bucket.put('k', 'v');
  await cluster.run(4_000);
  t.is(node.stats()?.mailboxCount, 1);
  node.resume();
  await cluster.settle(request);
  t.is(cluster.nowMs, 4_000);
  node.crash();
  t.throws(() => node.pause(), { code: 'RINGLET_FAULT_SPEC', message: /Node a is down/ });
});

test('a stale node-down notification does not affect nodes that have since restarted', async (t) => {
  const { cluster, put } = open({ seed: 8 });
  const [x, y] = [cluster.node('a'), cluster.node('b')];
  y.crash();
  x.crash();
  y.restart();
  x.restart();
  await cluster.run(1);
  for (let count = 0; count < 10; count++) await t.notThrowsAsync(put(`k${count}`, 'v'));
});

test('a node that throws is marked down, is listed in failures, and can be restarted', async (t) => {
  const { cluster, put } = open({ seed: 9 });
  const [, address] = cluster.world.nodes;
  cluster.world.cell(address!).store.commit = () => {
    throw new Error('broken');
  };
  for (let count = 0; count < 5; count++) await put('k', 'v', 2).catch(() => {});
  t.is(cluster.failures.length, 1);
  t.false(cluster.node('b').isUp);
  await t.notThrowsAsync(put('k', 'v', 2));
  cluster.node('b').restart();
  await cluster.run(1);
  await t.notThrowsAsync(put('k', 'v'));
});

test('killing or restarting a simulated thread affects exactly its own nodes', async (t) => {
  const { cluster } = open({ nodes: 4, threads: 2 });
  const nodesOf = (thread: number) =>
    cluster.nodeIds.map((id) => cluster.node(id)).filter((node) => node.thread === thread);
  cluster.killThread(1);
  t.true(nodesOf(0).every(({ isUp }) => isUp));
  t.false(nodesOf(1).some(({ isUp }) => isUp));
  cluster.restartThread(1);
  t.true(nodesOf(1).every(({ isUp }) => isUp));
  t.throws(() => cluster.killThread(2), { code: 'RINGLET_OPTION_INVALID' });
});

test('slowThread() adds latency to requests until it is reset', async (t) => {
  const { cluster, put } = open({ nodes: 1 });
  cluster.slowThread(0, 40);
  await put('k', 'v', 1);
  const startMs = cluster.nowMs;
  await put('k', 'w', 1);
  t.is(cluster.nowMs - startMs, 40);
  cluster.slowThread(0, 0);
  await cluster.run(40);
  const laterMs = cluster.nowMs;
  await put('k', 'x', 1);
  t.is(cluster.nowMs, laterMs);
});

// ---------------------------------------------------------------------------------------- disks and clocks

test('a simulated power loss drops acknowledged writes with durability normal, but none with full', async (t) => {
  for (const durability of ['full', 'normal'] as const) {
    let keptCount = 0;
    for (let seed = 0; seed < 8; seed++) {
      const { cluster, put, copies } = open({ seed, durability });
      for (const key of ['x', 'y', 'z']) await put(key, 'v');
      cluster.losePower();
      t.deepEqual(copies('x'), ['down', 'down', 'down']);
      for (const id of cluster.nodeIds) t.not(cluster.node(id).restart(), null);
      keptCount += ['x', 'y', 'z'].flatMap(copies).filter((copy) => copy === 'v').length;
    }
    if (durability === 'full') t.is(keptCount, 8 * 9);
    else t.true(keptCount > 0 && keptCount < 8 * 9, `${keptCount}`);
  }
});

test('syncMs and slowDisk() set the duration of simulated fsyncs', async (t) => {
  const { cluster, put } = open({ nodes: 1, syncMs: 20 });
  for (let count = 0; count < 50; count++) await put('k', 'v', 1);
  const meanMs = cluster.nowMs / 50;
  t.true(meanMs > 10 && meanMs < 40, `${meanMs}`);
  cluster.node('a').slowDisk(500);
  const startMs = cluster.nowMs;
  for (let count = 0; count < 20; count++) await put('k', 'v', 1);
  t.true(cluster.nowMs - startMs > 20 * 100);
});

test('a slow disk applies without a restart if fsyncs took no time before', async (t) => {
  const { cluster, put } = open({ nodes: 1, syncMs: 0 });
  const node = cluster.node('a');
  const meanWriteMs = async () => {
    const startMs = cluster.nowMs;
    for (let count = 0; count < 10; count++) await put(`k${count}`, 'v', 1);
    return (cluster.nowMs - startMs) / 10;
  };
  t.true((await meanWriteMs()) < 5);
  node.slowDisk(100);
  t.true((await meanWriteMs()) > 30);
  node.restart();
  t.is(node.diskDelayMs(), 100);
  t.true((await meanWriteMs()) > 30);
  node.slowDisk(0);
  t.true((await meanWriteMs()) < 5);
});

test('a full simulated disk rejects writes until space is freed', async (t) => {
  const { cluster, put, get } = open({ nodes: 1 });
  await put('k', 'v', 1);
  const node = cluster.node('a');
  node.fillDisk();
  await t.throwsAsync(put('k', 'w', 1));
  node.fillDisk(false);
  node.restart();
  t.is((await get('k')).value, 'v');
  await t.notThrowsAsync(put('k', 'x', 1));
});

test('failCommit() stops a node with an I/O error, a crash before sending, or an fsync error', async (t) => {
  for (const how of ['io-error', 'lost-send', 'sync-error'] as const) {
    const { cluster, put, copies } = open({ nodes: 1, syncMs: 1 });
    const node = cluster.node('a');
    await cluster.runUntilQuiet();
    node.failCommit(how, 1);
    await put('first', 'v', 1);
    await t.throwsAsync(put('k', 'v', 1), { code: 'RINGLET_NODE_STOPPED' }, how);
    t.false(node.isUp);
    t.is(node.restart()?.status, how === 'lost-send' ? 'recovered' : 'suspect');
    t.deepEqual(copies('first'), ['v']);
    t.deepEqual(copies('k'), [how === 'io-error' ? 'missing' : 'v'], how);
    t.deepEqual(cluster.failures, [], 'an injected fault does not count as a failure');
  }
});

test('rotRecord() corrupts one replica and returns its key, and reads still succeed', async (t) => {
  const { cluster, put, get, copies } = open();
  t.is(cluster.node('b').rotRecord(), null);
  await put('k', 'v');
  t.is(cluster.node('b').rotRecord(), 'k');
  t.deepEqual(copies('k'), ['v', 'damaged', 'v']);
  t.is((await get('k')).value, 'v');
});

test('a simulated node detects a corrupt journal or store file when it restarts', async (t) => {
  const { cluster, put, copies } = open();
  for (let count = 0; count < 5; count++) await put('k', `v${count}`);
  t.true(cluster.node('a').rotJournal() > 0);
  t.is(cluster.node('a').restart()?.status, 'rolled-back');
  cluster.node('b').rotMeta();
  t.is(cluster.node('b').restart()?.status, 'quarantined');
  t.is(copies('k')[1], 'missing');
});

test('a simulated node loses a record to corrupt(), and gets it back from its peers', async (t) => {
  const { cluster, put, copies } = open();
  t.throws(() => cluster.node('b').corrupt(), { code: 'RINGLET_FAULT_SPEC' });
  await put('k', 'v');
  await cluster.runUntilQuiet();
  cluster.node('b').corrupt();
  t.not(copies('k')[1], 'v');
  await cluster.run(10_000);
  t.deepEqual(copies('k'), ['v', 'v', 'v']);
});

test('a node restarts from its own older disk image, but rejects that of another node', async (t) => {
  const { cluster, put, copies } = open();
  const [a, b] = [cluster.node('a'), cluster.node('b')];
  await put('k', 'old');
  const image = a.takeImage();
  const { context } = await cluster.settle(cluster.bucket('b').get('k'));
  await cluster.settle(cluster.bucket('b', { codec: string }).put('k', 'new', { context, w: 3 }));
  a.putBack(image);
  t.not(a.restart(), null);
  t.deepEqual(copies('k'), ['old', 'new', 'new']);
  b.putBack(image);
  t.is(b.restart(), null);
  t.false(b.isUp);
  t.throws(() => b.putBack({ node: 'a' }), { code: 'RINGLET_FAULT_SPEC' });
});

test("last writer wins: the later write loses if its node's clock is behind or frozen", async (t) => {
  const clocks: readonly (readonly [string, (cluster: SimulatedCluster) => void])[] = [
    ['second', () => {}],
    ['first', (cluster) => cluster.node('a').skewClock(30_000)],
    ['first', (cluster) => cluster.node('b').setClock({ isFrozen: true })],
  ];
  for (const [winner, setClocks] of clocks) {
    const { cluster } = open({ nodes: 2, replication: { n: 2, r: 1, w: 1 } });
    const bucket = cluster.bucket('latest', { codec: string, lastWriterWins: true });
    const [a, b] = [cluster.node('a'), cluster.node('b')];
    setClocks(cluster);
    b.crash();
    await cluster.run(1_000);
    await cluster.settle(bucket.put('k', 'first'));
    a.crash();
    b.restart();
    await cluster.run(1_000);
    await cluster.settle(bucket.put('k', 'second'));
    a.restart();
    await cluster.repair();
    t.is((await cluster.settle(bucket.get('k'))).value, winner);
  }
});

// ----------------------------------------------------------------------------------------------- links

test('a simulated network can be partitioned and healed with the same API as a real cluster', async (t) => {
  const { cluster, bucket, put, copies } = open({ requestTimeoutMs: 100 });
  await cluster.network.partition([['a'], ['b'], ['c']]);
  await t.throwsAsync(put('k', 'v', 2), { code: 'RINGLET_TIMEOUT' });
  t.is(copies('k').filter((copy) => copy === 'v').length, 1);
  await cluster.network.heal();
  const counters = await cluster.network.counters();
  t.true(counters.length > 0);
  const seen: string[] = [];
  const end = await cluster.network.observe({ kinds: ['ReplicaPut'] }, ({ from, to, verdict }) =>
    seen.push(`${from}${to} ${verdict.type}`),
  );
  await cluster.network.link('a', 'b').set({ latencyMs: 3 });
  await cluster.settle(bucket.put('k', 'w', { w: 3 }));
  t.is(seen.filter((verdict) => /deliver|delay/.test(verdict)).length >= 2, true, `${seen}`);
  await end();
  await t.throwsAsync(cluster.network.link('a', 'b').set({ loss: 2 }), {
    code: 'RINGLET_FAULT_SPEC',
  });
});

test('heal() clears all active faults and restarts the nodes that are down', async (t) => {
  const { cluster, put } = open({ threads: 3, requestTimeoutMs: 500 });
  await cluster.network.setDefault({ loss: 1 });
  cluster.node('a').crash();
  cluster.node('b').pause();
  cluster.node('c').fillDisk();
  cluster.slowThread(2, 1_000);
  await t.throwsAsync(put('k', 'v'));
  t.deepEqual(cluster.heal(), []);
  await cluster.run(2_000);
  const startMs = cluster.nowMs;
  await t.notThrowsAsync(put('k', 'v'));
  t.is(cluster.nowMs, startMs);
});

test('repair() restores missing replicas of a bucket with a non-default N', async (t) => {
  const { cluster } = open({ nodes: 5 });
  const bucket = cluster.bucket('wide', { codec: string, replication: { n: 5, r: 1, w: 1 } });
  await cluster.runUntilQuiet();
  cluster.node('c').crash();
  const keys = Array.from({ length: 20 }, (_, index) => `k${index}`);
  await cluster.settle(Promise.all(keys.map((key) => bucket.put(key, 'v'))));
  cluster.node('c').restart();
  const states = () =>
    keys.flatMap((key) => cluster.replicas(bucket, key).map(({ state }) => state));
  t.is(states().filter((state) => state === 'missing').length, 20);
  await cluster.repair();
  t.true(states().every((state) => state === 'stored'));
});

// --------------------------------------------------------------------------------------- inspection

test('replicas() shows the values, tombstones and versions on every node', async (t) => {
  const { cluster, bucket, put, copies } = open({ nodes: 4 });
  await put('k', 'x');
  await put('k', 'y');
  const list = cluster.preferenceList(bucket, 'k');
  t.is(list.length, 3);
  const views = cluster.replicas(bucket, 'k');
  t.deepEqual(
    views.map(({ node }) => node),
    ['a', 'b', 'c', 'd'],
  );
  for (const { node, state, siblings, vector } of views) {
    t.is(state, list.includes(node) ? 'stored' : 'missing');
    if (state !== 'stored') continue;
    t.deepEqual(siblings.map(({ value }) => value).sort(), ['x', 'y']);
    for (const { actor, counter } of siblings) {
      t.true(vector.some((entry) => entry.actor === actor && entry.counter >= counter));
    }
  }
  await cluster.settle(bucket.delete('k', { w: 3 }));
  cluster.node(list[0]!).crash();
  t.deepEqual(copies('k').sort(), ['deleted', 'deleted', 'down', 'missing']);
  t.true(cluster.replicas(bucket, 'k').some(({ siblings }) => siblings[0]?.isTombstone === true));
  t.throws(() => cluster.preferenceList(bucket, 'k', 5), { code: 'RINGLET_OPTION_INVALID' });
  t.throws(() => cluster.node('e'), { code: 'RINGLET_NODE_UNKNOWN' });
});

test('a simulated cluster emits events when a node crashes and restarts', async (t) => {
  const { cluster, put } = open();
  await put('k', 'v');
  const events: string[] = [];
  const end = cluster.events.on(({ type, node }) => events.push(`${type} ${node}`));
  cluster.node('a').crash();
  cluster.node('a').restart();
  await cluster.run(1);
  t.deepEqual(events, ['down a', 'up a', 'store a']);
  end();
  cluster.node('a').crash();
  await cluster.run(1);
  t.is(events.length, 3);
});

test('traceFilter limits a simulation trace to the matching lines', async (t) => {
  const all: string[] = [];
  const some: string[] = [];
  for (const [lines, traceFilter] of [
    [all, ''],
    [some, 'ReplicaPut'],
  ] as const) {
    const { put } = open({ trace: (line) => lines.push(line), traceFilter });
    await put('k', 'v');
  }
  t.true(all.length > some.length && some.length > 0);
  t.deepEqual(
    some,
    all.filter((line) => line.includes('ReplicaPut')),
  );
});

test('SimulatedCluster.open() rejects invalid and unknown options', (t) => {
  const invalid = { code: 'RINGLET_OPTION_INVALID' };
  t.throws(() => SimulatedCluster.open({ clients: 0 }), invalid);
  t.throws(() => SimulatedCluster.open({ syncMs: -1 }), invalid);
  t.throws(() => SimulatedCluster.open({ links: { loss: 2 } }), { code: 'RINGLET_FAULT_SPEC' });
  const misspelt = { node: 3 } as SimulatedClusterOptions;
  t.throws(() => SimulatedCluster.open(misspelt), { code: 'RINGLET_OPTION_UNKNOWN' });
});

// ---------------------------------------------------------------------------------- determinism and forks

const roughLinks = {
  latencyMs: 2,
  jitterMs: 9,
  jitterDistribution: 'exponential',
  loss: 0.05,
} as const;

/** One call of each fault. */
const actions: readonly ((cluster: SimulatedCluster, node: SimulatedNode) => unknown)[] = [
  (_, node) => node.crash(),
  (_, node) => node.restart(),
  (_, node) => node.isUp && node.pause(),
  (_, node) => node.isUp && node.resume(),
  (_, node) => node.skewClock(5_000),
  (_, node) => node.setClock({ isFrozen: true }),
  (_, node) => node.slowDisk(30),
  (_, node) => node.fillDisk(),
  (_, node) => node.fillDisk(false),
  (_, node) => node.failCommit('io-error', 2),
  (_, node) => node.rotRecord(),
  (_, node) => node.rotJournal(),
  (_, node) => node.rotMeta(),
  (_, node) => node.wipe(),
  (_, node) => node.putBack(node.takeImage()),
  (cluster) => cluster.losePower(),
  (cluster, node) => cluster.killThread(node.thread),
  (cluster, node) => cluster.restartThread(node.thread),
  (cluster, node) => cluster.slowThread(node.thread, 3),
  (cluster) => cluster.network.partition([['a'], ['b', 'c']]),
  (cluster) => cluster.heal(),
];

/** A run with requests and all faults, in an order that the seed decides. */
async function play(seed: number, options: SimulatedClusterOptions = {}) {
  const world = { nodes: 4, threads: 2, clients: 2, syncMs: 2, requestTimeoutMs: 200 };
  const { cluster, bucket } = open({ ...world, seed, links: roughLinks, ...options });
  const pending: Promise<unknown>[] = [];
  for (const [step, action] of [...actions, ...actions.toReversed()].entries()) {
    const node = cluster.node(cluster.nodeIds[(step * 7 + seed) % 4]!);
    const key = `k${step % 3}`;
    const { context } = await cluster.settle(bucket.get(key)).catch(() => ({ context: undefined }));
    pending.push(bucket.put(key, `v${step}`, context === undefined ? {} : { context }));
    const abort = new AbortController();
    const other = cluster.client(1).bucket('b', { codec: string });
    pending.push(other.put(key, `w${step}`, { signal: abort.signal }), cluster.sleep(3));
    await cluster.run(step % 4);
    await action(cluster, node);
    if (step % 2 === 0) abort.abort();
    await cluster.run(step % 3 === 0 ? 0 : 11.5);
  }
  const ended = Promise.allSettled(pending);
  return { cluster, bucket, ended };
}

test('the same seed and the same calls give the same run', async (t) => {
  const traceOf = async (seed: number) => {
    const lines: string[] = [];
    const { cluster, ended } = await play(seed, { trace: (line) => lines.push(line) });
    cluster.heal();
    await cluster.settle(ended);
    return [cluster.fingerprint, ...lines];
  };
  const [first, second, other] = [await traceOf(1), await traceOf(1), await traceOf(2)];
  t.true(first.length > 500);
  t.deepEqual(first, second);
  t.not(first[0], other[0]);
});

test('a fork of a simulated cluster starts in an identical state after any faults, and is then independent [slow]', async (t) => {
  for (let seed = 0; seed < 6; seed++) {
    const { cluster, bucket } = await play(seed);
    const lines: string[] = [];
    const fork = cluster.fork({ trace: (line) => lines.push(line) });
    t.deepEqual(lines, [], 'past events are not traced again');
    t.is(fork.fingerprint, cluster.fingerprint);
    t.is(fork.nowMs, cluster.nowMs);
    for (const key of ['k0', 'k1', 'k2']) {
      t.deepEqual(fork.replicas(bucket, key), cluster.replicas(bucket, key));
    }
    for (const each of [cluster, fork]) {
      each.heal();
      await each.runUntilQuiet();
    }
    t.is(fork.fingerprint, cluster.fingerprint, 'the same actions lead to the same state');
    t.true(lines.length > 0);
    fork.node('a').crash();
    await fork.run(1);
    t.not(fork.fingerprint, cluster.fingerprint);
    t.true(cluster.node('a').isUp);
    t.is(fork.fork().fingerprint, fork.fingerprint, 'a fork can be forked');
  }
});

test('contexts, disk images and in-flight writes from before a fork remain valid in both clusters', async (t) => {
  const { cluster, bucket, put, get } = open({ links: { latencyMs: 5 } });
  await put('k', 'v');
  const image = cluster.node('a').takeImage();
  const { context } = await get('k');
  const request = bucket.put('under way', 'v', { w: 3 });
  await cluster.run(1);
  const fork = cluster.fork();
  const other = fork.bucket('b', { codec: string });
  for (const [each, value] of [
    [fork, 'left'],
    [cluster, 'right'],
  ] as const) {
    await each.settle(each.bucket('b', { codec: string }).put('k', value, { context, w: 3 }));
  }
  t.deepEqual((await get('k')).siblings, ['right']);
  t.deepEqual((await fork.settle(other.get('k'))).siblings, ['left']);
  t.is((await fork.settle(other.get('under way'))).value, 'v');
  await request;
  fork.node('a').putBack(image);
  t.not(fork.node('a').restart(), null);
  t.is(fork.replicas(other, 'k')[0]!.siblings[0]!.value, 'v');
});

test("fork() fails if the simulation was modified outside the cluster's API", async (t) => {
  const { cluster, put } = open();
  await put('k', 'v');
  cluster.world.crash(cluster.world.nodes[0]!);
  await cluster.run(1);
  t.throws(() => cluster.fork(), { message: /was changed directly|every instant/ });
});

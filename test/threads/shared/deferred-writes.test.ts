/** Tests that threads, processes, backups and inspections see a commit whose writes are only in its intent. */
import fs from 'node:fs';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import type { ExecutionContext } from 'ava';
import { INTENT_PREFIX } from '../../../lib/core/base/address.ts';
import { partitionOf, type Ring } from '../../../lib/core/ring/ring.ts';
import { Cluster } from '../../../lib/index.ts';
import { explainKey, recordRequests } from '../../../lib/local-cluster/history/explain-key.ts';
import {
  COMMITTED,
  commit,
  prepare,
  QUORUM_READS,
  type ReadName,
  read,
  SINGLE_COPY_READS,
} from '../../helpers/cluster/deferred-commit.ts';
import { holdDeferredWrites } from '../../helpers/cluster/held-writes.ts';
import { FollowedCluster } from '../../helpers/follow/followed-cluster.ts';
import { type Caller, inThisThread, startThread } from '../../helpers/isolation/callers.ts';
import { WAIT_MS_MAX } from '../../helpers/runner/ask-until.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import test from '../../helpers/runner/serial.ts';
import { SharedProcess, sharedOptions } from '../../helpers/shared/shared-process.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

const options = { nodes: 3, partitions: 8, threads: 1, requestTimeoutMs: 30_000 };
const heldFile = fileURLToPath(new URL('../../helpers/cluster/held-writes.ts', import.meta.url));
const EXPORTED = [...COMMITTED, ['key', 1]];

/** Stores the earlier items on the nodes, and then commits. The caller must hold the deferred writes. */
async function deferCommit(host: Caller): Promise<void> {
  await host.call(prepare);
  // On a busy machine, the flush of an inspection can time out, but it has sent the writes.
  await host.call(async (cluster) => void (await cluster.stats()));
  await host.call(commit);
}

async function checkReads(t: ExecutionContext, caller: Caller, reads: object): Promise<void> {
  for (const [name, expected] of Object.entries(reads))
    t.deepEqual(await caller.call(read, name as ReadName), expected, name);
}

/** A read of a single copy flushes the deferred writes, so each gets a new commit. */
async function checkSingleCopies(t: ExecutionContext, host: Caller, caller: Caller) {
  for (const [name, expected] of Object.entries(SINGLE_COPY_READS)) {
    await deferCommit(host);
    await checkReads(t, caller, { [name]: expected });
  }
}

async function exportItems(cluster: Cluster, r?: number): Promise<unknown[]> {
  const lines = await listOf(cluster.export({ r }));
  return lines.map((line) => JSON.parse(line)).map(({ key, json }) => [key, json]);
}

/** Starts a host process whose last commit is only in its intent. */
async function startHost(t: ExecutionContext, dataDir: string, nodes = 3): Promise<SharedProcess> {
  const host = await SharedProcess.start(t, { ...options, nodes, dataDir });
  await host.call((_, file) => {
    process.getBuiltinModule('node:module').createRequire(file)(file).holdDeferredWrites();
  }, heldFile);
  await deferCommit(host);
  return host;
}

async function checkDirectory(t: ExecutionContext, dataDir: string): Promise<void> {
  await using cluster = await Cluster.open({ dataDir, threads: 0, create: false });
  await checkReads(t, inThisThread(cluster), { listing: COMMITTED, 'index count': 4 });
}

// With one node, a single copy is also a majority, so its result does not depend on the replica.
for (const [nodes, check] of [
  [3, 'quorum'],
  [1, 'single copy'],
] as const) {
  test(`the host and a worker thread see deferred writes in reads of a ${check} [slow]`, async (t) => {
    using held = holdDeferredWrites();
    await using cluster = await Cluster.open({ ...options, nodes, readCache: false });
    const host = inThisThread(cluster);
    const callers = [host, await startThread(t, cluster)];
    if (check === 'single copy') {
      for (const caller of callers) await checkSingleCopies(t, host, caller);
      await deferCommit(host);
      return void t.deepEqual(await exportItems(cluster, 1), EXPORTED);
    }
    await deferCommit(host);
    for (const caller of callers) await checkReads(t, caller, QUORUM_READS);
    t.deepEqual(
      await cluster.snapshot((view) => listOf(view.map(cluster.map('m')).entries())),
      COMMITTED,
    );
    t.deepEqual(await cluster.maps(), ['m', 'other']);
    t.not(held.count, 0);
    t.deepEqual(await exportItems(cluster), EXPORTED);
  });
}

test('a worker thread sees deferred writes while the host is blocked [slow]', async (t) => {
  using held = holdDeferredWrites();
  await using cluster = await Cluster.open(options);
  const worker = await startThread(t, cluster);
  await deferCommit(inThisThread(cluster));
  await worker.call(read, 'index count');
  for (const name of ['get', 'listing', 'count'] as const) {
    const done = new Int32Array(new SharedArrayBuffer(4));
    const result = worker.call(
      async (client, source, own, flag) => {
        const { runInThisContext } = process.getBuiltinModule('node:vm');
        const found = await runInThisContext(`(${source})`)(client, own);
        Atomics.store(flag, 0, 1);
        Atomics.notify(flag, 0);
        return found;
      },
      String(read),
      name,
      done,
    );
    t.not(Atomics.wait(done, 0, 0, WAIT_MS_MAX), 'timed-out', name);
    t.deepEqual(await result, QUORUM_READS[name], name);
  }
  t.not(held.count, 0);
});

const LARGER = { ...options, nodes: 6, partitions: 32, requestTimeoutMs: 2 * WAIT_MS_MAX };

/** Commits items of two groups, and returns the nodes without which only one of them is unavailable. */
async function commitGroups(cluster: Cluster, worker: Caller) {
  const map = cluster.map('m');
  const { ring } = (cluster as never as { host: { membership: { ring: Ring } } }).host.membership;
  const holders = cluster.ring().owners[partitionOf(ring, INTENT_PREFIX)]!;
  const groups = Array.from({ length: 100 }, (_, index) => `group ${index}`);
  const othersOf = (group: string) =>
    cluster.preferenceList(map, [group, 'a']).filter((id) => !holders.includes(id));
  const unavailable = groups.find((group) => othersOf(group).length === 2)!;
  const healthy = groups.find((group) => othersOf(group).length <= 1)!;
  await worker.call((client) => client.map('m').get('other'));
  await cluster.transaction(async (tx) => {
    for (const group of [unavailable, healthy]) await tx.map(map).set([group, 'a'], group);
  });
  return { healthy, unavailable, failing: othersOf(unavailable) };
}

test('while the host is blocked, an unavailable item of an intent delays only its own reads [slow]', async (t) => {
  using held = holdDeferredWrites();
  await using cluster = await Cluster.open(LARGER);
  const worker = await startThread(t, cluster);
  const { healthy, unavailable, failing } = await commitGroups(cluster, worker);
  await cluster.network.partition(failing.map((id) => [id]));
  const done = new Int32Array(new SharedArrayBuffer(4));
  const result = worker.call(
    async (client, own, flag) => {
      const list = (options: object) => Array.fromAsync(client.map('m').values(options));
      const found = [
        await list({ group: own[0] }).catch(({ code }) => code),
        await list({ group: own[1], timeoutMs: 500 }).catch(({ name }) => name),
      ];
      Atomics.store(flag, 0, 1);
      Atomics.notify(flag, 0);
      return found;
    },
    [healthy, unavailable],
    done,
  );
  t.not(Atomics.wait(done, 0, 0, WAIT_MS_MAX), 'timed-out');
  t.deepEqual(await result, [[healthy], 'RingletError']);
  t.not(held.count, 0);
  await cluster.network.heal();
});

test('while the host is blocked, an unavailable item does not make each listing compare the intents [slow]', async (t) => {
  const listingCount = 30;
  using _held = holdDeferredWrites();
  await using cluster = await Cluster.open(LARGER);
  const worker = await startThread(t, cluster);
  const { healthy, unavailable, failing } = await commitGroups(cluster, worker);
  await Promise.all(failing.map((id) => cluster.node(id).kill()));
  const done = new Int32Array(new SharedArrayBuffer(4));
  const result = worker.call(
    async (client, own, flag) => {
      const found = [];
      for (const group of own)
        found.push(
          await Array.fromAsync(client.map('m').values({ group })).catch(({ code }) => code),
        );
      Atomics.store(flag, 0, 1);
      Atomics.notify(flag, 0);
      return found;
    },
    [...Array<string>(listingCount).fill(healthy), unavailable],
    done,
  );
  t.not(Atomics.wait(done, 0, 0, WAIT_MS_MAX), 'timed-out');
  t.deepEqual(await result, [...Array(listingCount).fill([healthy]), 'RINGLET_UNAVAILABLE']);
  const nodes = (await cluster.stats()).flatMap((thread) => thread.nodes);
  const getCount = nodes.reduce((sum, { counters }) => sum + counters.getCount, 0);
  t.true(getCount < listingCount / 2, `${getCount} gets`);
});

test('a client process sees deferred writes, also after its host is killed [slow]', async (t) => {
  const dataDir = path.join(temporaryFolder(t), 'data');
  const host = await startHost(t, dataDir);
  await SharedProcess.start(t, { ...options, dataDir });
  await using cluster = await Cluster.open({ ...sharedOptions, ...options, dataDir, host: false });
  const client = inThisThread(cluster);
  await checkReads(t, client, QUORUM_READS);
  t.deepEqual(await cluster.maps(), ['m', 'other']);
  const map = cluster.map('m');
  const first = await map.page({ limit: 1 });
  await host.suspend();
  const rest = listOf(map.entries({ gt: first.items[0]!.key }));
  const names = cluster.maps();
  await host.kill();
  t.deepEqual([await rest, await names], [COMMITTED.slice(1), ['m', 'other']]);
  await checkReads(t, client, QUORUM_READS);
});

test('a client process sees deferred writes in reads of a single copy [slow]', async (t) => {
  const dataDir = path.join(temporaryFolder(t), 'data');
  const host = await startHost(t, dataDir, 1);
  await using cluster = await Cluster.open({ ...sharedOptions, ...options, nodes: 1, dataDir });
  await checkSingleCopies(t, host, inThisThread(cluster));
});

test('after a kill, the first read of any kind sees the writes of an intent [slow]', async (t) => {
  const parent = temporaryFolder(t);
  const killed = path.join(parent, 'killed');
  await (await startHost(t, killed, 1)).kill();
  const inWorker = (name: ReadName) => async (cluster: Cluster) =>
    (await startThread(t, cluster)).call(read, name);
  const firstReads: [(cluster: Cluster) => Promise<unknown>, unknown][] = [
    [(cluster) => cluster.maps(), ['m', 'other']],
    [(cluster) => exportItems(cluster, 1), EXPORTED],
    [(cluster) => read(cluster, 'index count'), 4],
    [inWorker('listing'), COMMITTED],
  ];
  const filter = (file: string) => !fs.statSync(file).isSocket();
  const openCopy = (name: string) => {
    const dataDir = path.join(parent, name);
    fs.cpSync(killed, dataDir, { recursive: true, filter });
    return Cluster.open({ ...options, nodes: 1, dataDir });
  };
  for (const [at, [firstRead, expected]] of firstReads.entries()) {
    await using cluster = await openCopy(`copy-${at}`);
    t.deepEqual(await firstRead(cluster), expected, String(firstRead));
  }
  await using cluster = await openCopy('backed-up');
  await cluster.backup(path.join(parent, 'backup'));
  await Cluster.restore(path.join(parent, 'backup'), path.join(parent, 'restored'));
  await checkDirectory(t, path.join(parent, 'restored'));
});

test('backups, continuous backups and restore points include deferred writes [slow]', async (t) => {
  using held = holdDeferredWrites();
  const followed = new FollowedCluster(t, options);
  const inParent = (name: string) => path.join(followed.parent, name);
  await using cluster = await followed.open();
  const follower = await followed.follow();
  await deferCommit(inThisThread(cluster));
  await follower.pass();
  t.true(await follower.saveSnapshot(inParent('point'), new AbortController().signal));
  t.not(held.count, 0);
  await cluster.backup(inParent('backup'));
  for (const source of ['copy', 'point', 'backup']) {
    await Cluster.restore(inParent(source), inParent(`restored-${source}`));
    await checkDirectory(t, inParent(`restored-${source}`));
  }
});

test('verify(), repair() and stats() first send the deferred writes', async (t) => {
  using held = holdDeferredWrites();
  await using cluster = await Cluster.open({ ...options, threads: 0 });
  for (const call of ['verify', 'repair', 'stats'] as const) {
    await deferCommit(inThisThread(cluster));
    t.not(held.count, 0);
    await cluster[call]();
    t.is(held.count, 0, call);
  }
});

test('a trace and an explanation show the writes of a commit', async (t) => {
  using _held = holdDeferredWrites();
  await using cluster = await Cluster.open({ ...options, threads: 0 });
  await prepare(cluster);
  t.regex(String(await cluster.trace(() => commit(cluster))), /put .*added/);
  await recordRequests(cluster);
  await cluster.map('m', { indexes: { n: 'n' } }).set('added', { n: 4711 });
  const { requests } = await explainKey(cluster, { kind: 'map', name: 'm', key: 'added' });
  t.true(requests.some(({ result }) => result.includes('4711')));
});

test('close() sends the deferred writes', async (t) => {
  using held = holdDeferredWrites();
  const cluster = await Cluster.open({ ...options, threads: 0 });
  await deferCommit(inThisThread(cluster));
  await cluster.close();
  t.is(held.count, 0);
});

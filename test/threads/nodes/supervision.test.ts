/**
 * Tests worker threads that die. Their nodes are immediately reported as down and are restarted, and no
 * acknowledged write is lost.
 */
import type { Worker } from 'node:worker_threads';
import type { ExecutionContext } from 'ava';
import type { RequestId } from '../../../lib/core/base/address.ts';
import { pingReply } from '../../../lib/core/protocol/messages.ts';
import { string } from '../../../lib/index.ts';
import { openHost } from '../../../workers/host/open-host.ts';
import type { ThreadHost } from '../../../workers/host/thread-host.ts';
import { runChild } from '../../helpers/cluster/cluster-process.ts';
import {
  addressOf,
  keysOf,
  openThreads,
  outcomeOf,
  type ThreadCluster,
} from '../../helpers/cluster/cluster-threads.ts';
import { faultyThreads, injectFault } from '../../helpers/cluster/thread-faults.ts';
import { WAIT_MS_MAX, within } from '../../helpers/runner/ask-until.ts';
import test from '../../helpers/runner/serial.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

const options = { nodes: 6, threads: 2, requestTimeoutMs: 30_000 };
const MEBIBYTE = 1024 * 1024;

test(
  'a thread that throws under load is restarted without losing acknowledged writes',
  diesUnderLoad,
  (host) => injectFault(host, 1, 'throw'),
  /a fault was injected/,
);

test(
  'a thread that exits under load is restarted without losing acknowledged writes [slow]',
  diesUnderLoad,
  (host) => injectFault(host, 1, 'exit'),
  /exited: the exit code was 7/,
);

test(
  'a thread that runs out of memory is restarted without losing acknowledged writes [slow]',
  diesUnderLoad,
  (host) => injectFault(host, 1, 'out-of-memory'),
  /memory limit/,
);

test(
  'a thread that is terminated under load is restarted without losing acknowledged writes [slow]',
  diesUnderLoad,
  (host) => host.terminateThread(1),
  /terminated/,
);

/**
 * Kills thread 1 while requests wait for its nodes and for others. The thread must start again only
 * after its old worker is gone.
 */
async function diesUnderLoad(
  t: ExecutionContext,
  die: (host: ThreadHost) => unknown,
  reason: RegExp,
): Promise<void> {
  const workers = watchWorkers(t);
  const threads = await openThreads(
    t,
    {
      ...options,
      limits: { threadHeapBytesMax: 96 * MEBIBYTE },
    },
    faultyThreads,
  );
  const { cluster, host, events, nodesOf } = threads;
  const bucket = cluster.bucket('b', { codec: string });
  const stored = keysOf('stored', 60);
  await Promise.all(stored.map((key) => bucket.put(key, key)));
  // From now on requests between nodes do not arrive.
  await cluster.network.rule('stall', { kinds: ['ReplicaPut', 'ReplicaGet'] }, { type: 'hold' });
  const written = keysOf('written', 40);
  // The test gives up long before this timeout, so no request may wait for its deadline.
  const timeoutMs = 10 * WAIT_MS_MAX;
  // The other writes can fail over if the thread is slow to die, but the first has a fixed coordinator.
  const optionsOf = (index: number) =>
    index === 0 ? { timeoutMs, coordinator: nodesOf(1)[0] } : { timeoutMs };
  const puts = Promise.all(
    written.map((key, index) => outcomeOf(bucket.put(key, key, optionsOf(index)))),
  );
  const gets = Promise.all(stored.map((key) => outcomeOf(bucket.get(key, { timeoutMs }))));
  die(host);
  for (const text of await events.members('down', nodesOf(1))) t.regex(text, reason);
  t.deepEqual(
    cluster.nodeIds.filter((id) => !cluster.node(id).isUp),
    nodesOf(1),
  );

  await cluster.network.heal();
  const served = keyWithout(threads, nodesOf(1));
  await bucket.put(served, 'served');
  t.is((await bucket.get(served)).value, 'served');

  const [putOutcomes, getOutcomes] = await within(Promise.all([puts, gets]), () => events.all);
  t.true(putOutcomes.includes('RINGLET_NODE_STOPPED indefinite'));
  t.deepEqual([...new Set(getOutcomes)], ['ok']);
  for (const outcome of putOutcomes) {
    t.regex(
      outcome,
      /^(ok|RINGLET_(NODE_STOPPED|QUORUM_UNMET) indefinite|RINGLET_UNAVAILABLE definite)$/,
    );
  }

  await events.members('up', nodesOf(1));
  t.deepEqual(workers, ['created', 'created', 'gone', 'created']);
  const acknowledged = written.filter((_, index) => putOutcomes[index] === 'ok');
  for (const key of [...stored, ...acknowledged]) t.is((await bucket.get(key)).value, key);
  await writeEverywhere(t, threads);
}

test('requests wait and then succeed while the only worker thread restarts [slow]', async (t) => {
  const threads = await openThreads(t, { ...options, threads: 1 });
  const { cluster, host, events, nodesOf } = threads;
  const bucket = cluster.bucket('b', { codec: string });
  const map = cluster.map('m', { codec: string });
  const stored = keysOf('stored', 60);
  await Promise.all(stored.map((key) => bucket.put(key, key)));
  await map.set('one', 'stored');
  for (let death = 0; death < 3; death++) {
    host.terminateThread(0);
    await events.members('down', nodesOf(0));
    const values = await Promise.all(stored.map(async (key) => (await bucket.get(key)).value));
    t.deepEqual(values, stored);
    await Promise.all([...stored.map((key) => bucket.set(key, key)), map.set('two', 'written')]);
    t.deepEqual([await map.get('one'), await map.get('two')], ['stored', 'written']);
  }
});

test('threads that crash simultaneously or during startup reconnect to all other threads [slow]', async (t) => {
  const threads = await openThreads(t, { ...options, threads: 3 });
  const { host, events, nodesOf } = threads;
  const nodes = [...nodesOf(1), ...nodesOf(2)];
  host.terminateThread(1);
  host.terminateThread(2);
  await events.members('down', nodes);
  host.terminateThread(1);
  await events.members('down', nodesOf(1));
  await events.members('up', nodes);
  await writeEverywhere(t, threads);
});

test('a thread in a crash loop stays down until one of its nodes is restarted manually [slow]', async (t) => {
  const threads = await openThreads(t, { ...options, nodes: 4, threads: 2 });
  const { cluster, host, events, nodesOf } = threads;
  const [first, second] = nodesOf(1);
  for (let death = 1; death <= 5; death++) {
    host.terminateThread(1);
    for (const reason of await events.members('down', nodesOf(1)))
      t.notRegex(reason, /will not be restarted automatically/);
    if (death === 5) await events.members('up', nodesOf(1));
  }
  host.terminateThread(1);
  for (const reason of await events.members('down', nodesOf(1)))
    t.regex(reason, /will not be restarted automatically/);
  t.is((await cluster.stats()).length, 1);
  t.is(await cluster.node(first!).stats(), null);
  t.is(await outcomeOf(cluster.node(first!).pause()), 'RINGLET_NODE_STOPPED definite');

  await cluster.node(first!).restart();
  t.deepEqual([cluster.node(first!).isUp, cluster.node(second!).isUp], [true, false]);
  await cluster.node(second!).restart();
  await writeEverywhere(t, threads);
});

test('with restartNodes: false a thread that died stays down [slow]', async (t) => {
  const threads = await openThreads(t, { ...options, restartNodes: false });
  const { cluster, host, events, nodesOf } = threads;
  const bucket = cluster.bucket('b', { codec: string });
  host.terminateThread(1);
  for (const reason of await events.members('down', nodesOf(1)))
    t.regex(reason, /will not be restarted automatically/);
  const served = keyWithout(threads, nodesOf(1));
  await bucket.put(served, 'v', { r: 2, w: 2 });
  t.is(
    await outcomeOf(bucket.put(keyWith(threads, nodesOf(1)), 'v', { strict: true })),
    'RINGLET_UNAVAILABLE definite',
  );
  t.false(cluster.node(nodesOf(1)[0]!).isUp);
  for (const id of nodesOf(1)) await cluster.node(id).restart();
  await writeEverywhere(t, threads);
});

test('a node that is killed before or during the restart of its thread stays down [slow]', async (t) => {
  const threads = await openThreads(t, options);
  const { cluster, host, events, nodesOf } = threads;
  const [first, second] = nodesOf(1);
  await cluster.node(first!).kill();
  host.terminateThread(1);
  await events.members('down', [second!]);
  await cluster.node(second!).kill();
  t.deepEqual([cluster.node(first!).isUp, cluster.node(second!).isUp], [false, false]);
  await Promise.all([cluster.node(first!).restart(), cluster.node(second!).restart()]);
  t.deepEqual([cluster.node(first!).isUp, cluster.node(second!).isUp], [true, true]);
  await writeEverywhere(t, threads);
});

test('the last of several concurrent restart() and kill() calls determines the state of a node', async (t) => {
  const threads = await openThreads(t, { ...options, nodes: 3 });
  const { cluster } = threads;
  const node = cluster.node('b');
  const killedLast = [node.restart(), node.restart(), node.kill()].map(outcomeOf);
  t.deepEqual(await Promise.all(killedLast), [
    'RINGLET_NODE_STOPPED indefinite',
    'RINGLET_NODE_STOPPED indefinite',
    'ok',
  ]);
  t.false(node.isUp);
  const startedLast = [node.restart(), node.kill(), node.restart()].map(outcomeOf);
  t.deepEqual(await Promise.all(startedLast), ['RINGLET_NODE_STOPPED indefinite', 'ok', 'ok']);
  t.true(node.isUp);
  await writeEverywhere(t, threads);
});

test('a crashed node is restarted without affecting the other nodes on its thread', async (t) => {
  const threads = await openThreads(t, options);
  const { cluster, host, events, nodesOf } = threads;
  const [failing, neighbour] = nodesOf(1);
  const bucket = cluster.bucket('b', { codec: string });
  await Promise.all(keysOf('key', 30).map((key) => bucket.put(key, key)));
  const before = (await cluster.node(neighbour!).stats())!.store.putCount;
  const endpoint = await host.openClient();
  // A node crashes if it receives a message that is meant for clients.
  const message = pingReply({
    requestId: 1 as RequestId,
    load: 0,
    progress: { incarnation: 1, commitNumber: 2 },
    heard: null,
  });
  endpoint.send(endpoint.client.address, addressOf(cluster, failing!), message);
  const [reason] = await events.members('down', [failing!]);
  t.regex(reason!, /the address of a node/);
  await events.members('up', [failing!]);
  const after = (await cluster.node(neighbour!).stats())!.store.putCount;
  t.true(
    before > 0 && after >= before,
    'the other store was not reopened, which would reset its counter',
  );
  await writeEverywhere(t, threads);
});

test("the last restart() or kill() call wins while the node's previous thread is still exiting", async (t) => {
  const threads = await openThreads(t, options);
  const { cluster, host, events, nodesOf } = threads;
  const [first, second, third] = nodesOf(1).map((id) => cluster.node(id));
  host.terminateThread(1);
  await events.members('down', nodesOf(1));
  const calls = [
    first!.restart(),
    second!.restart(),
    second!.kill(),
    third!.kill(),
    third!.restart(),
  ];
  t.deepEqual(await Promise.all(calls.map(outcomeOf)), [
    'ok',
    'RINGLET_NODE_STOPPED indefinite',
    'ok',
    'ok',
    'ok',
  ]);
  t.deepEqual(
    [first, second, third].map((node) => node!.isUp),
    [true, false, true],
  );
  await second!.restart();
  await writeEverywhere(t, threads);
});

test('if one store fails to close, close() still closes the others and then rejects [slow]', async (t) => {
  const failing = { ...options, threads: 1, dataDir: temporaryFolder(t) };
  const { host } = await openHost(failing, faultyThreads);
  await injectFault(host, 0, 'close-error');
  await t.throwsAsync(host.close(), { code: 'RINGLET_STORE_FAILED', message: /injected/ });

  const { cluster } = await openThreads(t, failing);
  const recovered = cluster.events.recent.filter(({ type }) => type === 'store');
  t.like(recovered, [{ node: 'a', status: 'recovered' }]);
  t.is(recovered.length, 1);
});

test('a network observer that throws keeps receiving events, and causes one warning [slow]', async (t) => {
  const { code, stdout, stderr } = await runChild('throwing-observer');
  t.is(stdout, 'calls 40\n');
  t.is(stderr.match(/\[RINGLET_LISTENER_FAILED\].*: mine\nError: mine\n +at /g)?.length, 1);
  t.is(code, 0);
});

/** Records which workers of this process are created and exit from now on. */
function watchWorkers(t: ExecutionContext): readonly string[] {
  const log: string[] = [];
  const onWorker = (worker: Worker) => {
    log.push('created');
    worker.once('exit', () => log.push('gone'));
  };
  process.on('worker', onWorker);
  t.teardown(() => process.off('worker', onWorker));
  return log;
}

/** Fails unless the client reaches every thread, and the threads reach each other. */
async function writeEverywhere(t: ExecutionContext, { cluster }: ThreadCluster): Promise<void> {
  const bucket = cluster.bucket('everywhere', { codec: string, replication: { n: 3, r: 3, w: 3 } });
  const keys = keysOf('key', 60);
  const puts = await Promise.all(keys.map((key) => outcomeOf(bucket.put(key, key))));
  t.deepEqual([...new Set(puts)], ['ok']);
  const entries = await Promise.all(keys.map((key) => bucket.get(key)));
  t.deepEqual(
    entries.map(({ value }) => value),
    keys,
  );
}

/** A key of bucket `b` whose quorum does not need these nodes. */
function keyWithout({ replicasOf }: ThreadCluster, nodes: readonly string[]): string {
  return keysOf('served', 1000).find(
    (key) => replicasOf('b', key).filter((id) => nodes.includes(id)).length <= 1,
  )!;
}

/** A key of bucket `b` whose quorum needs one of these nodes. */
function keyWith({ replicasOf }: ThreadCluster, nodes: readonly string[]): string {
  return keysOf('lost', 1000).find(
    (key) => replicasOf('b', key).filter((id) => nodes.includes(id)).length >= 2,
  )!;
}

/**
 * Tests clients in other threads, which connect through a transferred port and have the same API as the
 * cluster.
 */
import { once } from 'node:events';
import { MessageChannel, type MessagePort } from 'node:worker_threads';
import { connect, isRingletError, json, string } from '../../../lib/index.ts';
import type { ThreadHost } from '../../../workers/host/thread-host.ts';
import { ClientWorker } from '../../helpers/cluster/client-worker.ts';
import { keysOf, openThreads, outcomeOf, Verdicts } from '../../helpers/cluster/cluster-threads.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import test from '../../helpers/runner/serial.ts';

const options = { nodes: 4, threads: 2, requestTimeoutMs: 30_000 };

/** The number of reads that nodes have received as messages. */
async function countReads(host: ThreadHost): Promise<number> {
  const nodes = (await host.stats()).flatMap((thread) => thread.nodes);
  return nodes.reduce((count, { counters }) => count + counters.getCount, 0);
}

test('a client in a worker thread shares data with the main thread, and serves repeated reads from shared memory', async (t) => {
  const { cluster, host } = await openThreads(t, options);
  const bucket = cluster.bucket('b', { codec: string });
  const worker = new ClientWorker(t);
  t.is(await worker.connect(await host.openClientPort()), 'ok');
  const keys = keysOf('key', 40);
  await Promise.all(keys.map((key) => worker.put(key, `worker ${key}`)));
  for (const key of keys) t.is((await bucket.get(key)).value, `worker ${key}`);
  await bucket.put('key0', 'main');
  t.deepEqual([...(await worker.get('key0'))].sort(), ['main', 'worker key0']);
  await bucket.put('once', 'v');
  for (const read of [(key: string) => bucket.get(key), (key: string) => worker.get(key)]) {
    // Nodes publish records that were read once they know each other. From then on reads send no
    // messages.
    for (let before = -1; before !== (await countReads(host)); ) {
      before = await countReads(host);
      await read('once');
    }
  }
  await worker.put('once', 'w');
  t.deepEqual((await bucket.get('once')).siblings.toSorted(), ['v', 'w']);
  t.is(await worker.put('', 'v'), 'RINGLET_KEY_EMPTY definite');
  t.is(await worker.put('k', 'v', 4), 'RINGLET_QUORUM_IMPOSSIBLE definite');
});

test('a client in a worker thread detects killed nodes, and reconnects after their threads restart [slow]', async (t) => {
  const { cluster, host, events, nodesOf } = await openThreads(t, options);
  const worker = new ClientWorker(t);
  await worker.connect(await host.openClientPort());
  const verdicts = new Verdicts();
  await cluster.network.observe({}, verdicts.add);
  await cluster.network.rule('stall', { kinds: ['ReplicaPut'] }, { type: 'hold' });
  const startedMs = performance.now();
  const put = worker.put('k', 'v');
  await verdicts.nextOf('hold');
  for (const id of cluster.nodeIds) await cluster.node(id).kill();
  t.regex(await put, /^RINGLET_(NODE_STOPPED|QUORUM_UNMET) indefinite$/);
  t.true(performance.now() - startedMs < options.requestTimeoutMs / 2);
  // The notification about each node may still be in flight.
  let outcome = '';
  for (const _ of ['first', ...cluster.nodeIds]) outcome = await worker.put('k', 'v');
  t.is(outcome, 'RINGLET_UNAVAILABLE definite');

  await cluster.network.heal();
  for (const id of cluster.nodeIds) await cluster.node(id).restart();
  await events.members('up', cluster.nodeIds);
  host.terminateThread(0);
  host.terminateThread(1);
  await events.members('down', cluster.nodeIds);
  await events.members('up', [...nodesOf(0), ...nodesOf(1)]);
  // Notices about nodes and the test's commands reach the worker through different ports, in any
  // order.
  await askUntil(
    () => worker.put('k', 'v', 3),
    (outcome) => outcome !== 'RINGLET_UNAVAILABLE definite',
  );
  const puts = await Promise.all(keysOf('key', 30).map((key) => worker.put(key, key, 3)));
  t.deepEqual([...new Set(puts)], ['ok']);
});

test('a client that connects during a thread crash is connected to the restarted threads [slow]', async (t) => {
  const { host, events, cluster } = await openThreads(t, options);
  const early = await host.openClientPort();
  host.terminateThread(0);
  host.terminateThread(1);
  const meanwhile = await host.openClientPort();
  await events.members('down', cluster.nodeIds);
  const late = await host.openClientPort();
  await events.members('up', cluster.nodeIds);
  for (const port of [early, meanwhile, late]) {
    const client = await connect(port);
    const bucket = client.bucket('b', { codec: string });
    const puts = keysOf('key', 30).map((key) => outcomeOf(bucket.put(key, key, { w: 3 })));
    t.deepEqual([...new Set(await Promise.all(puts))], ['ok']);
    client.close();
  }
});

test("closing the cluster interrupts its clients' requests in flight and rejects new ones", async (t) => {
  const { cluster, host } = await openThreads(t, options);
  const worker = new ClientWorker(t);
  await worker.connect(await host.openClientPort());
  const unused = await host.openClientPort();
  const verdicts = new Verdicts();
  await cluster.network.observe({}, verdicts.add);
  await cluster.network.rule('stall', { kinds: ['ReplicaPut'] }, { type: 'hold' });
  const put = worker.put('k', 'v');
  await verdicts.nextOf('hold');
  await cluster.close();
  t.is(await put, 'RINGLET_INTERRUPTED indefinite');
  t.is(await worker.put('k', 'v'), 'RINGLET_CLOSED definite');
  const error = await t.throwsAsync(connect(unused));
  t.true(isRingletError(error, 'RINGLET_CLOSED'));
});

test('closing a client interrupts only its own requests, and lets its thread exit', async (t) => {
  const { cluster, host } = await openThreads(t, options);
  const worker = new ClientWorker(t);
  await worker.connect(await host.openClientPort());
  const verdicts = new Verdicts();
  await cluster.network.observe({}, verdicts.add);
  await cluster.network.rule('stall', { kinds: ['ReplicaPut'] }, { type: 'hold' });
  const put = worker.put('k', 'v');
  await verdicts.nextOf('hold');
  await worker.send({ do: 'close' });
  t.is(await put, 'RINGLET_INTERRUPTED indefinite');
  t.is(await worker.put('k', 'v'), 'RINGLET_CLOSED definite');
  await cluster.network.heal();
  t.is(await outcomeOf(cluster.bucket('b', { codec: string }).put('k', 'v')), 'ok');
  await worker.leave();
});

test('a client that is idle does not keep its thread running', async (t) => {
  const { host } = await openThreads(t, options);
  const worker = new ClientWorker(t);
  await worker.connect(await host.openClientPort());
  t.is(await worker.put('k', 'v'), 'ok');
  await worker.leave();
});

test("a client works in the cluster's own thread, and `await using` closes it", async (t) => {
  const { host } = await openThreads(t, options);
  let bucket = null;
  {
    using client = await connect(await host.openClientPort());
    bucket = client.bucket('b', { codec: json<{ n: number }>() });
    await bucket.put('k', { n: 1 });
    t.deepEqual(await bucket.update('k', (value) => ({ n: value!.n + 1 })), { n: 2 });
  }
  t.is(await outcomeOf(bucket.get('k')), 'RINGLET_CLOSED definite');
});

test('connecting twice through one port is rejected, and the first client keeps working', async (t) => {
  const { host } = await openThreads(t, { nodes: 1, threads: 1 });
  const port = await host.openClientPort();
  using client = await connect(port);
  const code = 'RINGLET_OPTION_INVALID';
  await t.throwsAsync(connect(port), {
    code,
    message: /^Invalid port: got a MessagePort that was already used/,
  });
  t.is(await outcomeOf(client.bucket('b', { codec: string }).put('k', 'v')), 'ok');
});

test('a session token carries read-your-writes consistency to another client', async (t) => {
  const { cluster, host } = await openThreads(t, options);
  const session = cluster.session();
  await cluster.bucket('b', { codec: string }).put('k', 'main', { session, w: 1 });
  using client = await connect(await host.openClientPort());
  const bucket = client.bucket('b', { codec: string });
  const later = client.session(session.token);
  t.is((await bucket.get('k', { session: later, r: 1 })).value, 'main');
  await bucket.put('k', 'replaced', { session: later });
  t.deepEqual((await bucket.get('k', { session: later })).siblings, ['replaced']);
});

test('closed clients free their slots after the client limit has been reached [slow]', async (t) => {
  const { host } = await openThreads(t, { nodes: 1, threads: 1 });
  const ports: MessagePort[] = [];
  while (ports.length < 1023) ports.push(await host.openClientPort());
  t.is(await outcomeOf(host.openClientPort()), 'RINGLET_OVERLOADED definite');
  const closed = ports.map((port) => once(port, 'close'));
  for (const port of ports) port.close();
  await Promise.all(closed);
  // The cluster notices closed ports one by one.
  const port = await askUntil(() =>
    host.openClientPort().catch((error: unknown) => {
      if (!isRingletError(error, 'RINGLET_OVERLOADED')) throw error;
      return null;
    }),
  );
  const client = await connect(port!);
  t.is(await outcomeOf(client.bucket('b', { codec: string }).put('k', 'v')), 'ok');
  client.close();
});

test('connecting through an unresponsive port times out', async (t) => {
  const { RemoteClient } = await import('../../../workers/transport/remote-client.ts');
  const { port1, port2 } = new MessageChannel();
  // Without this the process would end before the port closes.
  port1.ref();
  const startMs = performance.now();
  const error = await t.throwsAsync(RemoteClient.connect(port2, 10));
  t.true(performance.now() - startMs < 10_000, 'the call exceeded its timeout');
  t.true(isRingletError(error, 'RINGLET_TIMEOUT') && error.definite);
  await once(port1, 'close');
});

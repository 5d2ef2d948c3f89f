/** Tests the maps of clients in other threads, whose changes the sequencer serializes. */

import { connect } from '../../../lib/index.ts';
import { ClientWorker } from '../../helpers/cluster/client-worker.ts';
import {
  openThreads,
  outcomeOf,
  type ThreadCluster,
  Verdicts,
} from '../../helpers/cluster/cluster-threads.ts';
import {
  changeItems,
  createGate,
  openGate,
  readItems,
} from '../../helpers/cluster/shared-items.ts';
import { STALL_CHANNEL, type Stall } from '../../helpers/cluster/stall.ts';
import { within } from '../../helpers/runner/ask-until.ts';
import test from '../../helpers/runner/serial.ts';

const options = { nodes: 4, threads: 2, requestTimeoutMs: 30_000 };

type Test = Parameters<typeof openThreads>[0];

async function openWorker(t: Test, { host }: ThreadCluster): Promise<ClientWorker> {
  const worker = new ClientWorker(t);
  await worker.connect(await host.openClientPort());
  return worker;
}

test('threads that update the same items lose no update', async (t) => {
  const opened = await openThreads(t, options);
  const workers = await Promise.all([1, 2, 3].map(() => openWorker(t, opened)));
  const changes = workers.map((worker) => worker.send({ do: 'change', count: 50 }));
  await changeItems(opened.cluster, 50);
  for (const { outcome } of await Promise.all(changes)) t.is(outcome, 'ok');
  t.deepEqual(await readItems(opened.cluster), [200, -200, 200]);
});

test('a thread that dies in its update callback does not block other threads', async (t) => {
  const opened = await openThreads(t, options);
  const [dying, other] = [await openWorker(t, opened), await openWorker(t, opened)];
  const gate = createGate();
  void dying.send({ do: 'stall', gate });
  await Atomics.waitAsync(gate, 0, 0).value;
  const changes = [other.send({ do: 'change', count: 20 }), changeItems(opened.cluster, 20)];
  const startedMs = performance.now();
  await dying.terminate();
  await Promise.all(changes);
  t.true(performance.now() - startedMs < options.requestTimeoutMs / 2);
  t.deepEqual(await readItems(opened.cluster), [40, -40, 40]);
});

test('a thread whose update callback takes too long loses the lock and writes nothing', async (t) => {
  const opened = await openThreads(t, options);
  // Runs the sequencer's recovery first, because it may take longer than the update's timeout.
  await readItems(opened.cluster);
  const slow = await openWorker(t, opened);
  const gate = createGate();
  const stalled = slow.send({ do: 'stall', gate, timeoutMs: 1000 });
  t.not(await Atomics.waitAsync(gate, 0, 0, options.requestTimeoutMs).value, 'timed-out');
  const startedMs = performance.now();
  await changeItems(opened.cluster, 20);
  t.true(performance.now() - startedMs < options.requestTimeoutMs / 2);
  openGate(gate, 1);
  t.is((await stalled).outcome, 'RINGLET_TIMEOUT definite');
  t.deepEqual(await readItems(opened.cluster), [20, -20, 20]);
});

test("an update from a worker thread times out even while the cluster's thread is blocked", async (t) => {
  const opened = await openThreads(t, options);
  await readItems(opened.cluster);
  const worker = await openWorker(t, opened);
  const gate = createGate();
  const tried = worker.send({ do: 'try', gate, timeoutMs: 100 });
  t.not(Atomics.wait(gate, 0, 0, options.requestTimeoutMs), 'timed-out');
  t.is((await tried).outcome, 'RINGLET_TIMEOUT definite');
  t.deepEqual(await readItems(opened.cluster), [undefined, undefined, undefined]);
});

test('a thread that was suspended does not apply old writes over newer ones', async (t) => {
  const threadEntry = new URL('../../helpers/cluster/stalling-thread.ts', import.meta.url).href;
  // The thread has only one of three nodes, so each key keeps a quorum and each delete succeeds.
  const { cluster, bucketAt } = await openThreads(t, { ...options, nodes: 3 }, { threadEntry });
  const map = cluster.map<string>('m');
  const atStalled = await bucketAt('b', 'bucket');
  const keys = Array.from({ length: 100 }, (_, index) => `k${index}`);
  await Promise.all(keys.map((key) => map.set(key, 'first')));
  await atStalled.put('before', '');
  const channel = new BroadcastChannel(STALL_CHANNEL);
  const stall: Stall = { threadIndex: 1, begun: createGate(), end: createGate() };
  t.teardown(() => {
    openGate(stall.end);
    channel.close();
  });
  channel.postMessage(stall);
  await Atomics.waitAsync(stall.begun, 0, 0).value;
  const short = { timeoutMs: 150 };
  t.is(await outcomeOf(atStalled.put('given up', '', short)), 'RINGLET_TIMEOUT indefinite');
  await Promise.allSettled(keys.map((key) => map.set(key, 'late', short)));
  await Promise.all(keys.map((key) => map.delete(key)));
  openGate(stall.end);
  // Requests that are sent after the stall are processed after the queued ones.
  await Promise.all(keys.map((key) => map.set(`after ${key}`, '')));
  t.deepEqual(new Set(await map.getMany(keys)), new Set([undefined]));
  await atStalled.put('after', '');
  t.deepEqual((await atStalled.get('given up', { r: 3 })).siblings, []);
});

test('linearizability: sequential reads from another client never see a partly applied transaction', async (t) => {
  const { cluster, host } = await openThreads(t, options);
  using client = await connect(await host.openClientPort());
  const [map, remote] = [cluster.map<number>('m'), client.map<number>('m')];
  let isDone = false;
  const write = async () => {
    for (let count = 1; count <= 300; count++) {
      await cluster.transaction(
        [
          [map, 'a'],
          [map, 'b'],
        ],
        () => [count, count],
      );
    }
    isDone = true;
  };
  const written = write();
  const keys = ['a', 'b'];
  while (!isDone) {
    const first = (await remote.get(keys[0]!)) ?? 0;
    const second = (await remote.get(keys[1]!)) ?? 0;
    if (second < first) t.fail(`inconsistent snapshot: ${keys} had ${first} and ${second}`);
    keys.reverse();
    // Reads from shared memory would otherwise starve the event loop.
    await new Promise((resolve) => setImmediate(resolve));
  }
  await written;
  t.is(await remote.get('a'), 300);
});

test('a map write fails when its signal is aborted or its client closes', async (t) => {
  const { cluster, host } = await openThreads(t, options);
  const client = await connect(await host.openClientPort());
  const [map, remote] = [cluster.map<number>('m'), client.map<number>('m')];
  const startedMs = performance.now();
  const aborter = new AbortController();
  const { signal } = aborter;
  const abort = () => {
    aborter.abort();
    return 1;
  };
  t.is(await outcomeOf(remote.update('k', abort, { signal })), 'RINGLET_ABORTED definite');
  t.is(await outcomeOf(remote.set('k', 1, { signal })), 'RINGLET_ABORTED definite');
  t.is(await map.get('k'), undefined);

  const verdicts = new Verdicts();
  await cluster.network.observe({}, verdicts.add);
  await cluster.network.rule('stall', { kinds: ['ReplicaPut'] }, { type: 'hold' });
  const held = remote.set('k', 1);
  await verdicts.nextOf('hold');
  const waiting = remote.update('k', () => 2);
  client.close();
  t.is(await outcomeOf(held), 'RINGLET_INTERRUPTED indefinite');
  t.is(await outcomeOf(waiting), 'RINGLET_INTERRUPTED definite');
  t.is(await outcomeOf(remote.get('k')), 'RINGLET_CLOSED definite');
  t.is(await outcomeOf(remote.set('k', 2)), 'RINGLET_CLOSED definite');
  await cluster.network.heal();
  t.not(await map.update('k', (value = 0) => value + 10), 12);
  // No abandoned write kept the item's lock.
  t.true(performance.now() - startedMs < options.requestTimeoutMs / 2);
});

test("setMany() from a thread's client writes thousands of items, and reports the index of an invalid one", async (t) => {
  const { cluster, host } = await openThreads(t, options);
  const client = await connect(await host.openClientPort());
  const map = client.map<string | (() => void)>('m');
  const entries = Array.from({ length: 2500 }, (_, index) => [`k${index}`, `${index}`] as const);
  await map.setMany(entries);
  t.is(await cluster.map('m').count(), 2500);
  t.deepEqual(await map.getMany(['k2499', 'k0', 'none']), ['2499', '0', undefined]);
  const error = await t.throwsAsync(map.setMany([...entries, ['bad', () => {}]]));
  t.regex(error!.message, /^entries\[2500\]: /);
  client.close();
});

test('a client in another thread watches items, and does not slow others down if it stops reading', async (t) => {
  const limits = { watchBytesMax: 100_000 };
  const { cluster, host } = await openThreads(t, { ...options, limits });
  const client = await connect(await host.openClientPort());
  const [own, remote] = [cluster.map<string>('m'), client.map<string>('m')];
  await own.set('a', 'first');
  const changes = remote.watch({ initial: true });
  const idle = remote.watch();
  const next = async () => (await within(changes.next(), () => 'the last change')).value;
  t.like(await next(), { key: 'a', value: 'first', isInitial: true });
  await remote.set('a', 'second');
  await own.delete('a');
  t.like(await next(), { before: 'first', value: 'second', isInitial: false });
  t.like(await next(), { before: 'second', value: undefined });
  const last = changes.next();
  for (let count = 0; count < 4; count++) await own.set('large', 'x'.repeat(40_000));
  t.like((await last).value, { key: 'large' });
  await t.throwsAsync(idle.next(), { code: 'RINGLET_WATCH_BEHIND' });
  const waiting = remote.watch().next();
  client.close();
  t.deepEqual(await waiting, { done: true, value: undefined });
  await t.throwsAsync(remote.watch().next(), { code: 'RINGLET_CLOSED' });
});

/** Tests the start of a watch in a worker thread or in a client process. */
import path from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { Cluster, type ClusterMap, connect, type ItemChanges } from '../../../lib/index.ts';
import { startThread } from '../../helpers/isolation/callers.ts';
import { askUntil, within } from '../../helpers/runner/ask-until.ts';
import test from '../../helpers/runner/serial.ts';
import { SharedProcess, sharedOptions } from '../../helpers/shared/shared-process.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

const inMemory = { nodes: 3, threads: 1, requestTimeoutMs: 30_000 };

/** Returns the keys that a watch reports before the key `end`. */
async function keysUntilEnd(changes: ItemChanges<unknown>): Promise<unknown[]> {
  const keys = [];
  for await (const { key } of changes) {
    if (key === 'end') break;
    keys.push(key);
  }
  return keys;
}

/** Connects a client whose messages to the cluster's thread can be delayed. */
async function connectWithDelay(cluster: Cluster) {
  const port = await cluster.client();
  const send = port.postMessage.bind(port);
  const hold = () => {
    const held: unknown[] = [];
    port.postMessage = (message) => void held.push(message);
    return () => {
      port.postMessage = send;
      for (const message of held) send(message);
    };
  };
  return { client: await connect(port), hold };
}

test('each change is visible either to a watch or to a later read of its client', async (t) => {
  await using cluster = await Cluster.open(inMemory);
  const { client, hold } = await connectWithDelay(cluster);
  t.teardown(() => client.close());
  type Items = ClusterMap<{ v: number }>;
  const query = { index: 'v', equals: 1 } as never;
  const countOf = async (all: AsyncIterable<unknown>) => (await Array.fromAsync(all)).length;
  const reads: Record<string, (map: Items) => Promise<unknown>> = {
    get: (map) => map.get('a'),
    has: (map) => map.has('a'),
    getMany: async (map) => (await map.getMany(['a', 'b']))[0],
    entries: (map) => countOf(map.entries()),
    keys: (map) => countOf(map.keys()),
    first: (map) => map.first(),
    page: async (map) => (await map.page({ limit: 5 })).items.length,
    count: (map) => map.count(),
    query: (map) => countOf(map.entries(query)),
    queryKeys: (map) => countOf(map.keys(query)),
    queryFirst: (map) => map.first(query),
    queryCount: (map) => map.count(query),
    snapshot: (map) => client.snapshot((view) => view.map(map).get('a')),
  };
  const options = { indexes: { v: 'v' } } as const;
  const own = cluster.map<{ v: number }>('m', options);
  const remote = client.map<{ v: number }>('m', options) as Items;
  const missed = [];
  for (const [name, read] of Object.entries(reads)) {
    await own.delete('end');
    await own.set('a', { v: 1 });
    t.truthy(await read(remote), name);
    const release = hold();
    const changes = remote.watch();
    const reading = read(remote);
    // Bucket requests go directly to the nodes. A map read that does the same finishes meanwhile.
    for (let round = 0; round < 10; round++)
      await client.bucket('b').put(`${name}${round}`, Uint8Array.of(1));
    await own.delete('a');
    release();
    const wasFound = Boolean(await reading);
    await remote.set('end', { v: 2 });
    if (wasFound !== (await keysUntilEnd(changes)).includes('a')) missed.push(name);
  }
  t.deepEqual(missed, []);
});

test('`ready` resolves only when the cluster has received the watch, or the watch has ended', async (t) => {
  await using cluster = await Cluster.open(inMemory);
  const { client, hold } = await connectWithDelay(cluster);
  const own = cluster.map('m');
  await own.set('a', 1);
  const release = hold();
  const changes = client.map('m').watch();
  const deleted = changes.ready!.then(() => own.delete('a'));
  for (let round = 0; round < 5; round++) await own.set('end', round);
  t.true(await own.has('a'));
  release();
  await deleted;
  t.like((await changes.next()).value, { key: 'a', before: 1, value: undefined });
  hold();
  const abandoned = client.map('m').watch();
  await abandoned.return();
  await within(abandoned.ready!, () => 'the end of the abandoned watch');
  const { ready } = client.map('m').watch();
  client.close();
  await within(ready!, () => 'the end of the watch');
});

test('a watch in a worker thread reports the deletes that follow `ready`', async (t) => {
  await using cluster = await Cluster.open(inMemory);
  const thread = await startThread(t, cluster);
  const own = cluster.map('m');
  await own.set('a', 1);
  const signal = new Int32Array(new SharedArrayBuffer(4));
  const first = thread.call(async (client, signal) => {
    const changes = client.map('m').watch();
    await changes.ready;
    Atomics.store(signal, 0, 1);
    const { value } = await changes.next();
    await changes.return();
    return value;
  }, signal);
  // The delete starts as soon as the signal is set, before this thread reads any more messages.
  while (Atomics.wait(signal, 0, 0, 20) === 'timed-out') await setImmediate();
  await own.delete('a');
  await own.set('end', 1);
  t.like(await first, { key: 'a', before: 1, value: undefined });
});

test('a cached read in a client process waits for the start of a watch', async (t) => {
  const dataDir = path.join(temporaryFolder(t), 'data');
  const host = await SharedProcess.start(t, { dataDir });
  await using cluster = await Cluster.open({ ...sharedOptions, dataDir });
  const map = cluster.map('m');
  await map.set('a', 1);
  // A request is sent at the end of the event loop iteration, so only a cached read wins this race.
  const isCached = async () => {
    const reading = map.get('a');
    const wasCached = await Promise.race([reading.then(() => true), setImmediate(false)]);
    t.is(await reading, 1);
    return wasCached;
  };
  await askUntil(isCached);
  const changes = map.watch();
  t.false(await isCached());
  // The cache is used again once the watch has started.
  await askUntil(isCached);
  await host.call((own) => own.map('m').delete('a'));
  t.like((await changes.next()).value, { key: 'a', before: 1, value: undefined });
});

test('a watch that is opened during a failover is ready once the next host has it', async (t) => {
  const dataDir = path.join(temporaryFolder(t), 'data');
  const first = await SharedProcess.start(t, { dataDir });
  await using cluster = await Cluster.open({ ...sharedOptions, dataDir, host: false });
  const map = cluster.map('m');
  await map.set('a', 1);
  await first.suspend();
  const lost = map.watch();
  await first.kill();
  await lost.ready;
  await t.throwsAsync(lost.next(), { code: 'RINGLET_WATCH_BEHIND' });
  const [changes, abandoned] = [map.watch(), map.watch()];
  let isReady = false;
  void changes.ready!.then(() => {
    isReady = true;
  });
  await abandoned.return();
  await within(abandoned.ready!, () => 'the end of the watch');
  t.false(isReady);
  const second = await SharedProcess.start(t, { dataDir });
  await askUntil(() => isReady);
  await second.call((own) => own.map('m').delete('a'));
  t.like((await changes.next()).value, { key: 'a', before: 1, value: undefined });
});

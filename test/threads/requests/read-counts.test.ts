/** Compares the counts of cache hits and the option `readCache` with the messages that nodes receive. */
import type { ExecutionContext } from 'ava';
import { Node } from '../../../actors/node.ts';
import { readCountsOf } from '../../../lib/benchmarking/workloads/probes/read-cache.ts';
import { MessageKind } from '../../../lib/core/protocol/messages.ts';
import { Cluster, type ClusterOptions, json } from '../../../lib/index.ts';
import { requestedKeys } from '../../helpers/cluster/read-traffic.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import test from '../../helpers/runner/serial.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

const KEY = 'counted-key';

async function open(t: ExecutionContext, options: ClusterOptions = {}) {
  // A hedged request arrives twice with the same ID. Different kinds of requests may share an ID.
  const received = { gets: new Set<string>(), directPuts: 0 };
  const { receive } = Node.prototype;
  Node.prototype.receive = function (context, source, message) {
    if ('requestId' in message && requestedKeys(message).some((key) => key.includes(KEY))) {
      received.gets.add(`${message.kind} ${message.requestId}`);
    }
    if (message.kind === MessageKind.DirectPut) received.directPuts++;
    receive.call(this, context, source, message);
  };
  t.teardown(() => {
    Node.prototype.receive = receive;
  });
  const cluster = await Cluster.open({ nodes: 3, threads: 0, durability: 'normal', ...options });
  t.teardown(() => cluster.close());
  const map = cluster.map<number>('m');
  const bucket = cluster.bucket('b', { codec: json<number>() });
  await bucket.set(KEY, 1);
  await map.set(KEY, 1);
  // The sequencer does not cache these writes, so only the shared-memory cache can serve them.
  await map.setMany([[`${KEY}-2`, 1]]);
  const reads = [
    () => bucket.get(KEY),
    () => bucket.getMany([KEY]),
    () => map.get(KEY),
    () => map.get(`${KEY}-2`),
    () => map.get(KEY, { copy: 'any' }),
  ];
  const reachesNode = async (operation: () => Promise<unknown>) => {
    const { size } = received.gets;
    await operation();
    return received.gets.size > size;
  };
  return { cluster, map, bucket, reads, received, reachesNode };
}

test('read cache statistics count each read once, and as a hit only if no node receives it', async (t) => {
  const { cluster, reads, reachesNode } = await open(t);
  const expected = { reads: 0, hits: 0, absent: 0 };
  for (const read of reads) {
    const isHit = async () => {
      const isMiss = await reachesNode(read);
      expected.reads++;
      if (!isMiss) expected.hits++;
      return !isMiss;
    };
    await askUntil(isHit, Boolean);
    t.like(readCountsOf(cluster), expected, String(read));
  }
  t.true(expected.hits < expected.reads);
});

test('read cache statistics exclude the reads within updates and transactions', async (t) => {
  const { cluster, map, bucket } = await open(t);
  await bucket.update(KEY, () => 2);
  await map.update(KEY, () => 2);
  await cluster.transaction(
    [
      [map, KEY],
      [map, 'other'],
    ],
    () => [3, 3],
  );
  t.like(readCountsOf(cluster), { reads: 0, hits: 0 });
});

for (const shared of [false, true]) {
  test(`with the read cache off, all reads reach a node and map writes still bypass the coordinator (shared: ${shared})`, async (t) => {
    const options = { readCache: false, shared, dataDir: temporaryFolder(t) };
    const { cluster, map, reads, received, reachesNode } = await open(t, options);
    received.directPuts = 0;
    await askUntil(
      () => map.set(KEY, 1),
      () => received.directPuts > 0,
    );
    for (const read of [...reads, () => map.update(KEY, () => 2)]) {
      for (let round = 0; round < 10; round++) t.true(await reachesNode(read), String(read));
    }
    if (!shared) t.like(readCountsOf(cluster), { reads: 10 * reads.length, hits: 0 });
  });
}

test('without the cache, concurrent updates are atomic and each read counts once', async (t) => {
  const { cluster, map } = await open(t, { readCache: false, threads: 2 });
  const work = async () => {
    for (let round = 0; round < 20; round++) {
      const written = await map.update('total', (total = 0) => total + 1);
      t.true((await map.get('total'))! >= written!);
    }
  };
  await Promise.all(Array.from({ length: 5 }, work));
  await cluster.node('a').kill();
  await Promise.all(Array.from({ length: 5 }, work));
  t.like(readCountsOf(cluster), { reads: 200, hits: 0 });
  t.is(await map.get('total'), 200);
});

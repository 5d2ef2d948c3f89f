/** Reads from shared memory: when they succeed, and when the client must send a message. */
import test from 'ava';
import { HostReadCaches, memoryOf } from '../../../lib/client/host-read-caches.ts';
import { SharedCacheReads } from '../../../lib/client/shared-cache-reads.ts';
import {
  type ActorAddress,
  nodeAddress,
  type PartitionId,
  type RecordKey,
} from '../../../lib/core/base/address.ts';
import { MessageKind } from '../../../lib/core/protocol/messages.ts';
import { createReadCache, hashCacheKey, ReadCache } from '../../../lib/core/runtime/read-cache.ts';
import { ReadGate } from '../../../lib/core/runtime/read-gate.ts';
import { DigestedRecord } from '../../../lib/core/store/digested-record.ts';
import { VirtualFixture } from '../../helpers/cluster/virtual-fixture.ts';

const owners = [0, 1, 2].map(nodeAddress);
const partition = 3 as PartitionId;
const key = 'key' as RecordKey;
/** A store whose only commit is durable. */
const synced = { commitNumber: 1, durableNumber: 1 };

/** Three nodes that share memory with a reader. */
function share() {
  const memory = new HostReadCaches({ bytesMax: 0, nodeCount: 3, threadCount: 2 });
  for (const owner of owners) memory.addNode(owner, owner % 2);
  const shared = memory.shared;
  const nodes = owners.map((owner) => memoryOf(shared, owner)!.copies!);
  const direct = new SharedCacheReads(shared);
  const read = (needed: number) => {
    const found = direct.read(partition, key, owners, needed);
    return found === null ? null : [...found.record, `at ${found.owner}`];
  };
  const offer = (node: number, ...record: number[]) =>
    nodes[node]!.offer(partition, key, new DigestedRecord(key, new Uint8Array(record)), synced);
  const confirm = (node: number, ...record: number[]) => {
    const { digest } = new DigestedRecord(key, new Uint8Array(record));
    nodes[node]!.offer(partition, key, { record: null, digest }, synced);
  };
  return { memory, nodes, read, offer, confirm };
}

test('a shared-memory read requires R replica nodes to have cached the same record', (t) => {
  const { nodes, read, offer } = share();
  t.is(read(1), null);
  offer(1, 1, 2, 3, 4, 5);
  t.deepEqual(read(1), [1, 2, 3, 4, 5, 'at 1']);
  t.is(read(2), null);
  offer(2, 1, 2, 3, 4, 5);
  t.deepEqual(read(2), [1, 2, 3, 4, 5, 'at 1']);
  t.is(read(3), null);
  for (const other of [
    [1, 2, 3, 4],
    [1, 2, 3, 4, 6],
    [0, 2, 3, 4, 5],
  ]) {
    nodes[0]!.invalidate(partition, key, 0);
    offer(0, ...other);
    t.is(read(2), null);
  }
});

test('a cached digest counts toward R, but one node must have cached the record', (t) => {
  for (const holder of owners) {
    const { nodes, read, offer, confirm } = share();
    for (const node of owners) confirm(node, 7);
    t.is(read(1), null);
    offer(holder, 7);
    confirm(holder, 7);
    for (const needed of [1, 2, 3]) t.deepEqual(read(needed), [7, `at ${holder}`]);
    const other = (holder + 1) % owners.length;
    nodes[other]!.invalidate(partition, key, 0);
    t.is(read(3), null);
    confirm(other, 8);
    t.is(read(3), null);
  }
});

test('the read gate tracks the hints of each node until it is removed', (t) => {
  const { memory } = share();
  const gate = new ReadGate(memory.shared.gate);
  const holders = [2, 31, 32, 1023].map(nodeAddress);
  for (const node of holders) gate.setHints(node, partition, true);
  t.false(gate.hasHints((partition + 1) as PartitionId, null));
  for (const node of holders) {
    t.true(gate.hasHints(partition, null) && gate.hasHints(partition, [node]));
    memory.forgetNode(node);
    t.false(gate.hasHints(partition, [node]));
    t.is(memoryOf(memory.shared, node)!.copies, null);
  }
  t.false(gate.hasHints(partition, null));
});

test('the read cache misses on evicted and oversized records', (t) => {
  const { nodes } = share();
  const [node] = nodes as [ReadCache];
  const hash = hashCacheKey(partition, key);
  node.offer(partition, key, new DigestedRecord(key, new Uint8Array(100)), synced);
  const position = node.find(hash, partition, key);
  t.not(position, 0);
  for (let index = 0; node.isIntact(position); index++) {
    t.true(index < 1000);
    node.offer(
      partition,
      `other ${index}` as RecordKey,
      new DigestedRecord(key, new Uint8Array(1000)),
      synced,
    );
  }
  t.is(node.find(hash, partition, key), 0);
  node.offer(partition, key, new DigestedRecord(key, new Uint8Array(1_000_000)), synced);
  t.is(node.find(hash, partition, key), 0, 'an oversized record is not cached');
});

test('a read cache of any size uses over 70% of its memory, even when its offsets wrap around', (t) => {
  for (const bytesMax of [73_856, 75_000, 100_000, 147_000]) {
    for (const firstPosition of [0, 2 ** 31 - 2 ** 16, -(2 ** 16)]) {
      const buffer = createReadCache(bytesMax);
      t.true(buffer.byteLength <= bytesMax);
      new Int32Array(buffer)[0] = firstPosition;
      const cache = new ReadCache(buffer, owners[0]!);
      const names = Array.from({ length: 1000 }, (_, index) => `k${index}` as RecordKey);
      const isCached = (name: RecordKey, index: number) => {
        if (cache.find(hashCacheKey(partition, name), partition, name) === 0) return false;
        if (!cache.read().every((byte) => byte === index % 256)) t.fail(`${name} is overwritten`);
        return true;
      };
      for (const [index, name] of names.entries()) {
        const record = new Uint8Array(1000).fill(index);
        cache.offer(partition, name, new DigestedRecord(name, record), synced);
        if (index % 50 === 0) t.is(names.filter(isCached).at(-1), name);
      }
      t.true(names.filter(isCached).length * 1000 > 0.7 * bytesMax);
    }
  }
});

test('a pending fsync keeps only the records that it covers out of the cache', (t) => {
  // The second case crosses the point at which the cache's 32-bit commit numbers wrap.
  for (const first of [1, 2 ** 31 - 1, 2 ** 40 + 5]) {
    const [node] = share().nodes as [ReadCache];
    const isCached = (name: RecordKey, commitCount: number, durableCount: number) => {
      const commits = { commitNumber: first + commitCount, durableNumber: first + durableCount };
      node.offer(partition, name, new DigestedRecord(key, new Uint8Array(1)), commits);
      return node.find(hashCacheKey(partition, name), partition, name) !== 0;
    };
    node.invalidate(partition, key, first + 1);
    t.false(isCached(key, 1, 0), 'the write is not committed');
    t.false(isCached(key, 3, 0), 'the write is not durable');
    t.false(isCached(key, 3, 1), 'only the commit before the write is durable');
    t.true(isCached('other' as RecordKey, 3, 0), 'another key was not written');
    t.true(isCached(key, 3, 2), 'the write is durable, although a later commit is not');
  }
});

// ----------------------------------------------------------------- Cached reads in a cluster

const shared = { readsDirectly: true, seed: 1 };

/** Reads a key, and counts the messages that the read sends. */
async function askedFor(fixture: VirtualFixture, name: string) {
  fixture.forget();
  const { siblings } = await fixture.settle(fixture.bucket.get(name));
  return [fixture.sentOf('ClientGet').length, ...siblings];
}

async function open(options = {}): Promise<VirtualFixture> {
  const fixture = new VirtualFixture({ ...shared, ...options });
  await fixture.cluster.run(1_000);
  return fixture;
}

test('a record that was read recently is read again without a message, also after a write', async (t) => {
  const fixture = await open({ syncMs: 1 });
  await fixture.putEverywhere('k', 'one');
  t.deepEqual(await askedFor(fixture, 'k'), [1, 'one']);
  for (const value of ['two', 'three']) {
    const { context } = await fixture.settle(fixture.bucket.get('k'));
    await fixture.putEverywhere('k', value, context);
    t.deepEqual(await askedFor(fixture, 'k'), [0, value]);
  }
  await fixture.settle(fixture.bucket.get('k', { fanout: 'all' }));
  t.is(fixture.sentOf('ClientGet').length, 1, 'a read with fanout "all" bypasses the cache');
});

/** The mean duration of an fsync that does not complete during a test. */
const STUCK_MS = 1e12;

/** Opens three nodes that have all cached the value `old` of the key `k`. */
async function openCached(options = {}): Promise<VirtualFixture> {
  const fixture = await open({ nodes: 3, threads: 1, syncMs: 1, lastWriterWins: true, ...options });
  await fixture.putEverywhere('k', 'old');
  for (const coordinator of fixture.cluster.nodeIds)
    await fixture.settle(fixture.bucket.get('k', { coordinator }));
  return fixture;
}

/** Returns the value that a read of `k` has found within 50 ms, and otherwise `'waiting'`. */
async function readSoon({ bucket, cluster }: VirtualFixture, options = {}) {
  const value = bucket.get('k', options).then((result) => result.value, String);
  await cluster.run(50);
  return Promise.race([value, 'waiting']);
}

test('the cache serves the old record while a write is durable on no replica', async (t) => {
  const fixture = await openCached();
  for (const node of fixture.nodes) fixture.world.slowDisk(node, STUCK_MS);
  fixture.bucket.put('k', 'new').catch(() => {});
  await fixture.cluster.run(5);
  t.deepEqual(fixture.valuesEverywhere('k'), [['new'], ['new'], ['new']]);
  t.deepEqual(await askedFor(fixture, 'k'), [0, 'old']);
});

test('no read finds the old record in the cache once one replica has acknowledged a write', async (t) => {
  for (const quorums of [{ w: 1 }, { w: 3, dw: 1 }]) {
    const fixture = await openCached();
    const [, ...others] = fixture.nodes;
    for (const node of others) fixture.world.slowDisk(node, STUCK_MS);
    await fixture.settle(fixture.bucket.put('k', 'new', { coordinator: 'a', ...quorums }));
    t.is(await readSoon(fixture, { r: 1 }), 'new');
    t.not(await readSoon(fixture, { r: 2 }), 'old');
  }
});

test('a replica that has acknowledged a write before its fsync no longer caches the old record', async (t) => {
  const fixture = await openCached();
  const [first, ...others] = fixture.nodes;
  for (const node of others) fixture.world.slowDisk(node, STUCK_MS);
  await fixture.settle(fixture.bucket.put('k', 'new', { coordinator: 'a', w: 2, dw: 1 }));
  fixture.world.pause(first!);
  t.is(await readSoon(fixture), 'waiting');
});

test('a replica that has missed a write gets its read repair, although a quorum caches the key', async (t) => {
  const fixture = await openCached({ replication: { strict: true } });
  const { world, cluster, bucket } = fixture;
  const [first, , stale] = fixture.replicasOf('k') as [ActorAddress, ActorAddress, ActorAddress];
  const filter = { sources: null, targets: [stale], kinds: [MessageKind.ReplicaPut] };
  world.applyNetwork({ type: 'rule', id: 'loss', rule: { ...filter, verdict: { type: 'drop' } } });
  await fixture.settle(bucket.put('k', 'new', { coordinator: cluster.nodeIds[first]! }));
  await cluster.network.heal();
  t.deepEqual(fixture.valuesAt(stale, 'k'), ['old']);
  for (let count = 0; count < 20; count++) t.is((await askedFor(fixture, 'k'))[1], 'new');
  // The write's coordinator waits much longer before it turns to anti-entropy.
  await cluster.run(50);
  t.deepEqual(fixture.valuesAt(stale, 'k'), ['new']);
  await askedFor(fixture, 'k');
  t.deepEqual(await askedFor(fixture, 'k'), [0, 'new']);
});

test('a loop of shared-memory reads does not starve the event loop', async (t) => {
  const fixture = await open();
  await fixture.putEverywhere('k', 'v');
  for (let count = 0; count < 3; count++) await askedFor(fixture, 'k');
  const { world } = fixture;
  let isDone = false;
  const waitForIt = async () => {
    while (!isDone) await fixture.bucket.get('k');
  };
  world.at(world.nowMs, () => {
    isDone = true;
  });
  await fixture.settle(waitForIt());
  t.true(isDone);
});

test('reads bypass the shared-memory cache while hinted handoff is pending', async (t) => {
  const fixture = await open({ nodes: 4, replication: { n: 2, r: 1, w: 2 } });
  await fixture.putEverywhere('k', 'old');
  const { context } = await fixture.settle(fixture.bucket.get('k', { fanout: 'all' }));
  t.deepEqual(await askedFor(fixture, 'k'), [0, 'old']);
  const [first, second] = fixture.replicasOf('k') as [ActorAddress, ActorAddress];
  fixture.world.pause(second);
  await fixture.settle(fixture.bucket.put('k', 'new', { context, timeoutMs: 20_000 }));
  t.deepEqual(
    [first, second].map((node) => fixture.valuesAt(node, 'k')),
    [['new'], ['old']],
  );
  // The second node still caches the stale value, which would satisfy R=1.
  const [count, value] = await askedFor(fixture, 'k');
  t.true(Number(count) > 0);
  t.is(value, 'new');
  fixture.world.resume(second);
  await fixture.cluster.run(10_000);
  t.deepEqual(fixture.valuesEverywhere('k'), [['new'], ['new']]);
  await askedFor(fixture, 'k');
  t.deepEqual(await askedFor(fixture, 'k'), [0, 'new']);
});

test('reads bypass the shared-memory cache while network faults are injected', async (t) => {
  const fixture = await open();
  await fixture.putEverywhere('k', 'v');
  for (let count = 0; count < 3; count++) await askedFor(fixture, 'k');
  const [source, target] = fixture.replicasOf('k').map((node) => fixture.cluster.nodeIds[node]!);
  await fixture.cluster.network.link(source!, target!).set({ latencyMs: 1 });
  t.deepEqual(await askedFor(fixture, 'k'), [1, 'v']);
  await fixture.cluster.network.heal();
  t.deepEqual(await askedFor(fixture, 'k'), [0, 'v']);
});

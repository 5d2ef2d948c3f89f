/** Tests how nodes share the memory of the read cache, and how much of it they use. */
import test from 'ava';
import { HostReadCaches, memoryOf } from '../../../lib/client/host-read-caches.ts';
import { nodeAddress, type PartitionId, type RecordKey } from '../../../lib/core/base/address.ts';
import { hashCacheKey, type ReadCache } from '../../../lib/core/runtime/read-cache.ts';

const MIB = 2 ** 20;
const partition = 65_535 as PartitionId;
const keyOf = (index: number) => `k${index}` as RecordKey;

function addNode(memory: HostReadCaches, node: number, threadIndex = 0): ReadCache {
  memory.addNode(nodeAddress(node), threadIndex);
  return memoryOf(memory.shared, nodeAddress(node))!.copies!;
}

function offer(cache: ReadCache, index: number, byte: number, length = 2000): void {
  const entry = { record: new Uint8Array(length).fill(byte), digest: { high: 0, low: byte } };
  cache.offer(partition, keyOf(index), entry, { commitNumber: 1, durableNumber: 1 });
}

/** Returns the last byte of a cached record, or `null` on a miss. */
function lookUp(cache: ReadCache, index: number): number | null {
  const key = keyOf(index);
  return cache.find(hashCacheKey(partition, key), partition, key) ? cache.read().at(-1)! : null;
}

test('nodes that join can cache records without enlarging the read cache', (t) => {
  for (const [nodeCount, threadCount] of [
    [1, 1],
    [5, 2],
    [2, 4],
  ] as const) {
    const memory = new HostReadCaches({ bytesMax: MIB, nodeCount, threadCount });
    for (let node = 0; node < 100; node++) {
      const cache = addNode(memory, node, node % threadCount);
      offer(cache, 0, node);
      t.is(lookUp(cache, 0), node);
    }
    const buffers = [...new Set(memory.shared.copies.values())];
    const bytes = buffers.reduce((sum, { byteLength }) => sum + byteLength, 0);
    t.true(bytes > 0.99 * MIB && bytes <= MIB, `${bytes}`);
  }
});

test("a node's writes and restarts do not affect other nodes in the same buffer", (t) => {
  const memory = new HostReadCaches({ bytesMax: 0, nodeCount: 1, threadCount: 1 });
  // The smallest cache has 32 sets, so these nodes use the same set for a key.
  const caches = [0, 32, 992].map((node) => addNode(memory, node));
  const cached = () => caches.map((cache) => lookUp(cache, 0));
  caches[0]!.invalidate(partition, keyOf(0), 1);
  for (const [index, cache] of caches.entries()) offer(cache, 0, index, 10);
  t.deepEqual(cached(), [null, 1, 2], 'only the first node has a pending write');
  caches[0]!.invalidate(partition, keyOf(0), 0);
  offer(caches[0]!, 0, 7, 10);
  t.deepEqual(cached(), [7, 1, 2]);
  memoryOf(memory.shared, nodeAddress(32))!.copies!.clear();
  t.deepEqual(cached(), [7, null, 2]);
});

test('the read cache grows with the live records, not with the number of writes', (t) => {
  const memory = new HostReadCaches({ bytesMax: 18 * MIB, nodeCount: 1, threadCount: 1 });
  const cache = addNode(memory, 1);
  t.is(memory.usedBytes, 0);
  for (let round = 1; round <= 50; round++) {
    for (let index = 0; index < 200; index++) {
      if (![null, round - 1].includes(lookUp(cache, index))) t.fail(`round ${round}, key ${index}`);
      cache.invalidate(partition, keyOf(index), 0);
      offer(cache, index, round);
    }
  }
  t.true(memory.usedBytes < 6 * MIB, `${memory.usedBytes}`);
  const added = Array.from({ length: 6000 }, (_, index) => 200 + index);
  for (const index of added) offer(cache, index, 9);
  t.true(added.filter((index) => lookUp(cache, index) === 9).length > 5900);
  t.true(memory.usedBytes > 12 * MIB);
});

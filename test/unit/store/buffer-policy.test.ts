/** Tests that a store's buffers and logs follow its share of the memory budget and its live data. */
// biome-ignore-all lint/complexity/useLiteralKeys: the tests inspect private memory of the store.
import fs from 'node:fs';
import test, { type ExecutionContext } from 'ava';
import { defaultLimits } from '../../../lib/core/config/limits.ts';
import { defaultMemoryPlan } from '../../../lib/core/config/memory-plan.ts';
import { recordDigest } from '../../../lib/core/store/digest.ts';
import type { NodeStore, NodeStoreOptions } from '../../../workers/storage/store/open-store.ts';
import type { SqliteStore } from '../../../workers/storage/store/sqlite-store.ts';
import { logSuffixes } from '../../../workers/storage/wal/file-names.ts';
import { createFile, p0 } from '../../helpers/store/filled-store.ts';
import { IdleClock } from '../../helpers/store/idle-clock.ts';
import { keyOf } from '../../helpers/store/store-fixture.ts';

const MIB = 2 ** 20;
const memory = { ...defaultMemoryPlan, writeBufferBytes: 2 * MIB, pageCacheBytes: 2 * MIB };

function openStore(t: ExecutionContext, options: Partial<NodeStoreOptions>) {
  const { open, file } = createFile(t, { durability: 'normal', limits: defaultLimits, ...options });
  const store = open() as SqliteStore;
  t.teardown(() => store.discard());
  return { store, file };
}

/** Commits records one by one, and returns the highest memory use of the write buffers. */
function write(store: NodeStore, count: number, { keyCount = count, size = 8000 } = {}): number {
  let peakBytes = 0;
  for (let index = 0; index < count; index++) {
    store.put(p0, keyOf(`k${index % keyCount}`), new Uint8Array(size).fill(index));
    store.commit();
    peakBytes = Math.max(peakBytes, store.memoryUse.writeBufferBytes);
  }
  return peakBytes;
}

test("the write buffers and the page cache follow a node's share as nodes join and leave", (t) => {
  let nodeCount = 2;
  const { store } = openStore(t, { memory, nodeCount: () => nodeCount });
  for (nodeCount of [2, 4, 1]) {
    const shareBytes = (2 * MIB) / nodeCount;
    // The first writes replace the buffers of the previous share.
    write(store, 100);
    const usedFraction = write(store, 300) / shareBytes;
    t.true(usedFraction > 0.9 && usedFraction < 1.04, `${nodeCount} nodes: ${usedFraction}`);
    const cacheSize = store['database'].connection.pragma('cache_size', { simple: true });
    t.is(cacheSize, -shareBytes / 1024);
  }
});

test('the index of a write buffer counts toward the share', (t) => {
  const { store } = openStore(t, { memory, nodeCount: () => 8 });
  t.true(write(store, 4000, { size: 1 }) < (1.01 * MIB) / 4);
});

test('a store that does not flush applies backpressure within its share', (t) => {
  const { store } = openStore(t, { memory, nodeCount: () => 2 });
  store.workInBackground(() => {});
  for (let count = 0; count < 200 && !store.isStalled; count++) write(store, 1);
  t.true(store.isStalled);
  t.true(store.memoryUse.writeBufferBytes < 1.02 * MIB);
});

test('a flush of small and large records keeps pace with the bytes that are written', (t) => {
  const { store } = openStore(t, { memory, nodeCount: () => 1 });
  store.workInBackground(() => {});
  // The large records come first in key order, and hold most of the bytes.
  for (let index = 0; index < 2000; index++) store.put(p0, keyOf(`z${index}`), new Uint8Array(1));
  const writer = store['writer'];
  const large = new Uint8Array(8000);
  let flushedCountMax = 0;
  let wasFlushing = false;
  for (let index = 0; !wasFlushing || writer.frozen !== null; index++) {
    store.put(p0, keyOf(`k${index}`), large);
    store.commit();
    const { frozen } = writer;
    if (frozen === null) continue;
    // The schedule of a flush starts when its log is durable.
    if (!wasFlushing) store['log'].sync();
    wasFlushing = true;
    const countLarge = () => Math.min(frozen.writtenCount, frozen.buffer.count - 2000);
    const before = countLarge();
    while (writer.dueCount > 0) writer.flushUpTo(1);
    flushedCountMax = Math.max(flushedCountMax, countLarge() - before);
  }
  t.true(flushedCountMax > 0 && flushedCountMax < 10, `${flushedCountMax}`);
});

test('a smaller share does not stall a store before its next commit', (t) => {
  let nodeCount = 1;
  const { store } = openStore(t, { memory, nodeCount: () => nodeCount });
  write(store, 100);
  nodeCount = 8;
  t.false(store.isStalled);
});

test('the logs grow with the live data, not with the number of writes', (t) => {
  const { store, file } = openStore(t, { nodeCount: () => 25 });
  const largestLogBytes = () => Math.max(...logSuffixes.map((one) => fs.statSync(file + one).size));
  write(store, 1000, { keyCount: 10 });
  t.true(largestLogBytes() < 3 * MIB);
  write(store, 1000);
  // New keys in ascending order would fill a buffer sooner, so these writes are overwrites.
  write(store, 1000);
  t.true(largestLogBytes() > 6 * MIB);
});

test('a load in key order gets small buffers, and overwrites and random keys get large ones', (t) => {
  const { store } = openStore(t, {});
  /** Looks up each key before it writes it, as a node does. */
  const peakMiBOf = (nameAt: (index: number) => string): number => {
    let peakBytes = 0;
    for (let index = 0; index < 400; index++) {
      const key = keyOf(nameAt(index));
      store.get(p0, key);
      store.put(p0, key, new Uint8Array(60_000));
      store.commit();
      peakBytes = Math.max(peakBytes, store['current'].memoryBytes);
    }
    return peakBytes / MIB;
  };
  t.true(peakMiBOf((index) => `k${1000 + index}`) < 5);
  t.true(peakMiBOf((index) => `k${1000 + index}`) > 22);
  t.true(peakMiBOf((index) => `new${(index * 499) % 1000}`) > 44);
});

test('a load in key order leaves time to flush the many small records before it', (t) => {
  const limits = { ...defaultLimits, bufferCountMax: 65_536 };
  const { store } = openStore(t, { limits, nodeCount: () => 1 });
  store.workInBackground(() => {});
  for (let index = limits.bufferCountMax; index > 0; index--)
    store.put(p0, keyOf(`a${100_000 + index}`), new Uint8Array(1));
  store.commit();
  store['log'].sync();
  const writer = store['writer'];
  for (let index = 0; index < 64; index++) {
    const key = keyOf(`k${1000 + index}`);
    store.get(p0, key);
    store.put(p0, key, new Uint8Array(MIB / 16));
    store.commit();
  }
  // If a few megabytes made the whole flush due, the writes in flight would wait for all of it.
  const dueFraction = writer.dueCount / limits.bufferCountMax;
  t.true(dueFraction > 0 && dueFraction < 1 / 2, `${dueFraction}`);
});

test('a flush and a close free their buffers, and earlier reads stay valid', (t) => {
  const { store } = openStore(t, { memory, nodeCount: () => 8 });
  const activeBlock = () => store['current']['block'];
  const record = new Uint8Array(100).fill(7);
  store.put(p0, keyOf('a'), record);
  const reads = [
    store.get(p0, keyOf('a')),
    store.entries(p0, null, 1)[0]!.record,
    store.outlines.get(p0, keyOf('a'))!.record,
    store.outlines.entries(p0, null, 1)[0]!.record,
  ];
  const flushedBlock = activeBlock();
  write(store, 40);
  t.is(flushedBlock.length, 0);
  for (const read of reads) t.deepEqual(read, record);
  store.discard();
  t.is(activeBlock().length, 0);
});

test('a busy store alternates between two blocks of memory, and frees them when it is idle', async (t) => {
  const clock = new IdleClock();
  const { store } = openStore(t, clock.options);
  const blocks = new Set<Uint8Array>();
  let [buffer, bufferCount] = [store['current'], 0];
  for (let index = 0; bufferCount < 6; index++) {
    store.put(p0, keyOf(`k${index % 20}`), new Uint8Array(100_000).fill(index));
    store.commit();
    if (index % 20 === 7)
      t.deepEqual((store.get(p0, keyOf('k0')) as Uint8Array).at(-1), (index - 7) % 256);
    if (store['current'] === buffer) continue;
    [buffer, bufferCount] = [store['current'], bufferCount + 1];
    blocks.add(buffer['block']);
  }
  t.is(blocks.size, 2);
  await clock.pass(store, 0.1);
  t.true(store.memoryUse.writeBufferBytes > 14 * MIB, 'both blocks count as used memory');
  await clock.pass(store, 10);
  t.true([...blocks].every(({ length }) => length === 0));
  t.is(store.memoryUse.writeBufferBytes, 0);
});

test('the outline of a large buffered record describes its latest version', (t) => {
  const { store } = openStore(t, {});
  const key = keyOf('a');
  for (const size of [5000, 6000]) {
    const record = new Uint8Array(size);
    store.put(p0, key, record);
    const [outline] = store.outlines.entries(p0, null, 1);
    t.deepEqual(outline!.complete, { size, ...recordDigest(key, record) });
    t.true((outline!.record as Uint8Array).length < 100);
    t.deepEqual(store.entries(p0, null, 1), [{ key, record }]);
  }
  store.remove(p0, key);
  t.is(store.outlines.get(p0, key), null);
});

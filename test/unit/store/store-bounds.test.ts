/** Tests that a store's memory and files stay bounded, and that its background work terminates. */
import test from 'ava';
import { defaultLimits } from '../../../lib/core/config/limits.ts';
import { spaceNames } from '../../../lib/core/store/keyspace-id.ts';
import type { StoredRecord } from '../../../lib/core/store/partition-store.ts';
import { createFile, fill, p0, putAndCommit, textAt } from '../../helpers/store/filled-store.ts';
import {
  bytesOf,
  copyStoreFiles,
  keyOf,
  partitionId,
  untilDurable,
} from '../../helpers/store/store-fixture.ts';
import { StoredRows } from '../../helpers/store/table-layout.ts';

test("a store's write buffer stays bounded even if background maintenance never runs", (t) => {
  const limits = { bufferCountMax: 100, bufferBytesMax: 100_000 };
  const { open } = createFile(t, { durability: 'normal', limits });
  const store = open();
  const turn = 10;
  for (let index = 0; index < 3000; index++) {
    store.put(partitionId(index % 7), keyOf(`key ${(index * 7919) % 1500}`), bytesOf('value'));
    if (index % turn === 0) store.commit();
    t.true(store.stats().bufferedCount <= 2 * (limits.bufferCountMax + turn));
  }
  store.discard();
});

test('repeatedly adding and removing hints keeps the write buffer and the journal bounded', (t) => {
  const limits = { bufferCountMax: 100, bufferBytesMax: 10_000 };
  const { open } = createFile(t, { durability: 'normal', limits });
  const store = open();
  for (let index = 0; index < 1000; index++) {
    store.hints.put(p0, keyOf(`k${index}`), bytesOf('x'.repeat(50)));
    store.commit();
    store.hints.remove(p0, keyOf(`k${index}`));
    store.commit();
    t.true(store.stats().journalBytes <= 3 * limits.bufferBytesMax);
    t.true(store.stats().bufferedCount <= 2 * (limits.bufferCountMax + 2));
  }
  t.is(store.hints.nextPartition(null), null);
  store.discard();
});

test('overwriting one key keeps the journal bounded', (t) => {
  const limits = { bufferCountMax: 100, bufferBytesMax: 10_000 };
  const { open } = createFile(t, { durability: 'normal', limits });
  const store = open();
  for (let index = 0; index < 1000; index++) {
    putAndCommit(store, 'k', 'x'.repeat(100) + index);
    t.true(store.stats().journalBytes <= 3 * limits.bufferBytesMax);
  }
  t.is(textAt(store, 'k'), `${'x'.repeat(100)}999`);
  store.discard();
});

test('store maintenance flushes the buffer in a bounded number of steps, and then reports no work', async (t) => {
  const { open } = createFile(t);
  const store = open();
  for (let index = 0; index < 20; index++) {
    store.put(p0, keyOf(`key ${index}`), bytesOf(`value ${index}`));
  }
  store.commit();
  t.false(store.maintain(2), 'waiting for an fsync does not count as work');
  await untilDurable(store);
  let calls = 0;
  while (store.maintain(2)) calls++;
  t.true(calls >= 10 && calls <= 20, `${calls} calls`);
  t.false(store.maintain(2));
  t.like(store.stats(), { bufferedCount: 0, journalBytes: 0 });
  t.is(textAt(store, 'key 13'), 'value 13');
  store.discard();
});

test('a 12 MiB batch of writes is committed atomically', (t) => {
  const { file, image, open, openImage } = createFile(t);
  const store = open();
  const big = (byte: number) => new Uint8Array(3 << 20).fill(byte);
  for (let index = 0; index < 4; index++) store.put(p0, keyOf(`k${index}`), big(index));
  copyStoreFiles(file, image);
  const before = openImage();
  t.is(before.get(p0, keyOf('k0')), null);
  before.discard();
  store.commit();
  copyStoreFiles(file, image);
  const after = openImage();
  for (let index = 0; index < 4; index++) {
    t.true(isSame(after.get(p0, keyOf(`k${index}`)), big(index)));
  }
  after.discard();
  store.discard();
});

function isSame(record: StoredRecord, bytes: Uint8Array): boolean {
  return record instanceof Uint8Array && Buffer.compare(record, bytes) === 0;
}

test('flushing the write buffer deletes removed records from the SQLite tables', (t) => {
  const { file, open } = createFile(t);
  const store = open();
  fill(store);
  store.hints.put(p0, keyOf('k'), bytesOf('v'));
  store.close();
  const again = open();
  for (let index = 0; index < 10; index++) again.remove(p0, keyOf(`k${index}`));
  again.remove(p0, keyOf('not there'));
  again.hints.remove(p0, keyOf('k'));
  again.close();
  for (const space of spaceNames) t.is(new StoredRows(file).count(space), 0, space);
});

test('a buffer flush is paced by incoming writes, and can finish early when the store is idle', async (t) => {
  const bufferCountMax = 8000;
  const limits = { bufferCountMax, bufferBytesMax: 2 ** 26 };
  const { open } = createFile(t, { limits });
  const store = open();
  let putCount = 0;
  const putUpTo = (count: number) => {
    while (putCount < count) {
      store.put(partitionId(putCount % 7), keyOf(`key ${putCount++}`), bytesOf('value'));
      if (putCount % 10 > 0) continue;
      store.commit();
      while (store.backlog === 'due' || store.backlog === 'overdue') store.maintain(1, 1);
    }
  };
  putUpTo(bufferCountMax);
  await untilDurable(store);
  putUpTo(1.25 * bufferCountMax);
  t.is(store.stats().bufferedCount, 1.25 * bufferCountMax, 'the full buffer is still in memory');
  putUpTo(1.75 * bufferCountMax);
  t.is(store.stats().bufferedCount, 0.75 * bufferCountMax, 'the full buffer was released');

  putUpTo(2 * bufferCountMax);
  await untilDurable(store);
  putUpTo(2.1 * bufferCountMax);
  t.is(store.stats().bufferedCount, 1.1 * bufferCountMax);
  t.is(store.backlog, 'optional');
  while (store.maintain(defaultLimits.maintainCountMax));
  t.true(store.stats().bufferedCount <= 0.1 * bufferCountMax);
  store.discard();
});

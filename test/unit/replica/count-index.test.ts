/** Compares counts from segment summaries with a model, and tests how many outlines they read. */
import test from 'ava';
import { CountIndex } from '../../../actors/replica/count-index.ts';
import { keyAfter, type PartitionId, type RecordKey } from '../../../lib/core/base/address.ts';
import { NO_BYTES } from '../../../lib/core/base/bytes.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import { ItemTag } from '../../../lib/core/clock/item-tag.ts';
import { encodeVersionSet, NO_EXPIRY } from '../../../lib/core/clock/version-set.ts';
import type { ActorId } from '../../../lib/core/clock/version-vector.ts';
import { recordDigest } from '../../../lib/core/store/digest.ts';
import { createMemoryImage, openMemoryStore } from '../../../lib/core/store/memory-store.ts';
import { CORRUPT, type StoreScan } from '../../../lib/core/store/partition-store.ts';
import { seed } from '../../helpers/runner/seed.ts';

const first = 0 as PartitionId;
const KEY_COUNT = 200;
const keyOf = (index: number) => `k${1000 + index}` as RecordKey;
const all = { partitions: [first], from: keyOf(0), to: keyOf(8000), countMax: 8000, wallMs: 0 };

function recordOf(tag: number, expiresMs = NO_EXPIRY, actors = [1]): Uint8Array {
  const vector = actors.map((actor) => ({ actor: actor as ActorId, counter: 1 }));
  const siblings = vector.map((dot) => ({ ...dot, value: Uint8Array.of(tag), expiresMs }));
  return encodeVersionSet({ lastWriterWins: false, replicationFactor: 1, vector, siblings });
}

function open(itemCount: number, bytesMax = 100_000) {
  const store = openMemoryStore({ incarnation: 1, image: createMemoryImage() });
  let readCount = 0;
  const scanOutlines = (scan: StoreScan) => {
    const entries = store.scanOutlines(scan);
    readCount += entries.length;
    return entries;
  };
  const index = new CountIndex({ scanOutlines }, { segmentLength: 4, bytesMax });
  const write = (key: RecordKey, record: Uint8Array | null, partition = first) => {
    index.onChange(partition, key, store.get(partition, key), record);
    if (record === null) store.remove(partition, key);
    else store.put(partition, key, record);
  };
  const count = (range: Partial<typeof all> = {}) => {
    readCount = 0;
    return { ...index.read({ ...all, ...range })!, readCount };
  };
  for (let item = 0; item < itemCount; item++) write(keyOf(item), recordOf(ItemTag.held));
  return { index, write, count };
}

test('counts match a model during writes, clock steps and merges of segments', (t) => {
  t.log(`seed ${seed}`);
  const random = new Prng(seed);
  const drawKey = () => {
    const key = keyOf(random.int(KEY_COUNT));
    return random.chance(0.1) ? keyAfter(key) : key;
  };
  for (const bytesMax of [500, 3000, 100_000]) {
    const { index, write, count } = open(0, bytesMax);
    const expiries = new Map<RecordKey, number>();
    let wallMs = 5;
    for (let step = 0; step < 600; step++) {
      const key = drawKey();
      if (random.chance(0.3)) {
        expiries.delete(key);
        write(key, random.pick([null, recordOf(ItemTag.deleted, 7)]));
      } else {
        expiries.set(key, random.chance(0.2) ? 1 + random.int(10) : NO_EXPIRY);
        write(key, recordOf(ItemTag.held, expiries.get(key)));
      }
      if (random.chance(0.1)) wallMs = random.int(12);
      const from = random.pick([all.from, drawKey()]);
      const to = random.pick([all.to, drawKey()]);
      const countMax = random.pick([1, 7, 1000]);
      const found = count({ from, to, countMax, wallMs });
      const end = found.through === null ? to : keyAfter(found.through);
      const digests = [...expiries]
        .filter(([other, expiresMs]) => from <= other && other < end && expiresMs > wallMs)
        .map(([other]) => recordDigest(other, NO_BYTES));
      const sumOf = (half: 'high' | 'low') =>
        digests.reduce((sum, one) => sum + one[half], 0) >>> 0;
      t.is(
        `${[found.count, found.high, found.low]}`,
        `${[digests.length, sumOf('high'), sumOf('low')]}`,
      );
      t.true(found.through === null || (from < end && end < to));
      t.true(found.middle === null || (from <= found.middle && keyAfter(found.middle) < end));
      t.true(found.readCount <= countMax + 1 && index.bytes <= bytesMax);
    }
  }
});

test('a repeated count reads only the segments in which an item has expired', (t) => {
  const { write, count } = open(100);
  t.like(count(), { count: 100, readCount: 100 });
  write(keyOf(500), recordOf(ItemTag.held));
  write(keyOf(10), recordOf(ItemTag.deleted));
  write(keyOf(20), null);
  write(keyOf(30), recordOf(ItemTag.held, 50));
  t.like(count({ wallMs: 49 }), { count: 99, readCount: 0 });
  t.like(count({ wallMs: 50 }), { count: 98, readCount: 4 });
  t.like(count({ wallMs: 51 }), { count: 98, readCount: 0 });
});

test('summaries that exceed their size limit are merged, and split again for a shorter range', (t) => {
  const { count } = open(1000, 3000);
  count();
  t.like(count(), { count: 1000, readCount: 0 });
  t.like(count({ from: keyOf(1), to: keyOf(9) }), { count: 8, readCount: 8 });
  t.like(count({ from: keyOf(1), to: keyOf(9) }), { count: 8, readCount: 0 });
});

test('counts of many short ranges do not evict the summaries of a long range', (t) => {
  const { count } = open(1000, 3000);
  const long = { to: keyOf(800) };
  count(long);
  for (let item = 801; item < 1000; item += 2) count({ from: keyOf(item), to: keyOf(item + 1) });
  t.like(count(long), { count: 800, readCount: 0 });
});

test('a count stops before a record with siblings, and rereads a replaced corrupt record', (t) => {
  const { index, write, count } = open(20);
  count();
  index.onChange(first, keyOf(1), CORRUPT, recordOf(ItemTag.held));
  t.like(count(), { count: 20, readCount: 4 });
  write(keyOf(9), recordOf(ItemTag.held, NO_EXPIRY, [1, 2]));
  t.like(count(), { count: 8, through: keyOf(7) });
  t.is(index.read({ ...all, from: keyAfter(keyOf(7)) }), null);
});

test('counts of overlapping groups of partitions see every write', (t) => {
  t.log(`seed ${seed}`);
  const random = new Prng(seed);
  const { write, count } = open(0, Number.POSITIVE_INFINITY);
  const groups = [[0], [1], [0, 1], [0, 2], [1, 2], [0, 1, 2]] as PartitionId[][];
  const written: PartitionId[] = [];
  for (let item = 0; item < 600; item++) {
    written.push(random.int(3) as PartitionId);
    write(keyOf(item), recordOf(ItemTag.held), written[item]);
    const partitions = random.pick(groups);
    t.is(count({ partitions }).count, written.filter((id) => partitions.includes(id)).length);
  }
});

test('groups that are counted together match a model during writes and clock steps', (t) => {
  t.log(`seed ${seed}`);
  const random = new Prng(seed);
  const groups = [[0, 1], [2, 3], [4]] as PartitionId[][];
  for (const bytesMax of [500, 3000, 100_000]) {
    const { index, write, count } = open(0, bytesMax);
    const expiries = new Map<number, number>();
    for (let step = 0; step < 400; step++) {
      const item = random.int(KEY_COUNT);
      expiries.set(item, random.pick([0, 1 + random.int(10), NO_EXPIRY, NO_EXPIRY]));
      const record = expiries.get(item) === 0 ? null : recordOf(ItemTag.held, expiries.get(item));
      write(keyOf(item), record, (item % 5) as PartitionId);
      const wallMs = random.int(12);
      if (random.chance(0.2)) count({ partitions: random.pick(groups), countMax: 9, wallMs });
      const slices = [...groups, random.pick(groups)].map((partitions) => {
        const from = keyOf(random.pick([0, random.int(100)]));
        return { partitions, from, to: keyOf(random.pick([150, 8000])), wallMs };
      });
      const found = index.readAll(slices, random.pick([1, 7, 1000]));
      for (const [{ partitions, from, to }, slice] of found) {
        const digests = [...expiries]
          .filter(
            ([one, expiresMs]) =>
              partitions.includes((one % 5) as PartitionId) && expiresMs > wallMs,
          )
          .map(([one]) => keyOf(one))
          .filter((key) => from <= key && key < (slice!.rest ?? to))
          .map((key) => recordDigest(key, NO_BYTES));
        const high = digests.reduce((sum, one) => sum + one.high, 0) >>> 0;
        t.like(slice, { count: digests.length, high });
      }
      t.true(found.size === slices.length && index.bytes >= 0 && index.bytes <= bytesMax);
      t.true(slices.some((slice) => found.get(slice)!.rest !== slice.from));
    }
  }
});

test('slices of groups that share a pass match a model during writes', (t) => {
  t.log(`seed ${seed}`);
  const random = new Prng(seed);
  let emptyCount = 0;
  for (let round = 0; round < 30; round++) {
    const { index, write, count } = open(0, round % 2 === 0 ? 3000 : 100_000);
    const live = new Set<number>();
    const toggle = (item: number): void => {
      if (!live.delete(item)) live.add(item);
      write(keyOf(item), live.has(item) ? recordOf(ItemTag.held) : null, (item % 5) as PartitionId);
    };
    for (let item = 0; item < KEY_COUNT; item++) toggle(item);
    const groups = [[0, 1], [2, 3], [4], [0]] as PartitionId[][];
    count({ partitions: random.pick(groups), from: keyOf(100), to: keyOf(110) });
    const cursors = new Map(groups.map((partitions) => [partitions, all.from]));
    for (let step = 0; step < 500 && cursors.size > 0; step++) {
      toggle(random.int(KEY_COUNT));
      const [partitions, from] = random.pick([...cursors]);
      const found = count({ partitions, from, countMax: 8 });
      const end = found.through === null ? all.to : keyAfter(found.through);
      const expected = [...live].filter(
        (item) =>
          partitions.includes((item % 5) as PartitionId) &&
          from <= keyOf(item) &&
          keyOf(item) < end,
      );
      t.is(found.count, expected.length);
      t.true(found.readCount <= 9 && index.bytes >= 0);
      if (end === from) emptyCount++;
      if (found.through === null) cursors.delete(partitions);
      else cursors.set(partitions, end);
    }
    t.is(cursors.size, 0);
  }
  t.true(emptyCount > 0);
});

/** Tests the row cache and the count cache without a cluster. `test/property/map/` has their model test. */
import test from 'ava';
import { mapPrefix, type PartitionId, type RecordKey } from '../../../lib/core/base/address.ts';
import { NO_EXPIRY } from '../../../lib/core/clock/version-set.ts';
import type { ItemWrite } from '../../../lib/maps/contract/format/item.ts';
import { RangeFiller } from '../../../lib/maps/sequencer/cache/range-filler.ts';
import { CacheFixture } from '../../helpers/cluster/cache-fixture.ts';

const MIB = 2 ** 20;
/** A cache may exceed its limit by two of its 64 blocks. */
const SLACK = 1 + 2 / 64;

const keyOf = (index: number) => `${mapPrefix('m')}${1e6 + index}` as RecordKey;
const locationOf = (index: number, recordKey = keyOf(index)) => ({
  partition: (index % 2) as PartitionId,
  recordKey,
});
const writeOf = (value: Uint8Array | null): ItemWrite => ({
  sequenceNumber: 1,
  value,
  expiresMs: NO_EXPIRY,
});
const bytesOf = (index: number) => new Uint8Array(1000).fill(index);

class Fixture extends CacheFixture {
  write(index: number, value: Uint8Array | null = bytesOf(index), key = keyOf(index)): void {
    const written = { location: locationOf(index, key), write: writeOf(value) };
    this.tracker.commit(this.tracker.begin([{ ...written, before: null, seenMs: 0 }]));
  }

  writeAll(count: number): void {
    for (let index = 0; index < count; index++) this.write(index);
  }

  readAll(count: number, first = 0): void {
    for (let index = first; index < first + count; index++)
      this.rows.endFill(this.rows.beginFill(locationOf(index))!, writeOf(bytesOf(index)));
  }

  /** Returns a cached value without protecting it from eviction. */
  peek(index: number): Uint8Array | null | undefined {
    return this.rows.get(keyOf(index), 'stream')?.value;
  }
}

test('row cache: neither the writer nor a reader can change a cached value', (t) => {
  const cache = new Fixture({ bytesMax: MIB });
  for (const length of [1, 5000, 100_000]) {
    const value = new Uint8Array(length);
    cache.write(1, value);
    value.fill(1);
    cache.peek(1)!.fill(2);
    t.true(cache.peek(1)!.every((byte) => byte === 0));
  }
});

test('row cache: a row can be taken only once, and only if it was written', (t) => {
  const cache = new Fixture({ bytesMax: MIB });
  cache.readAll(1);
  cache.write(1);
  const take = (index: number) => cache.rows.get(keyOf(index), 'take')?.value?.[0];
  t.deepEqual([take(0), take(1), take(1)], [undefined, 1, undefined]);
});

test('row cache: a longer or shorter value corrupts no other row', (t) => {
  const cache = new Fixture({ bytesMax: MIB });
  for (const [round, length] of [3, 1, 3, 0, 5000, null, 2, 9000, 9, null, 4, 9].entries()) {
    const values = [0, 1, 2].map((index) =>
      length === null ? null : new Uint8Array(length + index).fill(3 * round + index),
    );
    for (const [index, value] of values.entries()) cache.write(index, value);
    for (const [index, value] of values.entries()) t.deepEqual(cache.peek(index), value);
  }
});

test('row cache: rewriting one key does not evict other keys', (t) => {
  const cache = new Fixture({ bytesMax: MIB });
  cache.write(0);
  for (let round = 0; round < 300; round++) cache.write(1, new Uint8Array(round % 2 ? 7 : 50_000));
  t.is(cache.peek(0)?.length, 1000);
});

test('row cache: a full cache evicts the oldest rows that were not read', (t) => {
  const cache = new Fixture({ bytesMax: MIB });
  for (let index = 0; index < 4000; index++) {
    cache.write(index);
    cache.rows.get(keyOf(1), 'read');
  }
  t.true(cache.rows.usedBytes <= SLACK * MIB);
  t.is(cache.peek(2), undefined);
  for (const index of [1, 3200, 3999]) t.deepEqual(cache.peek(index), bytesOf(index));
});

test('row cache: long keys count toward the limit', (t) => {
  const cache = new Fixture({ bytesMax: MIB });
  const keys = Array.from({ length: 2000 }, (_, index) => keyOf(index).padEnd(1024) as RecordKey);
  for (const key of keys) cache.write(0, Uint8Array.of(1), key);
  t.true(keys.filter((key) => cache.rows.get(key, 'stream') !== null).length <= 1024);
});

test('row cache: an oversized value removes only its own item', (t) => {
  const cache = new Fixture({ bytesMax: MIB });
  cache.writeAll(2);
  cache.write(0, new Uint8Array(MIB));
  t.deepEqual([cache.peek(0), cache.peek(1)?.length], [undefined, 1000]);
});

test('row cache: its size follows the live rows, not the number of writes', (t) => {
  const cache = new Fixture({ bytesMax: 32 * MIB });
  const value = new Uint8Array(4000);
  for (let index = 10; index < 7000; index++) {
    cache.write(index, value);
    cache.write(index - 10, null);
  }
  t.true(cache.rows.usedBytes < 6 * MIB);
  t.is(cache.peek(6990)?.length, 4000);
});

test('row cache: only reads extend it into the unused part of the read cache', (t) => {
  const cache = new Fixture({ bytesMax: MIB, sharedBytesMax: 2 * MIB, idleMs: 1 });
  const isNear = (bytes: number) => Math.abs(cache.rows.usedBytes - bytes) <= (SLACK - 1) * 3 * MIB;
  cache.writeAll(4000);
  t.true(isNear(MIB));
  cache.readAll(4000, 4000);
  t.true(isNear(3 * MIB));
  cache.client.readCacheUsedBytes = MIB;
  cache.timers.pop()!();
  t.true(isNear(2 * MIB), 'the cache shrinks without a request once the read cache has grown');
});

test('row cache: it is released when idle only if the writes did not fit', (t) => {
  const cache = new Fixture({ bytesMax: MIB, idleMs: 1 });
  cache.writeAll(500);
  t.is(cache.timers.length, 0);
  cache.writeAll(3000);
  for (let period = 0; period < 3; period++) {
    cache.timers.pop()!();
    t.truthy(cache.peek(2999), 'reads keep the cache');
  }
  for (let period = 0; period < 2; period++) cache.timers.pop()!();
  t.deepEqual([cache.rows.usedBytes, cache.timers.length], [0, 0]);
  cache.writeAll(500);
  t.is(cache.peek(7)?.[999], 7);
});

test('row cache: an outage removes only the rows of the partitions at risk', (t) => {
  const cache = new Fixture({ bytesMax: MIB });
  cache.writeAll(20);
  cache.reportOutage((partition) => partition === 0);
  for (let index = 0; index < 20; index++) t.is(cache.peek(index) === undefined, index % 2 === 0);
});

test('row cache: closing it frees its rows, but not the values that it has returned', (t) => {
  const cache = new Fixture({ bytesMax: MIB });
  cache.writeAll(500);
  const value = cache.peek(7);
  cache.rows.close();
  cache.writeAll(1);
  t.is(cache.rows.usedBytes, 0);
  t.is(value?.[999], 7);
});

test('row cache: a running scan adds nothing after the cache is closed', (t) => {
  const { rows } = new Fixture({ bytesMax: MIB });
  const [from, to] = [keyOf(0), keyOf(9)];
  const filler = new RangeFiller(rows, { from, to, order: 'ascending', limit: 9, keysOnly: true });
  rows.close();
  filler.onRequest();
  filler.onPage([], to);
  t.is(rows.usedBytes, 0);
});

/** Caches the count of the first ten keys, as the nodes have returned it. */
function cacheCount({ counts }: Fixture, count: number): () => number | null {
  const range = { from: keyOf(0), to: keyOf(10) };
  const measuring = counts.begin(range, null);
  if (measuring !== null) counts.end(measuring, { count, validFromMs: 0, validUntilMs: NO_EXPIRY });
  return () => counts.get(range, null);
}

test('count cache: a write does not replace a value that the nodes have collected early', (t) => {
  const cache = new Fixture({ bytesMax: MIB });
  const expiresMs = cache.time.wallMs + 1000;
  cache.rows.endFill(cache.rows.beginFill(locationOf(0))!, { ...writeOf(bytesOf(0)), expiresMs });
  cache.client.collectedExpiryMs = expiresMs;
  const cachedCount = cacheCount(cache, 0);
  t.is(cachedCount(), 0);
  cache.write(0);
  t.is(cachedCount(), null);
});

test('count cache: a pending write may add its key again after a loss', (t) => {
  const cache = new Fixture({ bytesMax: MIB });
  const write = writeOf(bytesOf(0));
  const before = { ...write, isOnMajority: true };
  const commit = cache.tracker.begin([{ location: locationOf(0), write, before, seenMs: 0 }]);
  t.is(cacheCount(cache, 1)(), 1);
  cache.reportOutage(() => true);
  const cachedCount = cacheCount(cache, 0);
  t.is(cachedCount(), 0);
  cache.tracker.commit(commit);
  t.is(cachedCount(), null);
});

test('count cache: a count includes a write once it has committed, even during the measurement', (t) => {
  const { counts, tracker } = new Fixture({ bytesMax: MIB });
  const range = { from: keyOf(0), to: keyOf(10) };
  const before = { ...writeOf(null), isOnMajority: true };
  const insert = (index: number) =>
    tracker.begin([
      { location: locationOf(index), write: writeOf(bytesOf(index)), before, seenMs: 0 },
    ]);
  const [first, second] = [insert(0), insert(1)];
  const measuring = counts.begin(range, null)!;
  tracker.commit(first);
  counts.end(measuring, { count: 3, validFromMs: 0, validUntilMs: NO_EXPIRY });
  t.is(counts.get(range, null), 4);
  tracker.commit(second);
  t.is(counts.get(range, null), 5);
});

test('count cache: a count is dropped once its basis is replaced', (t) => {
  const { counts } = new Fixture({ bytesMax: MIB });
  const [range, basis] = [{ from: keyOf(0), to: keyOf(10) }, {}];
  counts.end(counts.begin(range, basis)!, { count: 3, validFromMs: 0, validUntilMs: NO_EXPIRY });
  t.deepEqual(
    [basis, {}, basis].map((given) => counts.get(range, given)),
    [3, null, null],
  );
});

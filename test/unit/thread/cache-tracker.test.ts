/** The host's decisions about the item cache of a client process, with a fake sequencer. */
import test from 'ava';
import { INDEXED_PREFIX, type RecordKey } from '../../../lib/core/base/address.ts';
import { NO_EXPIRY } from '../../../lib/core/clock/version-set.ts';
import type { Item } from '../../../lib/maps/contract/format/item.ts';
import {
  CACHE_BYTES_MAX,
  CacheTracker,
  PUSH_COUNT_MAX,
  VALUE_BYTES_MAX,
} from '../../../workers/transport/cache/cache-tracker.ts';
import { LEASE_MS } from '../../../workers/transport/cache/lease.ts';
import { SLOT_COUNT, type StampWriter } from '../../../workers/transport/cache/stamp-file.ts';
import type { CachedItem } from '../../../workers/transport/item-messages.ts';
import { locationOf } from '../../helpers/shared/item-connection.ts';

const location = locationOf('k');

function itemOf(itemVersion: number, size = 1): Item {
  return { itemVersion, value: new Uint8Array(size), expiresMs: NO_EXPIRY };
}

function open(bytesMax?: number) {
  const state = { latest: itemOf(1), collectedMs: 0, isLocked: false, isFileBroken: false };
  const stamps = new Uint32Array(SLOT_COUNT);
  /** The items in the client's cache, whether they are valid or not. */
  const cached = new Map<string, CachedItem>();
  const file = {
    stampOf: (slot: number) => stamps[slot]!,
    invalidate(first: number, count: number) {
      if (state.isFileBroken) throw new Error('EIO');
      for (let slot = first; slot < first + count; slot++) stamps[slot]!++;
    },
  };
  const tracker = new CacheTracker(
    {
      bytesMax,
      observeLocks: () => () => {},
      mayCache: () => !state.isLocked,
      collectedExpiryMs: () => state.collectedMs,
      peek: () => state.latest,
    },
    file as StampWriter,
    (update) => (update.type === 'clear' ? cached.clear() : cached.set(update.key, update)),
  );
  const read = (own = location, item = state.latest) => tracker.read(own, async () => item);
  return {
    state,
    cached,
    tracker,
    read,
    async readTwice(own = location, item = state.latest) {
      await read(own, item);
      await read(own, item);
    },
    write(item: Item) {
      tracker.onLocked(location.recordKey);
      state.latest = item;
      tracker.onUnlocked(location.recordKey);
    },
    /** Returns the version that the client would read from its cache, or `null`. */
    validVersion() {
      const found = cached.get(location.recordKey);
      return found !== undefined && stamps[found.slot] === found.stamp
        ? found.item.itemVersion
        : null;
    },
  };
}

test('client cache: an item is cached from its second read until a write locks its key', async (t) => {
  const { tracker, read, validVersion } = open();
  await read();
  t.is(validVersion(), null);
  await read();
  t.is(validVersion(), 1);
  tracker.onLocked(location.recordKey);
  t.is(validVersion(), null);
});

test('the result of a read that overlaps a write or a clear is not cached', async (t) => {
  const overlaps: Record<string, (opened: ReturnType<typeof open>) => () => void> = {
    'a write that started earlier': ({ state }) => {
      state.isLocked = true;
      return () => Object.assign(state, { isLocked: false });
    },
    // The new value is too large to be pushed, so only the read could fill the cache.
    'a write during the read':
      ({ write }) =>
      () =>
        write(itemOf(2, VALUE_BYTES_MAX + 1)),
    'a clear during the read':
      ({ tracker }) =>
      () =>
        tracker.clear(),
  };
  for (const [title, prepare] of Object.entries(overlaps)) {
    const opened = open();
    await opened.read();
    const during = prepare(opened);
    const read = opened.read();
    during();
    await read;
    t.is(opened.validVersion(), null, title);
  }
});

test('client cache: the host pushes changes only while the client keeps requesting the item', async (t) => {
  const { tracker, read, readTwice, write, validVersion } = open();
  await readTwice();
  for (let itemVersion = 2; itemVersion < 20; itemVersion++) {
    tracker.onWrite(location);
    write(itemOf(itemVersion));
    t.is(validVersion(), itemVersion);
  }
  await read();
  for (let count = 1; count <= PUSH_COUNT_MAX + 1; count++) {
    write(itemOf(100 + count));
    t.is(validVersion(), count <= PUSH_COUNT_MAX ? 100 + count : null);
  }
  await read();
  t.is(validVersion(), null, 'an item that changes too often is not cached again at once');
  await read();
  t.not(validVersion(), null);
});

test('the cache is limited in items and in bytes, and evicted items are invalid', async (t) => {
  for (const [count, size] of [
    [SLOT_COUNT + 10, 1],
    [CACHE_BYTES_MAX / VALUE_BYTES_MAX + 10, VALUE_BYTES_MAX],
  ] as const) {
    const { cached, readTwice, validVersion } = open();
    await readTwice();
    const first = cached.get(location.recordKey)!;
    const item = itemOf(1, size);
    for (let index = 0; index < count; index++) await readTwice(locationOf(`${index}`), item);
    t.true(cached.size > 0 && cached.size < 20, `${cached.size} items`);
    // The client may not have received the update that clears its cache.
    cached.set(first.key, first);
    t.is(validVersion(), null);
  }
});

test('the byte limit also holds when the values of tracked items grow', async (t) => {
  const { cached, read } = open();
  const count = CACHE_BYTES_MAX / VALUE_BYTES_MAX + 1;
  const locations = Array.from({ length: count }, (_, index) => locationOf(String(index)));
  for (const own of locations) await read(own);
  for (const own of locations) await read(own, itemOf(2, VALUE_BYTES_MAX));
  t.true(cached.size * VALUE_BYTES_MAX <= CACHE_BYTES_MAX);
});

test("a client's cache is no larger than that of a host with a small memory budget", async (t) => {
  const { cached, readTwice } = open(10_000);
  for (let index = 0; index < 25; index++) await readTwice(locationOf(`${index}`), itemOf(1, 1000));
  t.true(cached.size > 0 && cached.size < 10, `${cached.size} items`);
});

test('index entries are not cached', async (t) => {
  const { cached, readTwice } = open();
  await readTwice({ ...location, recordKey: `${INDEXED_PREFIX}entry` as RecordKey });
  t.is(cached.size, 0);
});

test('client cache: if the invalidation file fails, a write waits for the lease to expire, and caching stops', async (t) => {
  const { state, cached, readTwice, write } = open();
  await readTwice();
  state.isFileBroken = true;
  const startMs = performance.now();
  write(itemOf(2));
  t.true(performance.now() - startMs >= LEASE_MS);
  await readTwice();
  t.is(cached.size, 0);
});

test('client cache: caching stops if the invalidation file fails while a full cache is cleared', async (t) => {
  const { state, cached, tracker, readTwice } = open();
  for (let index = 0; index < SLOT_COUNT; index++) tracker.onRequest(locationOf(String(index)));
  state.isFileBroken = true;
  await readTwice();
  t.is(cached.size, 0);
});

test('an item that the nodes may have garbage-collected before its expiry is not cached', async (t) => {
  const { state, tracker, readTwice, validVersion } = open();
  state.latest = { ...itemOf(1), expiresMs: 5000 };
  await readTwice();
  tracker.clearIfCollectedEarly(1000);
  t.is(validVersion(), 1);
  state.collectedMs = 5000;
  tracker.clearIfCollectedEarly(1000);
  await readTwice();
  t.is(validVersion(), null);
});

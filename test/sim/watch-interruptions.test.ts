/** Watches while nodes are away, while others are quicker, and at their limits, in virtual time. */

import { getEventListeners } from 'node:events';
import test from 'ava';
import type { Client } from '../../lib/api/client/client.ts';
import { type NewValue, REMOVAL } from '../../lib/api/map/item-change.ts';
import { Sequencer } from '../../lib/api/map/sequencer.ts';
import { run } from '../../lib/api/map/steps.ts';
import { ItemWatches } from '../../lib/api/map/watch/item-watches.ts';
import {
  keyAfter,
  mapPrefix,
  type PartitionId,
  type RecordKey,
} from '../../lib/core/base/address.ts';
import type { ClusterMap, ItemChanges } from '../../lib/index.ts';
import { atEachMoment, endOf, openSmallCluster, outage } from '../helpers/cluster/interruptions.ts';
import { replaceSequencer } from '../helpers/cluster/replace-sequencer.ts';

function open(limits: object = {}) {
  const cluster = openSmallCluster();
  return { cluster, ...replaceSequencer(cluster, limits), map: cluster.map<number>('m') };
}

/** Reads a watch. `told` has `a is 1` for an item that was there, and `a: 1 2` for a change. */
function follow(changes: ItemChanges<number>) {
  const told: string[] = [];
  const read = async () => {
    for await (const { key, before, value, isInitial } of changes) {
      told.push(isInitial ? `${key} is ${value}` : `${key}: ${before} ${value}`);
    }
  };
  return { told, ended: endOf(read()), close: () => changes.return() };
}

const keysOf = (count: number) => Array.from({ length: count }, (_, index) => `k${index + 10}`);

function setAll(map: ClusterMap<number>, keys: readonly string[]): Promise<void> {
  return map.setMany(keys.map((key) => [key, 1]));
}

// ------------------------------------------------------------------------------- outages

test('an item that expires during an outage is told when the nodes are back', async (t) => {
  const { cluster, map } = open();
  await cluster.settle(map.set('a', 1, { ttlMs: 200 }));
  const { told } = follow(map.watch());
  await cluster.run(100);
  await outage(cluster);
  t.deepEqual(told, ['a: 1 undefined']);
});

test('a watch that begins during an outage learns when its items expire', async (t) => {
  const { cluster, map } = open();
  await cluster.settle(map.set('during', 1, { ttlMs: 200 }));
  await cluster.settle(map.set('after', 2, { ttlMs: 10_000 }));
  let told: readonly string[] = [];
  await outage(cluster, () => ({ told } = follow(map.watch())));
  await cluster.run(2000);
  t.deepEqual(told, ['during: 1 undefined', 'after: 2 undefined']);
});

test('a change that an outage interrupts is told once if it has taken effect', async (t) => {
  const ends = await atEachMoment(async (interrupt, moment) => {
    const { cluster, map } = open();
    await cluster.settle(setAll(map, ['a', 'b', 'c']));
    const { told } = follow(map.watch());
    const both = cluster.transaction(
      [
        [map, 'b'],
        [map, 'c'],
      ],
      () => [2, 2],
    );
    await interrupt(cluster, Promise.all([map.set('a', 2), both]));
    const toldAlone = told.toSorted();
    const changed: string[] = [];
    for (const key of ['a', 'b', 'c']) {
      if ((await cluster.settle(map.get(key))) === 2) changed.push(`${key}: 1 2`);
    }
    t.deepEqual(toldAlone, changed, moment);
  });
  t.true(ends.size > 1);
});

test('a list that an outage interrupts ends its watch, and the next watch lists all', async (t) => {
  const keys = keysOf(6);
  const listed = keys.map((key) => `${key} is 1`);
  const ends = await atEachMoment(async (interrupt, moment) => {
    const { cluster, map, items } = open();
    await cluster.settle(setAll(map, keys));
    const changes = map.watch({ initial: true });
    const readAll = async () => {
      for (const _ of keys)
        if ((await changes.next()).done) t.fail(`it ends without an error, ${moment}`);
    };
    if ((await interrupt(cluster, readAll())) === 'ok') await changes.return();
    t.is(items.watchCount, 0, moment);
    const { told } = follow(map.watch({ initial: true }));
    await cluster.run(100);
    t.deepEqual(told.sort(), listed, moment);
  });
  t.true(ends.size > 1);
});

// ------------------------------------------------------------------------------- somebody is quicker

test('an item that is stored but not acknowledged yet is listed once it is', async (t) => {
  const { cluster, map, delays } = open();
  await cluster.settle(map.set('a', 1));
  delays.answer = () => 50;
  const written = map.set('a', 2);
  await cluster.run(10);
  const { told } = follow(map.watch({ initial: true }));
  await cluster.settle(written);
  await cluster.settle(map.set('a', 3));
  t.deepEqual(told, ['a is 2', 'a: 2 3']);
});

test('a delete that is stored but not acknowledged yet is no news for a list without its item', async (t) => {
  for (const isTogether of [true, false]) {
    const { cluster, map, delays } = open();
    const keys = keysOf(8);
    await cluster.settle(setAll(map, [...keys, 'stays']));
    delays.answer = (key) => (/k\d\d$/.test(key) ? 100 : 0);
    const deleted: Promise<unknown> = isTogether
      ? cluster.transaction(
          keys.map((key) => [map, key] as const),
          () => keys.map(() => undefined),
        )
      : Promise.all(keys.map((key) => map.delete(key)));
    await cluster.run(20);
    const { told } = follow(map.watch({ initial: true }));
    await cluster.settle(deleted);
    await cluster.run(100);
    t.deepEqual(told, ['stays is 1']);
  }
});

test('a watch learns the ends itself if the watch that was reading them ends first', async (t) => {
  const { cluster, map } = open();
  await cluster.settle(map.set('a', 1, { ttlMs: 200 }));
  const first = follow(map.watch());
  const { told } = follow(map.watch());
  await first.close();
  await cluster.run(300);
  t.deepEqual(told, ['a: 1 undefined']);
});

test('an end is told although an earlier watch has found none among these keys', async (t) => {
  // The write comes after that watch has read the keys, or while its pages are on their way.
  for (const pageMs of [0, 50]) {
    const { cluster, map, delays } = open();
    // Without it no watch would have to read the keys.
    await cluster.settle(map.set('other', 1, { ttlMs: 60_000 }));
    delays.pageMs = pageMs;
    const earlier = follow(map.watch({ key: 'a' }));
    await cluster.run(20);
    await cluster.settle(map.set('a', 1, { ttlMs: 200 }));
    await cluster.run(50);
    await earlier.close();
    const { told } = follow(map.watch({ key: 'a' }));
    await cluster.run(300);
    t.deepEqual(told, ['a: 1 undefined'], `pages take ${pageMs} ms`);
  }
});

test('an item that gets more time while its end is read is told at its new end', async (t) => {
  const { cluster, map, delays } = open();
  await cluster.settle(map.set('a', 1, { ttlMs: 100 }));
  delays.pageMs = 50;
  const { told } = follow(map.watch({ key: 'a' }));
  await cluster.run(20);
  await cluster.settle(map.set('a', 2, { ttlMs: 300 }));
  await cluster.run(200);
  t.deepEqual(told, ['a: 1 2']);
  await cluster.run(200);
  t.deepEqual(told, ['a: 1 2', 'a: 2 undefined']);
});

test('an item that expires while it is listed is shown, and then its end', async (t) => {
  const { cluster, map, delays } = open();
  await cluster.settle(map.set('a', 1, { ttlMs: 20 }));
  delays.pageMs = 50;
  const { told } = follow(map.watch({ key: 'a', initial: true }));
  await cluster.run(100);
  t.deepEqual(told, ['a is 1', 'a: 1 undefined']);
});

test('callers that wait for the same watch each get a change of their own', async (t) => {
  const { cluster, map } = open();
  const changes = map.watch();
  const both = Promise.all([changes.next(), changes.next()]);
  for (const value of [1, 2]) await cluster.settle(map.set('a', value));
  t.deepEqual(
    (await cluster.settle(both)).map(({ value }) => value?.value),
    [1, 2],
  );
});

test('the ends that a watch knows do not count for a watch of further keys', async (t) => {
  const { cluster, map } = open();
  const keys = ['a', 'c'];
  for (const key of keys) {
    await cluster.settle(map.set(key, 1, { ttlMs: 200 }));
    const narrow = follow(map.watch({ prefix: 'b' }));
    const single = follow(map.watch({ key: 'x' }));
    await cluster.run(20);
    const { told, close } = follow(map.watch({ prefix: key }));
    await cluster.run(300);
    t.deepEqual(told, [`${key}: 1 undefined`]);
    await Promise.all([narrow.close(), single.close(), close()]);
  }
});

test('a watch tells the ends that an earlier process has written, with and without a list', async (t) => {
  for (const initial of [false, true]) {
    const { cluster, map, items } = open();
    await cluster.settle(map.set('gone', 1, { ttlMs: 10 }));
    await cluster.settle(map.set('a', 1, { ttlMs: 300 }));
    await cluster.settle(items.close()!);
    await cluster.run(20);
    replaceSequencer(cluster);
    const later = cluster.map<number>('m');
    const { told } = follow(later.watch({ initial }));
    await cluster.run(100);
    await cluster.settle(later.set('gone', 2));
    await cluster.run(300);
    const expected = ['gone: undefined 2', 'a: 1 undefined'];
    t.deepEqual(told, initial ? ['a is 1', ...expected] : expected);
  }
});

// ------------------------------------------------------------------------------- what is taken is given back

test('a watch leaves nothing behind, however it ends', async (t) => {
  const { cluster, map, items, counts } = open({ watchBytesMax: 1000 });
  const ways: Record<
    string,
    (changes: ItemChanges<number>, abort: () => void) => Promise<unknown>
  > = {
    returned: (changes) => changes.return(),
    disposed: async (changes) => changes[Symbol.asyncDispose](),
    aborted: (changes, abort) => {
      abort();
      return t.throwsAsync(changes.next(), { code: 'RINGLET_ABORTED' });
    },
    behind: async (changes) => {
      await setAll(map, keysOf(10));
      await t.throwsAsync(changes.next(), { code: 'RINGLET_WATCH_BEHIND' });
    },
  };
  for (const [how, end] of Object.entries(ways)) {
    const controller = new AbortController();
    const changes = map.watch({ signal: controller.signal });
    await cluster.settle(map.set('a', 1, { ttlMs: 100 }));
    t.is(items.watchCount, 1);
    await cluster.settle(end(changes, () => controller.abort()));
    t.is(items.watchCount, 0, how);
    t.deepEqual(getEventListeners(controller.signal, 'abort'), [], how);
    t.true((await changes.next()).done, how);
    const before = { ...counts };
    await cluster.run(200);
    t.deepEqual(counts, before, `${how}: nobody deletes the item that has expired`);
  }
});

test('the sequencer and its watches retain no state of closed watches and completed deletes', async (t) => {
  const { cluster, environment } = open();
  const parts = { ...environment, client: environment.client as Client };
  const sequencer = new Sequencer(parts);
  const watches = new ItemWatches(parts, sequencer, environment.items);
  const settings = sequencer.backgroundSettings(500);
  const recordKey = `${mapPrefix('m')}a` as RecordKey;
  const location = { partition: 0 as PartitionId, recordKey };
  const write = (next: NewValue) =>
    endOf(new Promise((...ends) => run(sequencer.set('set', location, next, settings), ...ends)));
  const range = { from: recordKey, to: keyAfter(recordKey), partition: null };
  const source = watches.open({ ...range, isInitial: false, isLatestOnly: false }, settings);
  await cluster.settle(write(REMOVAL));
  await outage(cluster, () => void write(REMOVAL));
  await cluster.settle(write({ ...REMOVAL, value: Uint8Array.of(1), ttlMs: 60_000 }));
  // This one reads the keys, because a value expires now.
  const other = { ...range, from: mapPrefix('m') as RecordKey };
  const reading = watches.open({ ...other, isInitial: false, isLatestOnly: false }, settings);
  await cluster.run(20);
  for (const one of [source, reading]) one.close();
  t.is(sequencer.changes.listenerCount, 0);
  t.deepEqual(sequencer.unpublishedRemovals, []);
  t.deepEqual(Reflect.get(watches, 'beingRead'), []);
  t.is(Reflect.get(watches, 'expiries').queue.size, 0);
});

test('a watch that ends during an outage does not ask for ends any more', async (t) => {
  const { cluster, map, counts } = open();
  await cluster.settle(map.set('a', 1, { ttlMs: 60_000 }));
  await outage(cluster, async () => {
    const { close } = follow(map.watch());
    await cluster.run(900);
    await close();
    counts.scan = 0;
  });
  t.is(counts.scan, 0);
});

test('the end of one watch leaves the ends of items to the others', async (t) => {
  const { cluster, map } = open();
  const [first, second] = [follow(map.watch()), follow(map.watch())];
  await cluster.settle(map.set('a', 1, { ttlMs: 100 }));
  await first.close();
  await cluster.run(200);
  t.deepEqual(second.told, ['a: undefined 1', 'a: 1 undefined']);
});

test('a cluster that closes ends its watches, and refuses new ones', async (t) => {
  const { cluster, map, items } = open();
  const { ended } = follow(map.watch());
  await cluster.settle(map.set('a', 1));
  await cluster.settle(items.close()!);
  t.is(await cluster.settle(ended), 'ok');
  t.is(await cluster.settle(follow(map.watch()).ended), 'RINGLET_CLOSED');
  t.is(items.watchCount, 0);
});

// ------------------------------------------------------------------------------- limits

test('a list of more than a watch has room for waits for its reader', async (t) => {
  const { cluster, map, counts } = open({ watchBytesMax: 2000 });
  const keys = keysOf(60);
  await cluster.settle(setAll(map, keys));
  const [changes, unread] = [map.watch({ initial: true }), map.watch({ initial: true })];
  await cluster.run(50);
  const { told } = follow(changes);
  await cluster.run(200);
  t.deepEqual(
    told.sort(),
    keys.map((key) => `${key} is 1`),
  );
  await unread.return();
  counts.scan = 0;
  await cluster.run(50);
  t.is(counts.scan, 0, 'the list of a watch that has ended does not go on');
});

test('of more ends than a watch remembers each is told', async (t) => {
  for (const count of [9, 40]) {
    const { cluster, map, counts } = open({ watchExpiryCountMax: 8 });
    const readers = [follow(map.watch()), follow(map.watch())];
    const keys = keysOf(count);
    for (const [index, key] of keys.entries()) {
      await cluster.settle(map.set(key, 1, { ttlMs: 500 + 20 * index }));
    }
    await cluster.run(2000);
    for (const { told } of readers) {
      t.deepEqual(
        told.slice(count),
        keys.map((key) => `${key}: 1 undefined`),
      );
    }
    counts.scan = 0;
    await cluster.run(200);
    t.is(counts.scan, 0, 'nothing is left to ask for');
  }
});

test('keys without ends are read once, until 64 other ranges have been', async (t) => {
  const { cluster, map, counts } = open();
  await cluster.settle(map.set('other', 1, { ttlMs: 60_000 }));
  const isRead = async (key: string) => {
    counts.scan = 0;
    const { close } = follow(map.watch({ key }));
    await cluster.run(5);
    await close();
    return counts.scan > 0;
  };
  const [first, ...others] = keysOf(64);
  for (const key of [first!, ...others]) t.true(await isRead(key));
  t.false(await isRead(first!));
  t.true(await isRead('last'));
  t.true(await isRead(first!));
});

test('ends are told in each of more maps than are remembered', async (t) => {
  const cluster = openSmallCluster({ nodes: 1 });
  const maps = keysOf(1026).map((name) => cluster.map<number>(name));
  await cluster.settle(Promise.all(maps.map((map) => map.set('a', 1, { ttlMs: 200 }))));
  const readers = [maps[0]!, ...maps.slice(-2)].map((map) => follow(map.watch()));
  await cluster.run(300);
  for (const { told } of readers) t.deepEqual(told, ['a: 1 undefined']);
});

/**
 * Tests the queue of a watch's unread changes: its memory limit, coalescing, and the initial scan.
 */
import test from 'ava';
import type { PartitionId, RecordKey } from '../../../lib/core/base/address.ts';
import { ChangeQueue } from '../../../lib/maps/contract/store/change-queue.ts';
import type { StoredChange } from '../../../lib/maps/contract/store/change-source.ts';
import { ItemWatch } from '../../../lib/maps/sequencer/watch/item-watch.ts';

const BEHIND = { code: 'RINGLET_WATCH_BEHIND' };
/** The size of a change with a one-letter key, excluding its values. */
const EMPTY_BYTES = 201;

function changeOf(
  key: string,
  bytes: number | null,
  beforeBytes: number | null = null,
): StoredChange {
  const filled = (size: number | null) => (size === null ? null : new Uint8Array(size));
  const item = { itemVersion: 1, value: filled(bytes), expiresMs: Number.POSITIVE_INFINITY };
  return { recordKey: key as RecordKey, item, before: filled(beforeBytes), isInitial: false };
}

function open(bytesMax: number, isLatestOnly = false) {
  const ends: unknown[] = [];
  const queue = new ChangeQueue({ bytesMax, isLatestOnly, onEnd: () => ends.push(null) });
  const takeKeys = async () => (await queue.take())?.map(({ recordKey }) => recordKey as string);
  return { queue, ends, takeKeys };
}

for (const isLatestOnly of [false, true]) {
  const which = isLatestOnly ? 'the latest changes' : 'all changes';

  test(`watch: the buffer for ${which} regains its full capacity after it is read`, async (t) => {
    const { queue, takeKeys } = open(2 * (EMPTY_BYTES + 100), isLatestOnly);
    for (let round = 0; round < 10; round++) {
      t.true(queue.hasRoom);
      const keys = round % 2 === 0 ? ['a', 'b'] : ['b', 'a'];
      for (const key of keys) queue.add(changeOf(key, 60, 40));
      t.false(queue.hasRoom);
      t.deepEqual(await takeKeys(), keys);
    }
  });

  test(`backpressure: a watch of ${which} closes exactly once when its buffer is one byte over the limit`, async (t) => {
    for (const tooLarge of [changeOf('a', 61, 40), changeOf('a', 60, 41), changeOf('ab', 60, 40)]) {
      const { queue, ends } = open(EMPTY_BYTES + 100, isLatestOnly);
      queue.add(tooLarge);
      queue.add(changeOf('b', 1));
      queue.close(null);
      await t.throwsAsync(queue.take(), BEHIND);
      t.is(ends.length, 1);
    }
  });
}

test('watch: a coalesced change replaces the queued one and keeps its previous value', async (t) => {
  const { queue } = open(EMPTY_BYTES + 100, true);
  queue.add({ ...changeOf('a', 10, 40), isInitial: true });
  for (let round = 0; round < 10; round++) queue.add(changeOf('a', 60, 500));
  t.deepEqual(await queue.take(), [{ ...changeOf('a', 60, 40), isInitial: true }]);
  queue.add(changeOf('a', 10, 40));
  queue.add(changeOf('a', 61));
  await t.throwsAsync(queue.take(), BEHIND);
});

test('watch: latestOnly omits an item that was created and then deleted', async (t) => {
  const { queue, takeKeys } = open(1000, true);
  for (const change of [changeOf('a', 1), changeOf('b', null, 1), changeOf('a', null, 1)]) {
    queue.add(change);
  }
  t.deepEqual(await takeKeys(), ['b']);
});

test('watch: a queued change does not retain a larger backing buffer', async (t) => {
  const part = new Uint8Array(100_000).subarray(0, 10);
  const plain = changeOf('a', 0);
  for (const count of [1, 2]) {
    const { queue } = open(1000, true);
    for (let added = 0; added < count; added++) {
      queue.add({ ...plain, item: { ...plain.item, value: part }, before: part });
    }
    const [{ item, before }] = (await queue.take()) as [StoredChange];
    t.deepEqual([item.value!.buffer.byteLength, before!.buffer.byteLength], [10, 10]);
  }
});

const locationOf = (key: string) => ({ partition: 1 as PartitionId, recordKey: key as RecordKey });

/** Returns a watch whose initial scan is in its first step. */
function openList() {
  const opened = open(1_000_000);
  const range = { from: 'a' as RecordKey, to: 'z' as RecordKey };
  const watch = new ItemWatch(range, opened.queue, false, 0);
  watch.beginStep();
  const change = (key: string) => watch.onChange(changeOf(key, 1), locationOf(key), false);
  const list = (key: string, isChanging: boolean) =>
    watch.list(changeOf(key, 1), locationOf(key), isChanging);
  return { ...opened, watch, change, list };
}

test('watch: a change during the initial scan is reported, skipped or reread, depending on the scan position', async (t) => {
  const { watch, change, list, takeKeys } = openList();
  list('b', false);
  change('a');
  change('x');
  watch.mayMiss(locationOf('b'));
  change('b');
  change('c');
  list('c', false);
  list('d', true);
  change('d');
  t.deepEqual(await takeKeys(), ['b', 'a', 'b']);
  t.deepEqual(watch.endStep(false), ['c', 'd'].map(locationOf));
  change('cc');
  change('e');
  watch.show(changeOf('c', 1));
  watch.show(changeOf('d', null));
  change('d');
  t.deepEqual(await takeKeys(), ['cc', 'c', 'd']);
  watch.beginStep();
  change('f');
  t.deepEqual(watch.endStep(true), [locationOf('f')]);
  change('y');
  t.deepEqual(await takeKeys(), ['y']);
});

test('a watch fails if more than 100,000 items have to be reread', async (t) => {
  const { queue, watch } = openList();
  const stored = changeOf('k', 1);
  const change = (index: number) =>
    watch.onChange(
      stored,
      { partition: 1 as PartitionId, recordKey: `k${index}` as RecordKey },
      false,
    );
  for (let index = 0; index < 100_000; index++) change(index);
  t.false(queue.hasEnded);
  change(100_000);
  t.true(queue.hasEnded);
  await t.throwsAsync(queue.take(), BEHIND);
});

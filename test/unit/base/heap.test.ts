/** Compares the heap with a sorted array, and tests the deadlines that it orders. */
import { fc, testProp } from '@fast-check/ava';
import test from 'ava';
import { Deadlines } from '../../../lib/core/base/deadlines.ts';
import { Heap, type HeapNode } from '../../../lib/core/base/heap.ts';
import '../../helpers/runner/same-cases.ts';

testProp(
  'the first item has the lowest priority, and was added first among those',
  [fc.array(fc.tuple(fc.boolean(), fc.nat(20)), { size: 'large' })],
  (t, operations) => {
    const heap = new Heap<null>();
    const sorted: HeapNode<null>[] = [];
    for (const [isRemoval, number] of operations) {
      if (!isRemoval || number >= sorted.length) sorted.push(heap.add(number, null));
      else for (const node of sorted.splice(number, 1)) heap.delete(node);
      sorted.sort((one, other) => one.priority - other.priority);
    }
    for (const node of sorted) {
      t.is(heap.first, node);
      heap.delete(node);
      heap.delete(node);
    }
    t.is(heap.size, 0);
  },
);

test('a deadline that is due does not examine the other ones', async (t) => {
  const count = 1000;
  let [nowMs, readCount] = [0, 0];
  const { promise, resolve } = Promise.withResolvers<void>();
  const deadlines = new Deadlines({
    get nowMs(): number {
      readCount++;
      return nowMs;
    },
    sleep: () => Promise.resolve().then(() => void nowMs++),
  });
  for (let endMs = 1; endMs <= count; endMs++)
    deadlines.add(endMs, endMs === count ? resolve : () => {});
  await promise;
  t.true(readCount < 10 * count, `${readCount}`);
});

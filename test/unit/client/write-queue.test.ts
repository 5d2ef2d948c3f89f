/** Requests that are aborted while they wait for others of the same key. */
import test from 'ava';
import { type QueuedWrite, WriteQueue } from '../../../lib/client/write-queue.ts';
import type { RecordKey } from '../../../lib/core/base/address.ts';

const key = 'k' as RecordKey;

function turnOf(signal: AbortSignal | null = null): QueuedWrite {
  return { operation: 'set', timeoutMs: 1000, signal, bytes: 1 };
}

test('aborting a write just as it leaves the queue does not block later writes', async (t) => {
  const queue = new WriteQueue({ nowMs: 0, sleep: async () => {} });
  const controller = new AbortController();
  const first = Promise.withResolvers<string>();
  const ends = [
    queue.run(key, turnOf(), () => first.promise),
    queue.run(key, turnOf(controller.signal), async () => 'second'),
  ];
  first.resolve('first');
  // The first request has ended, and the second has not begun.
  queueMicrotask(() => {
    ends.push(queue.run(key, turnOf(), async () => 'third'));
    controller.abort();
  });
  await ends[0];
  const late = new Promise((resolve) => setImmediate(resolve, 'never begun'));
  t.deepEqual(await Promise.all(ends.slice(0, 2)), ['first', 'second']);
  t.is(await Promise.race([ends[2], late]), 'third');
});

test('backpressure: in-flight writes count toward the byte limit of the write queue', async (t) => {
  const queue = new WriteQueue({ nowMs: 0, sleep: async () => {} }, 2);
  const first = Promise.withResolvers<void>();
  const run = (name: string) => queue.run(name as RecordKey, turnOf(), () => first.promise);
  const ends = [run('a'), run('b')];
  await t.throwsAsync(run('c'), { code: 'RINGLET_OVERLOADED' });
  first.resolve();
  await Promise.all(ends);
  await t.notThrowsAsync(run('c'));
});

test('completed, failed and aborted writes all release their write queue capacity', async (t) => {
  const queue = new WriteQueue({ nowMs: 0, sleep: async () => {} }, 4);
  const ends: (() => Promise<unknown>)[] = [
    async () => 'done',
    () => Promise.reject(new Error('failed')),
    () => {
      throw new Error('failed at once');
    },
  ];
  for (let round = 0; round < 40; round++) {
    const controller = new AbortController();
    const requests = ends.map((end) => queue.run(key, turnOf(), end));
    const aborted = queue.run(key, turnOf(controller.signal), async () => 'never');
    controller.abort();
    const outcomes = await Promise.allSettled([...requests, aborted]);
    const codes = outcomes.map((outcome) => outcome.status === 'rejected' && outcome.reason.code);
    t.deepEqual(codes, [false, undefined, undefined, 'RINGLET_ABORTED'], `round ${round}`);
  }
});

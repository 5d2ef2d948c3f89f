/** Tests the per-key lock queue: ordering, limits, timeouts and cancellation. */
import { getEventListeners } from 'node:events';
import test from 'ava';
import { type Caller, KeyQueue } from '../../../lib/core/base/key-queue.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import { sleepOf } from '../../../lib/core/base/time.ts';
import { isRingletError } from '../../../lib/core/errors.ts';
import { seed } from '../../helpers/runner/seed.ts';

/** A clock whose timers fire slightly early, as Node.js timers do. */
class EarlyTimers {
  nowMs = 0.9;
  private tasks: { readonly atMs: number; readonly task: () => void }[] = [];

  readonly sleep = sleepOf((durationMs, task) => {
    this.tasks.push({ atMs: this.nowMs + durationMs - 0.7, task });
  });

  runUntil(endMs: number): void {
    for (;;) {
      const [next] = this.tasks.toSorted((a, b) => a.atMs - b.atMs);
      if (next === undefined || next.atMs > endMs) break;
      this.tasks = this.tasks.filter((one) => one !== next);
      this.nowMs = next.atMs;
      next.task();
    }
    this.nowMs = endMs;
  }
}

/** Creates a queue that logs each outcome: the caller that acquired its keys, or an error code. */
function openQueue(limits: { readonly waitingCountMax?: number; readonly bytesMax?: number } = {}) {
  const time = new EarlyTimers();
  const queue = new KeyQueue({ time, ...limits });
  const log: unknown[] = [];
  const take = (name: unknown, keys = ['k'], caller: Partial<Caller> = {}) =>
    queue.acquire(
      keys,
      { operation: 'update', ...caller },
      () => log.push(name),
      (error) => log.push(isRingletError(error) && error.definite ? error.code : error),
    );
  return { time, queue, log, take };
}

test('a lock waiter times out at its deadline even if timers fire early', (t) => {
  const { time, log, take } = openQueue();
  take(0);
  for (const endMs of [30, 10, 20, 20.5]) take(1, ['k'], { endMs });
  for (const [nowMs, count] of [
    [9, 0],
    [13, 1],
    [24, 3],
    [34, 4],
  ] as const) {
    time.runUntil(nowMs);
    t.deepEqual(log, [0, ...new Array(count).fill('RINGLET_TIMEOUT')]);
  }
});

test('backpressure: a key lock is granted in FIFO order, and a full queue rejects new waiters [slow]', (t) => {
  const { time, queue, log, take } = openQueue();
  const aborter = new AbortController();
  take(0);
  take(1);
  take(2, ['k'], { endMs: 10 });
  take(3, ['k'], { signal: aborter.signal });
  time.runUntil(20);
  aborter.abort();
  take(4, ['k'], { signal: aborter.signal });
  for (let count = 0; count < 2; count++) queue.release(['k']);
  t.true(queue.isIdle);
  t.deepEqual(log.splice(0), [0, 'RINGLET_TIMEOUT', 'RINGLET_ABORTED', 'RINGLET_ABORTED', 1]);
  const waitingCount = 100_000;
  for (let number = 0; number <= waitingCount + 1; number++) take(number);
  t.deepEqual(log, [0, 'RINGLET_OVERLOADED']);
  for (let number = 0; number <= waitingCount; number++) queue.release(['k']);
  t.deepEqual(
    log.slice(2),
    Array.from({ length: waitingCount }, (_, index) => index + 1),
  );
});

test('50,000 waiters can release a key lock synchronously without a stack overflow', (t) => {
  const { queue } = openQueue();
  let count = 0;
  const onFailed = () => t.fail('a waiter was rejected');
  t.true(queue.tryAcquire(['k']));
  for (let number = 0; number < 50_000; number++) {
    const begin = () => {
      count++;
      queue.release(['k']);
    };
    queue.acquire(['k'], { operation: 'set' }, begin, onFailed);
  }
  queue.release(['k']);
  t.is(count, 50_000);
  t.true(queue.isIdle);
});

test('the abort listener is removed when a waiter acquires its lock', (t) => {
  const { queue, log, take } = openQueue();
  const { signal } = new AbortController();
  take(0);
  take(1, ['k'], { signal });
  t.is(getEventListeners(signal, 'abort').length, 1);
  queue.release(['k']);
  t.deepEqual(log, [0, 1]);
  t.is(getEventListeners(signal, 'abort').length, 0);
});

test('a multi-key waiter starts only with all its locks, and releases them if it is aborted', (t) => {
  const { queue, log, take } = openQueue();
  const aborter = new AbortController();
  take('a', ['a']);
  take('b', ['b']);
  take('ab', ['a', 'b', 'c'], { signal: aborter.signal });
  take('ba', ['b', 'a']);
  take('c', ['c']);
  queue.release(['a']);
  t.deepEqual(log, ['a', 'b'], 'waiters are served in FIFO order');
  aborter.abort();
  t.deepEqual(log, ['a', 'b', 'RINGLET_ABORTED', 'c']);
  queue.release(['b']);
  t.deepEqual(log.slice(4), ['ba']);
  queue.release(['a', 'b']);
  queue.release(['c']);
  t.true(queue.isIdle);
});

test('backpressure: the bytes waiting for a key lock are limited, but one value is always admitted', (t) => {
  const { queue, log, take } = openQueue({ bytesMax: 10 });
  take(0);
  take(1, ['k'], { bytes: 100 });
  take(2, ['k'], { bytes: 1 });
  take(3);
  t.deepEqual(log.splice(0), [0, 'RINGLET_OVERLOADED']);
  queue.release(['k']);
  take(4, ['k'], { bytes: 1 });
  queue.release(['k']);
  queue.release(['k']);
  t.deepEqual(log, [1, 3, 4]);
});

test('when a lock holder fails, waiters that have exceeded stallTimeoutMs time out', (t) => {
  const { time, queue, log, take } = openQueue();
  take(0);
  take(1, ['k'], { stallTimeoutMs: 100 });
  take(2, ['k'], { stallTimeoutMs: 300 });
  take(3, ['k'], { stallTimeoutMs: 300 });
  time.runUntil(90);
  queue.release(['k'], true);
  t.deepEqual(log.splice(0), [0, 1], 'the waiter has not exceeded its timeout yet');
  time.runUntil(200);
  queue.release(['k']);
  time.runUntil(400);
  queue.release(['k'], true);
  t.deepEqual(log.splice(0), [2, 3], 'there was a success in between');
  take(4, ['k'], { stallTimeoutMs: 300 });
  take(5);
  time.runUntil(701);
  queue.release(['k'], true);
  t.deepEqual(log, ['RINGLET_TIMEOUT', 5]);
});

test(`key locks are mutually exclusive and deadlock-free under random calls (seed ${seed})`, (t) => {
  const random = new Prng(seed);
  const { time, queue } = openQueue();
  const holders = new Set<string>();
  const under: { readonly keys: string[] }[] = [];
  let openCount = 0;
  const begin = (keys: string[]) => {
    for (const key of keys) {
      if (holders.has(key)) t.fail(`the lock on ${key} has two holders`);
      holders.add(key);
    }
    under.push({ keys });
  };
  const end = () => {
    const [{ keys }] = under.splice(random.int(under.length), 1) as [{ keys: string[] }];
    for (const key of keys) holders.delete(key);
    openCount--;
    queue.release(keys, random.chance(0.2));
  };
  for (let step = 0; step < 20_000; step++) {
    if (random.chance(0.5)) {
      const keys = ['a', 'b', 'c', 'd'].filter(() => random.chance(0.4));
      if (keys.length === 0) continue;
      const aborter = new AbortController();
      const caller = {
        operation: 'set',
        endMs: random.chance(0.3) ? time.nowMs + 20 * random.float() : Number.POSITIVE_INFINITY,
        stallTimeoutMs: random.chance(0.2) ? 5 : Number.POSITIVE_INFINITY,
        signal: aborter.signal,
      };
      openCount++;
      queue.acquire(
        keys,
        caller,
        () => begin(keys),
        () => openCount--,
      );
      if (random.chance(0.1)) aborter.abort();
    } else if (under.length > 0) end();
    if (random.chance(0.2)) time.runUntil(time.nowMs + 3 * random.float());
  }
  while (under.length > 0) end();
  t.is(openCount, 0);
  t.true(queue.isIdle);
});

/** Tests the helpers that limit concurrency. */
import test from 'ava';
import { inBatches, inParallel } from '../../../lib/core/base/parallel.ts';
import { TaskSlots } from '../../../lib/core/base/task-slots.ts';

/** Tasks that the test completes explicitly. */
class Tasks {
  readonly begun: number[] = [];
  private readonly ends = new Map<number, (error?: Error) => void>();

  readonly run = (item: number): Promise<void> => {
    this.begun.push(item);
    return new Promise((resolve, reject) => {
      this.ends.set(item, (error) => (error === undefined ? resolve() : reject(error)));
    });
  };

  async end(item: number, error?: Error): Promise<void> {
    this.ends.get(item)!(error);
    await new Promise(setImmediate);
  }
}

test('inParallel fills its concurrency limit and starts the next task when one finishes', async (t) => {
  const tasks = new Tasks();
  const all = inParallel([1, 2, 3, 4], 2, tasks.run);
  t.deepEqual(tasks.begun, [1, 2]);
  await tasks.end(2);
  t.deepEqual(tasks.begun, [1, 2, 3]);
  await tasks.end(3);
  await tasks.end(4);
  t.deepEqual(tasks.begun, [1, 2, 3, 4]);
  let hasEnded = false;
  const end = all.then(() => {
    hasEnded = true;
  });
  await new Promise(setImmediate);
  t.false(hasEnded);
  await tasks.end(1);
  await end;
  t.true(hasEnded);
});

test('inParallel starts no task and consumes no item after a failure', async (t) => {
  const tasks = new Tasks();
  const taken: number[] = [];
  function* items() {
    for (let item = 1; item <= 9; item++) {
      taken.push(item);
      yield item;
    }
  }
  const all = t.throwsAsync(inParallel(items(), 3, tasks.run), { message: 'broken' });
  await tasks.end(2, new Error('broken'));
  await all;
  await tasks.end(1);
  await tasks.end(3);
  t.deepEqual(taken, [1, 2, 3]);
  t.deepEqual(tasks.begun, taken);
});

test('inParallel passes each task its index, and runs nothing for empty input', async (t) => {
  const seen: [string, number][] = [];
  await inParallel(new Set(['a', 'b', 'c']), 8, async (item, index) => {
    seen.push([item, index]);
  });
  t.deepEqual(seen, [
    ['a', 0],
    ['b', 1],
    ['c', 2],
  ]);
  await inParallel([], 8, () => Promise.reject(new Error('there is nothing to do')));
});

test('inBatches splits a stream into batches of the given size', async (t) => {
  async function* values(count: number) {
    for (let value = 0; value < count; value++) yield value;
  }
  const cut = async (count: number) => {
    const parts: number[][] = [];
    for await (const part of inBatches(values(count), 2)) parts.push(part);
    return parts;
  };
  t.deepEqual(await cut(0), []);
  t.deepEqual(await cut(4), [
    [0, 1],
    [2, 3],
  ]);
  t.deepEqual(await cut(3), [[0, 1], [2]]);
});

test('a full semaphore blocks acquire until a permit is released', async (t) => {
  const slots = new TaskSlots(2);
  await slots.acquire();
  await slots.acquire();
  const order: string[] = [];
  const third = slots.acquire().then(() => order.push('taken'));
  await new Promise(setImmediate);
  order.push('given back');
  slots.release();
  await third;
  t.deepEqual(order, ['given back', 'taken']);
  slots.release();
  slots.release();
  await slots.allReleased();
});

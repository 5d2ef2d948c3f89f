/** The sliding window of bulk writes. */
import { setImmediate } from 'node:timers/promises';
import test from 'ava';
import { runInWindow, startInWindow } from '../../../lib/core/base/sliding-window.ts';

test('a task starts as soon as the count and the size of the window allow it', async (t) => {
  const running: (() => void)[] = [];
  const options = { countMax: 3, bytesMax: 10, bytesOf: (bytes: number) => bytes };
  const call = startInWindow([1, 1, 1, 20, 1], options, (_, onDone) => running.push(onDone));
  t.is(running.length, 3);
  const startedCounts = [1, 0, 2, 3, 4].map((index) => {
    running[index]!();
    return running.length;
  });
  t.deepEqual(startedCounts, [4, 4, 4, 5, 5]);
  await call;
});

test('tasks that complete synchronously do not overflow the stack', async (t) => {
  await t.notThrowsAsync(
    startInWindow(new Array(30_000), { countMax: 1 }, (_, onDone) => onDone()),
  );
});

test('a failure waits for the tasks in flight and for the cleanup of the source', async (t) => {
  const events: string[] = [];
  async function* tasks(): AsyncGenerator<string> {
    try {
      yield* ['slow', 'failing', 'unused'];
    } finally {
      await setImmediate();
      events.push('closed');
    }
  }
  const call = runInWindow(tasks(), { countMax: 2 }, async (task) => {
    if (task === 'failing') throw new Error(task);
    await setImmediate();
    events.push(task);
  });
  await t.throwsAsync(call, { message: 'failing' });
  t.deepEqual(events, ['slow', 'closed']);
});

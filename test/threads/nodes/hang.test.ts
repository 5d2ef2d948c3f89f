/**
 * Tests threads that hang. Requests time out, the thread is terminated after `controlTimeoutMs`, and `close`
 * does not wait forever.
 */
import test from 'ava';
import { string } from '../../../lib/index.ts';
import {
  keysOf,
  openThreads,
  outcomeAtDeadline,
  outcomeOf,
} from '../../helpers/cluster/cluster-threads.ts';
import { faultyThreads, injectFault } from '../../helpers/cluster/thread-faults.ts';
import { WAIT_MS_MAX, within } from '../../helpers/runner/ask-until.ts';

/** Long enough for a thread to start on a busy machine. */
const CONTROL_TIMEOUT_MS = 8000;
const options = { nodes: 4, threads: 2, controlTimeoutMs: CONTROL_TIMEOUT_MS };

// Serial, because it counts the timers of the whole process.
test.serial(
  'after close(), no timer keeps the process alive, even if a thread exited without responding',
  async (t) => {
    const timerCount = () =>
      process.getActiveResourcesInfo().filter((name) => name === 'Timeout').length;
    const before = timerCount();
    const { cluster, host } = await openThreads(t, options, faultyThreads);
    // One of these updates is queued behind the other, which starts a timer.
    const counts = cluster.map<number>('counts');
    await Promise.all([1, 2].map(() => counts.update('visits', (count = 0) => count + 1)));
    for (const thread of [0, 1]) await injectFault(host, thread, 'silent-stop');
    await cluster.close();
    t.true(timerCount() <= before, `${before} timers before, ${timerCount()} after`);
  },
);

test('requests to a hung thread fail when they time out or when the thread is terminated', async (t) => {
  const { cluster, host, events, nodesOf } = await openThreads(
    t,
    {
      ...options,
      // The test gives up long before this, so only the end of the thread can end these requests.
      requestTimeoutMs: 10 * WAIT_MS_MAX,
    },
    faultyThreads,
  );
  const bucket = cluster.bucket('b', { codec: string });
  const stored = keysOf('stored', 30);
  await Promise.all(stored.map((key) => bucket.put(key, key)));
  await injectFault(host, 1, 'hang');

  const keys = keysOf('key', 30);
  const brief = await Promise.all(
    keys.map((key) => outcomeAtDeadline(200, (short) => bucket.put(key, key, { ...short, w: 3 }))),
  );
  t.deepEqual([...new Set(brief)], ['RINGLET_TIMEOUT indefinite']);

  const patient = Promise.all(keys.map((key) => outcomeOf(bucket.put(key, key, { w: 3 }))));
  t.is((await cluster.stats()).length, 1, 'only the other thread responds');
  for (const reason of await events.members('down', nodesOf(1))) t.regex(reason, /did not respond/);
  const outcomes = new Set(await within(patient, () => events.all));
  t.true(outcomes.has('RINGLET_NODE_STOPPED indefinite'), [...outcomes].join());

  await events.members('up', nodesOf(1));
  for (const key of stored) t.is((await bucket.get(key, { r: 3 })).value, key);
});

test('close() terminates a hung thread after controlTimeoutMs', async (t) => {
  const { cluster, host } = await openThreads(t, options, faultyThreads);
  const bucket = cluster.bucket('b', { codec: string });
  await injectFault(host, 1, 'hang');
  const put = outcomeOf(bucket.put('k', 'v', { w: 3 }));
  const startedMs = performance.now();
  await within(cluster.close(), () => 'close() was called');
  // A busy machine can only make this longer.
  const durationMs = performance.now() - startedMs;
  t.true(durationMs >= CONTROL_TIMEOUT_MS - 50, `${durationMs} ms`);
  t.is(await put, 'RINGLET_INTERRUPTED indefinite');
});

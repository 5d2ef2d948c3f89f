/** The limits on what a queue accepts, stores and keeps in memory. These tests use virtual time. */
import test from 'ava';
import { RingletError } from '../../../lib/core/errors.ts';
import { PrefetchQueue } from '../../../lib/jobs/dispatch/prefetch-queue.ts';
import {
  EMPTY_LIMITER,
  keyLimiterName,
  QUEUE_LIMITER,
} from '../../../lib/jobs/leases-and-limiters.ts';
import { LimiterRules } from '../../../lib/jobs/limiter-rules.ts';
import { checkQueueOptions } from '../../../lib/jobs/options.ts';
import { range, SimulatedJobs } from '../../helpers/jobs/simulated-process.ts';

const waiting = { task: null, state: 'waiting', dueMs: 0, attempts: 0, priority: 0 } as const;
const placeOf = (index: number) => String(index).padStart(6, '0');

test('job options reject times and counts above their upper limits', async (t) => {
  const { queue } = new SimulatedJobs<string>();
  const calls = {
    delayMs: () => queue.add('x', { delayMs: 1e12 }),
    dueMs: () => queue.add('x', { dueMs: 1e14 }),
    keepMs: () => queue.add('x', { keepMs: 1e12 }),
    attemptsMax: () => queue.add('x', { attemptsMax: 1001 }),
    everyMs: () => queue.repeat('a', 'x', { everyMs: 1e12 }),
    concurrency: () => queue.work(() => {}, { concurrency: 1001, signal: AbortSignal.abort() }),
  };
  for (const [name, call] of Object.entries(calls)) {
    await t.throwsAsync(call, { message: new RegExp(`^Invalid ${name}: `) });
  }
});

test('a dispatcher keeps a limited number of the jobs that it is notified of', (t) => {
  const line = new PrefetchQueue({ pageSize: 10, countMax: 100 });
  for (const index of range(1000))
    line.update(`${index}`, { ...waiting, place: placeOf(index) }, 0);
  t.is(line.size, 10);
});

test('a dispatcher reads limited pages, and stops reading when too many jobs are blocked', async (t) => {
  const line = new PrefetchQueue({ pageSize: 50, countMax: 200 });
  const pageSizes: number[] = [];
  const list = async (after: string, count: number) => {
    pageSizes.push(count);
    const places = range(count).map((index) => placeOf(Number(after) + index + 1));
    return places.map((place) => ({
      id: place,
      sortKey: place,
      job: { ...waiting, place, key: 'k' },
    }));
  };
  line.markUnread(0);
  while (line.size < 1000) {
    const offer = line.next(0, (name) => name === keyLimiterName('k'), null);
    if (!('lane' in offer)) break;
    await line.read(offer.lane, list, { wallMs: 0 });
  }
  t.deepEqual(pageSizes, [32, 50, 50, 50, 50]);
});

test('the record of a rate limit does not grow with the rate', (t) => {
  const settings = checkQueueOptions({ rateMax: 1e6, rateMs: 60_000 });
  const gate = range(1000).reduce(
    (last, index) =>
      new LimiterRules(settings, 100 * index).acquire(QUEUE_LIMITER, last, 'job', 'worker'),
    EMPTY_LIMITER,
  );
  t.true(gate.starts.length <= 61);
});

test('backpressure: a worker that cannot store outcomes stops claiming jobs, and retries every second', async (t) => {
  const jobs = new SimulatedJobs<number>();
  await jobs.settle(Promise.all(range(10).map((task) => jobs.queue.add(task))));
  let isFailing = true;
  jobs.producer.host.onDecision = ([job]) => {
    if (isFailing && job?.value === null) throw new RingletError('RINGLET_UNAVAILABLE', 'down');
  };
  let count = 0;
  jobs.work(() => count++);
  await jobs.run(12_000);
  t.is(count, 1);
  // The job that was claimed together with the failed outcome is free for other workers.
  t.like(await jobs.settle(jobs.queue.stats()), { running: 1, waiting: 9 });
  isFailing = false;
  await jobs.run(2000);
  t.is(count, 10);
});

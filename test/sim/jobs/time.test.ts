/** Delayed and recurring jobs, and changes of the wall clock. These tests use virtual time. */

import test from 'ava';
import { JobQueue } from '../../../lib/adapters/jobs.ts';
import { nextTime } from '../../../lib/jobs/repetition.ts';
import { never, range, SimulatedJobs } from '../../helpers/jobs/simulated-process.ts';
import { nextWarning } from '../../helpers/runner/next-warning.ts';

const HOUR_MS = 3_600_000;

test('setting the clock forward makes jobs due, but expires no lease', async (t) => {
  const jobs = new SimulatedJobs<string>({ leaseMs: 4000 });
  const workers = range(2).map(() =>
    jobs.work((task) => task === 'long' && never(), { concurrency: 2 }),
  );
  await jobs.add('long', { id: 'long' });
  await jobs.add('later', { delayMs: 2 * HOUR_MS });
  await jobs.run(1000);
  jobs.setClock(3 * HOUR_MS, ...workers.map(({ process }) => process));
  await jobs.run(1200);
  t.deepEqual(jobs.begun, ['long', 'later']);
  await jobs.run(10_000);
  t.like(await jobs.get('long'), { state: 'running', attempts: 1 });
});

test('suspending all processes neither expires leases nor times out attempts', async (t) => {
  const jobs = new SimulatedJobs<string>({ leaseMs: 4000, timeoutMs: 20_000 });
  const workers = range(2).map(() => jobs.work(never));
  await jobs.add('long', { id: 'long' });
  await jobs.run(1000);
  for (const { process } of workers) process.suspend();
  await jobs.run(60_000);
  for (const { process } of workers) {
    process.resume();
    await jobs.run(1000);
  }
  await jobs.run(8000);
  t.like(await jobs.get('long'), { state: 'running', attempts: 1 });
});

test('setting the clock back neither delays jobs nor changes their order', async (t) => {
  const jobs = new SimulatedJobs<string>();
  await jobs.add('before');
  await jobs.add('delayed', { delayMs: 5000 });
  await jobs.add('at a moment', { dueMs: jobs.cluster.wallMs + 5000 });
  jobs.producer.aheadMs = -HOUR_MS;
  await jobs.add('after');
  jobs.setClock(-HOUR_MS, jobs.work().process);
  await jobs.run(1000);
  t.deepEqual(jobs.begun, ['before', 'after']);
  await jobs.run(6000);
  t.deepEqual(jobs.begun, ['before', 'after', 'delayed']);
});

test('after the clock is set back, a delayed job waits for at most its delay again', async (t) => {
  const jobs = new SimulatedJobs<string>();
  const { process } = jobs.work();
  await jobs.add('delayed', { delayMs: 5000 });
  await jobs.run(2000);
  jobs.setClock(-HOUR_MS, process);
  await jobs.run(7000);
  t.deepEqual(jobs.begun, ['delayed']);
});

test('a rate limit still admits jobs after the clock is set back', async (t) => {
  const jobs = new SimulatedJobs<number>({ rateMax: 1, rateMs: 5000 });
  const { process } = jobs.work();
  for (const task of range(2)) await jobs.add(task);
  await jobs.run(1000);
  jobs.setClock(-HOUR_MS, process);
  await jobs.run(6000);
  t.deepEqual(jobs.begun, [0, 1]);
});

test('a recurring job runs at its interval, only once after downtime, and until it is removed', async (t) => {
  const jobs = new SimulatedJobs<string>();
  const repeat = (task: string) => jobs.settle(jobs.queue.repeat('a', task, { everyMs: 10_000 }));
  await repeat('old');
  const workers = range(2).map(() => jobs.work(() => jobs.cluster.sleep(1000)));
  await jobs.run(15_000);
  await repeat('new');
  await jobs.run(20_000);
  await jobs.drain();
  for (const { stop } of workers) await stop();
  await jobs.run(50_000);
  jobs.work();
  await jobs.run(10_000);
  t.is(await jobs.settle(jobs.queue.remove('a')), 1);
  await jobs.run(20_000);
  t.deepEqual(jobs.begun, ['old', 'new', 'new', 'new', 'new']);
  t.deepEqual(
    jobs.begunMs.map((timeMs) => Math.floor(timeMs / 1000)),
    [10, 20, 30, 85, 90],
  );
});

test('a recurring job runs again after its last attempt has failed, and accepts a new schedule', async (t) => {
  const jobs = new SimulatedJobs<string>({ attemptsMax: 1 });
  await jobs.settle(jobs.queue.repeat('a', 'task', { everyMs: HOUR_MS }));
  await jobs.settle(jobs.queue.repeat('a', 'task', { cron: '*/10 * * * * *', timeZone: 'UTC' }));
  jobs.work(() => Promise.reject(new Error('no')));
  await jobs.run(35_000);
  t.is(jobs.begun.length, 3);
  t.like(await jobs.settle(jobs.queue.dead.get('a')), { problem: 'no', repeat: undefined });
  t.like(await jobs.get('a'), { state: 'delayed', attempts: 0, problem: undefined });
});

test('a schedule that changes only its time zone gets a new due time', async (t) => {
  const jobs = new SimulatedJobs<string>();
  const dueMsIn = async (timeZone: string) => {
    await jobs.settle(jobs.queue.repeat('a', 'task', { cron: '0 12 * * *', timeZone }));
    return (await jobs.get('a'))!.dueMs!;
  };
  t.is(new Date(await dueMsIn('UTC')).getUTCHours(), 12);
  t.is(new Date(await dueMsIn('Asia/Tokyo')).getUTCHours(), 3);
});

test('a cron schedule continues after a clock that was far ahead is corrected', async (t) => {
  const jobs = new SimulatedJobs<string>();
  await jobs.settle(jobs.queue.repeat('a', 'task', { cron: '* * * * *', timeZone: 'UTC' }));
  const { process } = jobs.work();
  jobs.setClock(1000 * HOUR_MS + 10_000, process);
  await jobs.run(2000);
  jobs.setClock(0, process);
  await jobs.run(130_000);
  t.deepEqual(
    jobs.begunMs.map((timeMs) => Math.floor(timeMs / 1000)),
    [0, 60, 120],
  );
});

test('a daily cron schedule runs once a day across both daylight saving transitions', (t) => {
  const times = (cron: string, from: string) => {
    let timeMs = Date.parse(from);
    return range(3).map(() => {
      timeMs = nextTime({ cron, timeZone: 'Europe/Berlin' }, timeMs, timeMs)!;
      return new Date(timeMs).toISOString().slice(5, 16);
    });
  };
  t.deepEqual(times('30 2 * * *', '2026-03-27T12:00Z'), [
    '03-28T01:30',
    '03-29T01:00',
    '03-30T00:30',
  ]);
  t.deepEqual(times('30 2 * * *', '2026-10-23T12:00Z'), [
    '10-24T00:30',
    '10-25T00:30',
    '10-26T01:30',
  ]);
  t.deepEqual(times('30 2,14 * * *', '2026-03-28T12:00Z'), [
    '03-28T13:30',
    '03-29T01:00',
    '03-29T12:30',
  ]);
  t.deepEqual(times('30 2,14 * * *', '2026-10-24T13:00Z'), [
    '10-25T00:30',
    '10-25T13:30',
    '10-26T01:30',
  ]);
  t.deepEqual(times('5/20 * * * *', '2026-01-01T00:00Z'), [
    '01-01T00:05',
    '01-01T00:25',
    '01-01T00:45',
  ]);
  t.deepEqual(times('0 0 12 ? * MON', '2026-01-01T00:00Z'), [
    '01-05T11:00',
    '01-12T11:00',
    '01-19T11:00',
  ]);
  t.deepEqual(times('0 * * * *', '2026-10-24T23:30Z'), [
    '10-25T00:00',
    '10-25T01:00',
    '10-25T02:00',
  ]);
  // Setting the clock back by a minute does not repeat a scheduled run.
  const lastMs = Date.parse('2026-01-01T03:00Z');
  t.is(
    nextTime({ cron: '0 3 * * *', timeZone: 'UTC' }, lastMs, lastMs - 60_000),
    lastMs + 24 * HOUR_MS,
  );
});

test('only the handler of a running job can add a follow-up job under its ID', async (t) => {
  const jobs = new SimulatedJobs<number>();
  const added: boolean[] = [];
  const worker = jobs.work(async (task) => {
    if (task < 2) added.push(await worker.queue.add(task + 1, { id: 'a', delayMs: 3000 }));
    await jobs.cluster.sleep(1000);
  });
  await jobs.add(0, { id: 'a' });
  await jobs.run(500);
  t.false(await jobs.settle(worker.queue.add(9, { id: 'a' })));
  await jobs.drain();
  t.deepEqual(
    [jobs.begun, added],
    [
      [0, 1, 2],
      [true, true],
    ],
  );
});

test('invalid times and schedules are rejected with a reason', async (t) => {
  const { queue, cluster } = new SimulatedJobs<string>();
  const refusals: readonly (readonly [object, RegExp])[] = [
    [{}, /exactly one of the options `everyMs` and `cron`/],
    [{ everyMs: 5, cron: '* * * * *' }, /exactly one/],
    [{ everyMs: 0 }, /^Invalid everyMs: got 0/],
    [{ everyMs: 5, timeZone: 'UTC' }, /`timeZone` applies only to `cron`/],
    [
      { cron: '61 * * * *' },
      /cron expression "61 \* \* \* \*" is invalid: Invalid value for minute: 61/,
    ],
    [{ cron: '0 12 * * ? *' }, /looks like an AWS expression.* write "0 12 \* \* \*"/],
    [{ cron: '0 8 ? * 2-6 *' }, /looks like an AWS expression.* Sunday is 1 in AWS/],
    [{ cron: `${'1,'.repeat(300)}1 * * * *` }, /expected a cron expression/],
    [{ cron: '* *' }, /five, six/],
    [{ cron: '0 0 30 2 *' }, /that matches a future time/],
    [{ cron: '2030-01-01T00:00:00' }, /expected a cron expression/],
    [{ cron: '* * * * *', timeZone: 'Mars/Olympus' }, /^Invalid timeZone: got "Mars/],
    [{ everyMs: 5, delayMs: 1 }, /Unknown repeat option/],
  ];
  for (const [options, message] of refusals)
    await t.throwsAsync(queue.repeat('a', 'x', options), { message });
  await t.throwsAsync(queue.add('x', { delayMs: 1, dueMs: 5 }), {
    message: /`delayMs` and `dueMs` cannot be combined/,
  });
  await t.throwsAsync(queue.add('x', { dueMs: Number.NaN }), { message: /^Invalid dueMs/ });
  t.throws(() => new JobQueue(cluster, 'jobs', { rateMs: 0 }), { message: /^Invalid rateMs/ });
});

test('a late handler can still add its follow-up job, but a canceled one cannot', async (t) => {
  for (const attemptsMax of [1, 5]) {
    const jobs = new SimulatedJobs<number>({ timeoutMs: 1000, retryMs: 60_000, attemptsMax });
    const worker = jobs.work(async (task) => {
      await jobs.cluster.sleep(task === 0 ? 8000 : 900);
      await worker.queue.add(task + 1, { id: 'a' });
    });
    await jobs.add(0, { id: 'a' });
    await jobs.run(8500);
    t.is(await jobs.settle(jobs.queue.cancel('a')), 1);
    await jobs.drain();
    await jobs.run(3000);
    t.deepEqual(jobs.begun, [0, 1]);
  }
});

test('a dead recurring job can be revived, even if it was canceled while running', async (t) => {
  const jobs = new SimulatedJobs<string>({ attemptsMax: 1 });
  const { queue } = jobs;
  await jobs.settle(queue.repeat('a', 'task', { everyMs: HOUR_MS }));
  jobs.work(() => (jobs.begun.length === 1 ? Promise.reject('no') : jobs.cluster.sleep(1000)));
  await jobs.settle(queue.retry('a'));
  await jobs.run(500);
  t.is(await jobs.settle(queue.retry({ state: 'dead' })), 1);
  await jobs.run(500);
  t.like(await jobs.settle(queue.stats()), { running: 1, dead: 0 });
  await jobs.settle(queue.cancel('a'));
  await jobs.run(2000);
  t.true(await jobs.settle(queue.revive('a')));
  await jobs.run(2000);
  t.like(await jobs.get('a'), { state: 'delayed', repeat: { everyMs: HOUR_MS } });
  t.is(jobs.begun.length, 3);
});

/** Changes a stored job, as if another release or another process had written it. */
async function rewrite(jobs: SimulatedJobs<string>, id: string, fields: object): Promise<void> {
  await jobs.settle(jobs.queue.jobs.update(id, (job) => ({ ...job!, ...fields })));
}

const secondsOf = ({ begunMs }: SimulatedJobs<string>) =>
  begunMs.map((timeMs) => Math.floor(timeMs / 1000));

test('a stored schedule keeps running even if repeat() would reject its expression', async (t) => {
  const jobs = new SimulatedJobs<string>();
  await jobs.settle(jobs.queue.repeat('a', 'task', { cron: '*/2 * * * * *', timeZone: 'UTC' }));
  await rewrite(jobs, 'a', { repeat: { cron: '*/2 * ? * * *', timeZone: 'UTC' } });
  jobs.work();
  await jobs.run(7000);
  t.deepEqual(secondsOf(jobs), [2, 4, 6]);
});

test.serial('a schedule that a worker cannot evaluate does not stop the worker', async (t) => {
  const jobs = new SimulatedJobs<string>();
  const warned = nextWarning(/Mars/);
  await jobs.settle(jobs.queue.repeat('a', 'recurring', { cron: '* * * * * *' }));
  await rewrite(jobs, 'a', { repeat: { cron: '* * * * * *', timeZone: 'Mars/Olympus' } });
  await jobs.add('later', { delayMs: 2000 });
  jobs.work();
  await jobs.run(3000);
  t.deepEqual(jobs.begun, ['recurring', 'later']);
  t.like(await warned, [{ code: 'RINGLET_JOB_STUCK', cause: { code: 'RINGLET_VALUE_TYPE' } }]);
});

test('a retry neither delays nor shifts a schedule', async (t) => {
  for (const schedule of [{ everyMs: 10_000 }, { cron: '*/10 * * * * *' }]) {
    const jobs = new SimulatedJobs<string>({ retryMs: 3000 });
    await jobs.settle(jobs.queue.repeat('a', 'task', schedule));
    jobs.work(() => [1, 2, 3, 5].includes(jobs.begun.length) && Promise.reject('no'));
    await jobs.run(35_000);
    await jobs.settle(jobs.queue.retry('a'));
    await jobs.run(6000);
    t.deepEqual(secondsOf(jobs), [10, 13, 19, 20, 30, 33, 35, 40]);
  }
});

test('repeat() ends a backoff that release 0.4.0 stored beyond the next scheduled time', async (t) => {
  const jobs = new SimulatedJobs<string>();
  const repeat = () => jobs.settle(jobs.queue.repeat('a', 'task', { everyMs: 2000 }));
  await repeat();
  await rewrite(jobs, 'a', { attempts: 3, dueMs: jobs.cluster.wallMs + HOUR_MS });
  await repeat();
  jobs.work();
  await jobs.run(5000);
  t.deepEqual(secondsOf(jobs), [2, 4]);
});

/**
 * Inspecting a queue, waiting for jobs, and changing them as an operator. These tests use virtual
 * time.
 */
import test from 'ava';
import { JobQueue, type JobState, jobMetrics } from '../../../lib/adapters/jobs.ts';
import { listed, never, range, SimulatedJobs } from '../../helpers/jobs/simulated-process.ts';

/** Opens a queue with one job in each state. Each job's ID is the name of its state. */
async function openAllStates(): Promise<SimulatedJobs<string>> {
  const jobs = new SimulatedJobs<string>({ retryMs: 3_600_000 });
  await jobs.add('dead', { id: 'dead' });
  await jobs.settle(jobs.queue.cancel('dead'));
  jobs.work((task) =>
    task === 'failed' ? Promise.reject(new Error('no')) : task === 'running' ? never() : 7,
  );
  await jobs.add('done', { id: 'done', keepMs: 60_000 });
  for (const id of ['failed', 'running', 'waiting']) await jobs.add(id, { id });
  await jobs.add('delayed', { id: 'delayed', delayMs: 3_600_000 });
  await jobs.run(10_000);
  return jobs;
}

async function statesOf(jobs: SimulatedJobs<string>, state?: JobState): Promise<string[]> {
  const found = await jobs.settle(listed(jobs.queue.list({ state })));
  return found.map(({ id, state }) => (id === state ? id : `${id} is ${state}`));
}

test('jobs are listed and counted by state, with their ages', async (t) => {
  const jobs = await openAllStates();
  const { queue } = jobs;
  t.deepEqual(await statesOf(jobs), ['delayed', 'failed', 'running', 'waiting', 'dead', 'done']);
  t.deepEqual(await statesOf(jobs, 'failed'), ['failed']);
  t.is((await jobs.settle(listed(queue.list({ limit: 2 })))).length, 2);
  t.deepEqual(await jobs.settle(queue.counts()), { waiting: 3, running: 1, dead: 1 });
  const text = await jobs.settle(jobMetrics([queue, new JobQueue(jobs.cluster, 'a "b"')]));
  t.is(text.match(/^ringlet_jobs\{queue="jobs",state="\w+"\} 1$/gm)?.length, 6);
  t.regex(
    text,
    /^ringlet_job_workers\{queue="jobs"\} 1\nringlet_job_workers\{queue="a \\"b\\""\} 0$/m,
  );
  t.regex(text, /^ringlet_job_waiting_seconds\{queue="jobs"\} 10\.\d/m);
  t.regex(text, /^ringlet_job_running_seconds\{queue="jobs"\} (9\.9|10\.)/m);
});

test('jobs can be retried, canceled and removed by ID, by several IDs or by state', async (t) => {
  const jobs = await openAllStates();
  const { queue } = jobs;
  t.is(await jobs.settle(queue.retry(['failed', 'delayed', 'running', 'done', 'none'])), 2);
  t.is(await jobs.settle(queue.retry({ state: 'dead' })), 1);
  t.deepEqual(await statesOf(jobs, 'waiting'), [
    'dead is waiting',
    'delayed is waiting',
    'waiting',
  ]);
  t.is(await jobs.settle(queue.cancel({ state: 'waiting' })), 3);
  t.like(await jobs.get('waiting'), { state: 'dead', problem: 'it was cancelled' });
  t.is(await jobs.settle(queue.remove(['dead', 'done', 'none'])), 2);
  t.is(await jobs.settle(queue.remove({ state: 'dead' })), 2);
  t.deepEqual(await statesOf(jobs), ['failed', 'running']);
  t.is(await jobs.settle(queue.cancel('running')), 1);
  await jobs.run(6000);
  t.deepEqual(jobs.begun, ['done', 'failed', 'running', 'failed']);
  for (const wrong of [
    {},
    { state: 'gone' },
    { state: 'dead', id: undefined },
    5,
    undefined,
    [5],
  ]) {
    await t.throwsAsync(queue.remove(wrong as never), { message: /^Invalid (state|id): got/ });
  }
});

test('a job that is canceled while running is aborted, stays dead, and releases its concurrency key', async (t) => {
  const jobs = new SimulatedJobs<string>();
  const reasons: string[] = [];
  jobs.work(async (task, { signal }) => {
    if (task === 'a') await new Promise((resolve) => signal.addEventListener('abort', resolve));
    reasons.push(signal.reason?.code);
  });
  for (const id of ['a', 'b']) await jobs.add(id, { id, key: 'k' });
  await jobs.run(500);
  await jobs.settle(jobs.queue.cancel('a'));
  await jobs.run(500);
  t.deepEqual(reasons, ['RINGLET_ABORTED', undefined] as never);
  t.deepEqual(await statesOf(jobs), ['a is dead']);
});

test('reviving a dead job does not replace a newer job with the same ID', async (t) => {
  const jobs = new SimulatedJobs<string>();
  await jobs.add('old', { id: 'a' });
  await jobs.settle(jobs.queue.cancel('a'));
  await jobs.add('new', { id: 'a' });
  t.false(await jobs.settle(jobs.queue.revive('a')));
  t.is(await jobs.settle(jobs.queue.cancel({ state: 'dead' })), 0);
  t.is(await jobs.settle(jobs.queue.remove({ state: 'dead' })), 1);
  t.like(await jobs.get('a'), { task: 'new', state: 'waiting' });
});

test('result() waits for a job, whose result is kept for keepMs', async (t) => {
  const jobs = new SimulatedJobs<string>({ attemptsMax: 2 });
  const { queue } = jobs;
  const result = (id: string) => jobs.settle(queue.result(id));
  jobs.work(async (task, { attempt }) => {
    await jobs.cluster.sleep(1000);
    if (attempt === 1 || task === 'bad') throw new Error('no');
    return task === 'odd' ? new Set() : task.toUpperCase();
  });
  for (const id of ['a', 'bad', 'odd']) await jobs.add(id, { id, keepMs: 20_000 });
  await jobs.add('unkept', { id: 'unkept', keepMs: 0.5 });
  t.is(await result('a'), 'A');
  t.is(await result('a'), 'A');
  await t.throwsAsync(result('bad'), {
    code: 'RINGLET_JOB_FAILED',
    message: /^result\(\): job "bad" is in the dead-letter queue \(last error: no\)\. .*retry\(\)/,
  });
  await t.throwsAsync(result('odd'), {
    code: 'RINGLET_JOB_FAILED',
    message: /could not be stored/,
  });
  await jobs.drain();
  await t.throwsAsync(result('unkept'), { code: 'RINGLET_JOB_UNKNOWN' });
  // The result or failure of an earlier job with the same ID is ignored.
  await jobs.add('b', { id: 'bad', keepMs: 20_000 });
  t.is(await result('bad'), 'B');
  await jobs.add('bad', { id: 'a', keepMs: 20_000 });
  await t.throwsAsync(result('a'), { code: 'RINGLET_JOB_FAILED' });
  await jobs.run(20_000);
  t.is(await jobs.settle(queue.done.count()), 0);
});

test('result() and drain() survive an outage, and reject when their signal is aborted', async (t) => {
  const jobs = new SimulatedJobs<string>();
  await jobs.add('a', { id: 'a', keepMs: 60_000 });
  const stop = new AbortController();
  const aborted = jobs.queue.drain({ signal: stop.signal }).catch(({ code }) => code);
  await jobs.run(100);
  stop.abort();
  t.is(await jobs.settle(aborted), 'RINGLET_ABORTED');
  const waits = Promise.all([jobs.queue.result('a'), jobs.queue.drain()]);
  await jobs.outage(10_000);
  jobs.work(() => 5);
  t.deepEqual(await jobs.settle(waits), [5, undefined]);
});

test('drain() also waits for jobs that handlers have added', async (t) => {
  const jobs = new SimulatedJobs<number>();
  await jobs.add(0);
  jobs.work((task) => task < 60 && jobs.queue.add(task + 1, { id: `${1000 - task}` }));
  await jobs.drain();
  t.deepEqual(jobs.begun, range(61));
});

test("unknown options suggest Ringlet's name for another library's option", async (t) => {
  const { cluster, queue } = new SimulatedJobs<string>();
  const code = 'RINGLET_OPTION_UNKNOWN';
  const unitOf = (ours: string) => (ours.endsWith('Ms') ? ' Its value is in milliseconds.' : '');
  for (const [name, ours] of Object.entries({ maxAttempts: 'attemptsMax', backoff: 'retryMs' })) {
    t.throws(() => new JobQueue(cluster, 'jobs', { [name]: 1 }), {
      code,
      message: `Unknown job queue option "${name}". Did you mean \`${ours}\`?${unitOf(ours)}`,
    });
  }
  for (const [name, ours] of Object.entries({
    attempts: 'attemptsMax',
    runAt: 'dueMs',
    delay: 'delayMs',
    jobId: 'id',
  })) {
    await t.throwsAsync(queue.add('x', { [name]: 1 }), {
      code,
      message: `Unknown job option "${name}". Did you mean \`${ours}\`?${unitOf(ours)}`,
    });
  }
});

test('a queue option that is passed to a method is reported as an option of the queue', async (t) => {
  const { queue } = new SimulatedJobs<string>();
  const methods: Record<string, (options: object) => Promise<unknown>> = {
    add: (options) => queue.add('x', { priority: 1, ...options }),
    prepare: async (options) => queue.prepare(options),
    repeat: (options) => queue.repeat('a', 'x', { everyMs: 5, ...options }),
    work: (options) => queue.work(() => {}, options),
  };
  const names = {
    jitter: 'retryJitter',
    maxRetryMs: 'retryMsMax',
    retryMs: 'retryMs',
    backoff: 'retryMs',
    limiter: 'rateMax',
  };
  for (const [method, call] of Object.entries(methods)) {
    for (const [name, ours] of Object.entries(names)) {
      const message = new RegExp(
        `^Unknown \\w+ option "${name}"\\. Pass \`${ours}\` to \`new JobQueue\\(\\)\` instead: it is an option of the queue`,
      );
      await t.throwsAsync(call({ [name]: 3 }), { code: 'RINGLET_OPTION_UNKNOWN', message }, method);
    }
    await t.throwsAsync(call({ flavor: 3 }), { message: /"flavor"\. Valid names are: / }, method);
  }
});

test('the options of job queues are validated', async (t) => {
  const { cluster, queue } = new SimulatedJobs<string>();
  const open = (given: object) => () => new JobQueue(cluster, 'jobs', given);
  t.throws(open({ attemptsMax: 0 }), {
    message: /^Invalid attemptsMax: got 0, expected an integer/,
  });
  t.throws(open({ retryJitter: 1.5 }), { message: /^Invalid retryJitter: got 1.5/ });
  t.throws(open({ retryMsMax: -1 }), { message: /^Invalid retryMsMax: got -1/ });
  t.throws(open({ leaseMs: '1' }), { message: /^Invalid leaseMs: got "1"/ });
  t.throws(open({ runningMax: 0 }), { message: /^Invalid runningMax: got 0, .* or Infinity/ });
  t.throws(() => new JobQueue('jobs' as never, {} as never), {
    message: /^Invalid source: got "jobs"/,
  });
  t.throws(() => new JobQueue(cluster, 'x'.repeat(59)), { message: /1 to 58 bytes/ });
  t.throws(open({ retries: 1 }), { message: /Unknown job queue option "retries"/ });
  for (const given of [
    { delayMs: -1 },
    { priority: 101 },
    { key: '' },
    { keepMs: -1 },
    { id: 5 },
    { attemptsMax: 0 },
    { replace: 'yes' },
    { key: 'k'.repeat(201) },
  ]) {
    await t.throwsAsync(queue.add('x', given as never), {
      message: new RegExp(`^Invalid ${Object.keys(given)}: got`),
    });
  }
  for (const given of [
    { concurrency: 0 },
    { graceMs: -1 },
    { endOn: 'SIGTERM' },
    { endOn: ['SIGKILL'] },
  ]) {
    await t.throwsAsync(
      queue.work(() => {}, given as never),
      { message: new RegExp(`^Invalid ${Object.keys(given)}: got`) },
    );
  }
  await t.throwsAsync(queue.work(undefined as never), {
    message: /^Invalid handle: got undefined/,
  });
});

test('remove() and cancel() by state skip a job that has concurrently left that state', async (t) => {
  for (const change of ['remove', 'cancel'] as const) {
    const jobs = new SimulatedJobs<number>();
    await jobs.settle(Promise.all(range(100).map((task) => jobs.queue.add(task))));
    jobs.producer.onAnswer = () => {
      jobs.producer.onAnswer = () => {};
      jobs.producer.suspend();
    };
    const changed = jobs.queue[change]({ state: 'waiting' });
    await jobs.run(300);
    jobs.work(never, { concurrency: 3 });
    await jobs.run(500);
    jobs.producer.resume();
    t.is(await jobs.settle(changed), 97);
    t.is((await jobs.settle(jobs.queue.counts())).running, 3);
  }
});

test('remove() by state and ID removes the job only if it is in that state', async (t) => {
  const jobs = await openAllStates();
  await jobs.add('again', { id: 'dead' });
  t.is(await jobs.settle(jobs.queue.remove({ state: 'running', id: 'dead' })), 0);
  t.is(await jobs.settle(jobs.queue.remove({ state: 'waiting', id: 'dead' })), 1);
  t.deepEqual(await statesOf(jobs), ['delayed', 'failed', 'running', 'waiting', 'dead', 'done']);
});

test('a paused queue finishes its running jobs and starts no others until it is resumed', async (t) => {
  const jobs = new SimulatedJobs<string>();
  const { queue } = jobs;
  const first = jobs.work(() => jobs.cluster.sleep(1000));
  for (const task of ['running', 'waiting']) await jobs.add(task);
  await jobs.run(500);
  await jobs.settle(queue.pause());
  await jobs.add('urgent', { id: 'urgent', priority: 1 });
  await jobs.run(3000);
  await first.stop();
  const second = jobs.work();
  await jobs.outage(3000);
  await jobs.run(5000);
  t.true(await jobs.settle(second.queue.isPaused()));
  t.like(await jobs.settle(queue.stats()), { waiting: 2, running: 0, workers: 1 });
  await jobs.settle(queue.resume());
  await jobs.run(300);
  t.deepEqual(jobs.begun, ['running', 'urgent', 'waiting']);
  t.false(await jobs.settle(queue.isPaused()));
});

test('a worker that has not been notified of a pause starts no job', async (t) => {
  const jobs = new SimulatedJobs<string>();
  for (const task of ['first', 'second']) await jobs.add(task);
  // The worker chooses the second job before it can receive the notification.
  const { process } = jobs.work((_, __, process) => process.suspend());
  await jobs.run(500);
  await jobs.settle(jobs.queue.pause());
  process.resume();
  await jobs.run(3000);
  t.deepEqual(jobs.begun, ['first']);
});

for (const change of ['remove', 'cancel'] as const) {
  test(`after ${change}(), an ID does not run again until its handler has returned`, async (t) => {
    for (const workerCount of [1, 2]) {
      const jobs = new SimulatedJobs<string>();
      const { queue } = jobs;
      const repeat = () => jobs.settle(queue.repeat('a', 'task', { everyMs: 500 }));
      for (const _ of range(workerCount)) {
        jobs.work(() => (jobs.begun.length === 1 ? jobs.cluster.sleep(8000) : never()));
      }
      await repeat();
      await jobs.run(1000);
      await jobs.settle(queue[change]('a'));
      await repeat();
      await jobs.run(9000);
      t.is(Math.floor((jobs.begunMs[1]! - jobs.begunMs[0]!) / 500), 16);
    }
  });
}

test('a canceled handler that hangs blocks its job until it times out or its worker dies', async (t) => {
  for (const isKilled of [false, true]) {
    const jobs = new SimulatedJobs<string>({ timeoutMs: 10_000 });
    const { process } = jobs.work(() => jobs.begun.length === 1 && never());
    const { id } = await jobs.settle(jobs.queue.enqueue('task'));
    await jobs.run(500);
    jobs.work();
    await jobs.settle(jobs.queue.cancel(id));
    await jobs.settle(jobs.queue.retry(id));
    await jobs.run(2500);
    if (isKilled) process.kill();
    await jobs.drain();
    t.is(Math.floor(jobs.begunMs[1]! / 1000), isKilled ? 3 : 10);
    const holds = await jobs.settle(listed(jobs.cluster.map('jobs: held').keys()));
    t.notRegex(String(holds), /revoked/);
  }
});

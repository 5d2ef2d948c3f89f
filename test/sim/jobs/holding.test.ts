/**
 * Job leases: a worker owns its jobs for as long as it is alive, and no longer. These tests use
 * virtual time.
 */
import test from 'ava';
import { Prng } from '../../../lib/core/base/prng.ts';
import { RingletError } from '../../../lib/core/errors.ts';
import { atEachMoment } from '../../helpers/cluster/interruptions.ts';
import { replaceSequencer } from '../../helpers/cluster/replace-sequencer.ts';
import { listed, never, range, SimulatedJobs } from '../../helpers/jobs/simulated-process.ts';

const fail = () => {
  throw new Error('no');
};

test('a job that runs for many lease periods runs only once', async (t) => {
  const jobs = new SimulatedJobs<string>({ leaseMs: 400 });
  for (const _ of range(2)) jobs.work(() => jobs.cluster.sleep(10_000), { concurrency: 2 });
  await jobs.add('long');
  await jobs.drain();
  t.deepEqual(jobs.begun, ['long']);
  t.like(await jobs.settle(jobs.queue.stats()), { dead: 0, workers: 2 });
});

test('the jobs of a killed worker are reassigned immediately, also under concurrency limits', async (t) => {
  const jobs = new SimulatedJobs<string>({ runningMax: 1 });
  const first = jobs.work(never);
  await jobs.add('a', { key: 'k' });
  await jobs.add('b', { key: 'k' });
  await jobs.run(1000);
  const attempts: number[] = [];
  jobs.work((_, { attempt }) => attempts.push(attempt));
  await jobs.run(1000);
  first.process.kill();
  await jobs.run(500);
  t.deepEqual(jobs.begun, ['a', 'a', 'b']);
  t.deepEqual(attempts, [2, 1]);
});

test('failover: a job is reassigned after its worker and sequencer are killed, even if a node crashes at any point [slow]', async (t) => {
  await atEachMoment(async (interrupt, moment) => {
    const jobs = new SimulatedJobs<string>({ leaseMs: 600_000 });
    const { process } = jobs.work(never);
    await jobs.add('a');
    await jobs.run(200);
    process.suspend();
    replaceSequencer(jobs.cluster);
    const begun = Promise.withResolvers<void>();
    jobs.work(() => begun.resolve());
    await interrupt(jobs.cluster, begun.promise, () => {
      // From now on, the sequencer assigns new versions to the items that it reads.
      jobs.cluster.node('c').crash();
      return jobs.run(3000);
    });
    t.deepEqual(jobs.begun, ['a', 'a'], moment);
  });
});

test('a job that kills each of its workers ends up in the dead-letter queue', async (t) => {
  const jobs = new SimulatedJobs<string>({ attemptsMax: 2 });
  for (const _ of range(3)) jobs.work((_, __, process) => process.kill());
  await jobs.add('poison', { id: 'a' });
  await jobs.drain();
  t.is(jobs.begun.length, 2);
  t.like(await jobs.get('a'), {
    state: 'dead',
    attempts: 2,
    problem: 'its worker died, or was silent for longer than leaseMs',
  });
});

test('an unresponsive worker loses its job when its lease expires, aborts the attempt, and keeps working', async (t) => {
  const jobs = new SimulatedJobs<string>({ leaseMs: 8000 });
  const signals: AbortSignal[] = [];
  const first = jobs.work((task, { signal }) => signals.push(signal) && task === 'a' && never());
  await jobs.add('a', { id: 'a' });
  await jobs.run(1000);
  jobs.work(never);
  first.process.suspend();
  await jobs.run(7000);
  t.deepEqual(jobs.begun, ['a']);
  await jobs.run(4000);
  t.deepEqual(jobs.begun, ['a', 'a']);
  first.process.resume();
  await jobs.add('b');
  await jobs.run(7000);
  t.deepEqual(
    signals.map(({ aborted }) => aborted),
    [true, false],
  );
  t.like(await jobs.get('a'), { state: 'running', attempts: 2 });
});

test('a job that succeeds after its attempt was abandoned counts as completed', async (t) => {
  for (const attemptsMax of [1, 2]) {
    const jobs = new SimulatedJobs<string>({ timeoutMs: 1000, retryMs: 60_000, attemptsMax });
    jobs.work(() => jobs.cluster.sleep(9000).then(() => 'late'));
    await jobs.add('slow', { id: 'a', keepMs: 60_000 });
    await jobs.run(8000);
    const job = await jobs.get('a');
    t.is(job?.state, attemptsMax === 1 ? 'dead' : 'failed');
    t.regex(job!.problem!, /timed out.* 1000 ms \(timeoutMs\)/);
    await jobs.run(2000);
    t.like(await jobs.get('a'), { state: 'done', result: 'late' });
    t.deepEqual(await jobs.settle(jobs.queue.counts()), { waiting: 0, running: 0, dead: 0 });
  }
});

test('a late success does not affect a newer job with the same ID', async (t) => {
  const jobs = new SimulatedJobs<string>({});
  jobs.work(() => jobs.cluster.sleep(8000));
  await jobs.add('old', { id: 'a' });
  await jobs.run(1000);
  await jobs.settle(jobs.queue.remove('a'));
  await jobs.add('new', { id: 'a', delayMs: 60_000 });
  await jobs.run(9000);
  t.like(await jobs.get('a'), { task: 'new', state: 'delayed' });
});

test('a late success does not affect a newer dead job with the same ID', async (t) => {
  const jobs = new SimulatedJobs<string>();
  jobs.work(() => jobs.cluster.sleep(3000));
  await jobs.add('old', { id: 'a', keepMs: 60_000 });
  await jobs.run(1000);
  await jobs.settle(jobs.queue.remove('a'));
  await jobs.add('new', { id: 'a', delayMs: 60_000 });
  await jobs.settle(jobs.queue.cancel('a'));
  await jobs.run(3000);
  t.like(await jobs.get('a'), { task: 'new', state: 'dead' });
});

test('a handler that returns after its signal was aborted has not completed its job', async (t) => {
  const jobs = new SimulatedJobs<string>({ timeoutMs: 1000, attemptsMax: 2 });
  jobs.work((_, { signal }) => new Promise((resolve) => signal.addEventListener('abort', resolve)));
  await jobs.add('slow', { id: 'a' });
  await jobs.drain();
  t.like(await jobs.get('a'), { state: 'dead', attempts: 2 });
});

test('a handler that hangs does not keep its worker from running other jobs', async (t) => {
  const jobs = new SimulatedJobs<string>({ timeoutMs: 1000, attemptsMax: 1 });
  jobs.work((task) => task === 'hangs' && never());
  await jobs.add('hangs');
  await jobs.add('ends');
  await jobs.drain();
  t.deepEqual(jobs.begun, ['hangs', 'ends']);
});

test('progress is stored, and restarts the timeout of the attempt', async (t) => {
  const jobs = new SimulatedJobs<string>({ timeoutMs: 1000 });
  jobs.work(async (_, { progress }) => {
    t.throws(() => progress('x'.repeat(5000)), { message: /at most 4096 bytes/ });
    for (const step of range(5)) {
      for (const part of range(100)) progress({ step, part });
      await jobs.cluster.sleep(800);
    }
    fail();
  });
  await jobs.add('long', { id: 'a' });
  await jobs.run(2200);
  t.like(await jobs.get('a'), { state: 'running', progress: { step: 2, part: 99 } });
  await jobs.run(2300);
  t.like(await jobs.get('a'), { state: 'failed', problem: 'no', progress: undefined });
});

test('a job succeeds even if its progress cannot be stored', async (t) => {
  const jobs = new SimulatedJobs<string>({}, { limits: { valueBytesMax: 1000 } });
  jobs.work((_, { progress }) => {
    progress('x'.repeat(2000));
    return jobs.cluster.sleep(500);
  });
  await jobs.add('task', { id: 'a', keepMs: 60_000 });
  await jobs.drain();
  t.like(await jobs.get('a'), { state: 'done', attempts: 1 });
});

test('a job with the largest accepted task can fail and move to the dead-letter queue', async (t) => {
  const jobs = new SimulatedJobs<string>({ attemptsMax: 2 }, { limits: { valueBytesMax: 2000 } });
  let length = 2000;
  const add = () => jobs.add('x'.repeat(length), { id: 'a' }).catch(({ code }) => code);
  while ((await add()) === 'RINGLET_VALUE_TOO_LARGE') length--;
  jobs.work(() => Promise.reject(new Error('\u0001'.repeat(5000))));
  await jobs.drain();
  t.like(await jobs.get('a'), { state: 'dead', attempts: 2 });
  t.true(length > 1400);
});

test('a worker keeps its job through an outage longer than its lease, and stores the outcome afterwards', async (t) => {
  const jobs = new SimulatedJobs<string>({ leaseMs: 2000 });
  for (const _ of range(2))
    jobs.work((task) => jobs.cluster.sleep(task === 'long' ? 60_000 : 3000), { concurrency: 3 });
  await jobs.add('short');
  await jobs.add('long');
  await jobs.add('due meanwhile', { delayMs: 5000 });
  await jobs.run(500);
  await jobs.outage(30_000);
  await jobs.drain();
  t.deepEqual(jobs.begun.toSorted(), ['due meanwhile', 'long', 'short']);
});

test('a worker that starts during an outage processes jobs after it', async (t) => {
  const jobs = new SimulatedJobs<string>();
  await jobs.add('a', { priority: 1 });
  await jobs.add('b');
  jobs.work();
  await jobs.outage(20_000);
  await jobs.run(10_000);
  t.deepEqual(jobs.begun, ['a', 'b']);
});

test('a worker whose prefetch is interrupted by an outage finds the jobs afterwards', async (t) => {
  await atEachMoment(async (interrupt, moment) => {
    const jobs = new SimulatedJobs<string>({}, { links: { latencyMs: 1 } });
    await jobs.add('a');
    const begun = Promise.withResolvers<void>();
    jobs.work(() => begun.resolve());
    await interrupt(jobs.cluster, begun.promise);
    t.is(jobs.begun[0], 'a', moment);
  });
});

test('a dispatcher finds all jobs of a burst that overflowed its watch', async (t) => {
  const jobs = new SimulatedJobs<number>({}, { limits: { watchBytesMax: 4096 } });
  jobs.hasOwnDispatchers = true;
  jobs.work();
  await jobs.run(500);
  // With IDs, the burst is one transaction, as it is wherever a process has its own dispatcher.
  await jobs.settle(Promise.all(range(100).map((task) => jobs.queue.add(task, { id: `${task}` }))));
  await jobs.drain();
  t.deepEqual(jobs.begun, range(100));
});

test('a worker whose responses are lost runs each job once', async (t) => {
  const jobs = new SimulatedJobs<number>({ runningMax: 1, attemptsMax: 1 });
  const { process } = jobs.work();
  const lose = () => {
    throw new RingletError('RINGLET_TIMEOUT', 'lost', { definite: false });
  };
  // The dispatcher loses the responses to its writes, and the worker those of the dispatcher.
  let count = 0;
  process.host.onAnswer = () => count++ % 3 === 0 && lose();
  const random = new Prng(1);
  process.onAnswer = () => random.chance(0.3) && lose();
  await jobs.settle(Promise.all(range(10).map((task) => jobs.queue.add(task))));
  await jobs.drain();
  t.deepEqual(jobs.begun, range(10));
  t.is((await jobs.settle(jobs.queue.counts())).dead, 0);
});

test('a stopping worker finishes jobs within the grace period, and releases the rest', async (t) => {
  const jobs = new SimulatedJobs<string>();
  const handle = (task: string, { signal }: { signal: AbortSignal }) =>
    task === 'short'
      ? jobs.cluster.sleep(2000)
      : new Promise((resolve) => signal.addEventListener('abort', resolve));
  const { stop } = jobs.work(handle, { concurrency: 2, graceMs: 3000 });
  for (const id of ['short', 'long', 'next']) await jobs.add(id, { id });
  await jobs.run(500);
  const startMs = jobs.cluster.nowMs;
  await stop();
  t.is(Math.floor((jobs.cluster.nowMs - startMs) / 1000), 3);
  t.deepEqual(jobs.begun, ['short', 'long']);
  t.like(await jobs.get('long'), { state: 'waiting', attempts: 0, worker: undefined });
  t.like(await jobs.settle(jobs.queue.stats()), { waiting: 2, running: 0, workers: 0 });
});

test('a worker can stop while the nodes are down', async (t) => {
  const jobs = new SimulatedJobs<string>();
  const { stop } = jobs.work(() => jobs.cluster.sleep(1000), { graceMs: 1000 });
  await jobs.add('a');
  await jobs.run(500);
  for (const id of jobs.cluster.nodeIds) jobs.cluster.node(id).crash();
  await stop();
  t.true(jobs.cluster.nowMs < 30_000);
});

test('a failed job is retried however little room its stored error leaves', async (t) => {
  const jobs = new SimulatedJobs<number>({ retryMs: 0 }, { limits: { valueBytesMax: 1000 } });
  jobs.work((task, { attempt }) => attempt === 1 && Promise.reject('x'.repeat(task)), {
    concurrency: 20,
  });
  await jobs.settle(Promise.all(range(20).map((step) => jobs.queue.add(750 + 10 * step))));
  await jobs.drain();
  t.is(jobs.begun.length, 40);
});

test('a job that kills its workers does not use up the attempts of concurrent jobs', async (t) => {
  const jobs = new SimulatedJobs<string>();
  await jobs.settle(Promise.all(['a', 'poison', 'b', 'c'].map((id) => jobs.queue.add(id, { id }))));
  for (const _ of range(6)) {
    jobs.work(
      async (task, _, process) => {
        await process.time.sleep(task === 'poison' ? 50 : 100);
        if (task === 'poison') process.kill();
      },
      { concurrency: 4 },
    );
    await jobs.run(1000);
  }
  await jobs.drain();
  t.deepEqual(await jobs.settle(listed(jobs.queue.dead.keys())), ['poison']);
});

test('a worker that regains an expired lease still holds the concurrency key of its job', async (t) => {
  const jobs = new SimulatedJobs<string>({ leaseMs: 1000 });
  const busy = jobs.work((task) => task === 'busy' && jobs.cluster.sleep(6000));
  await jobs.add('busy');
  await jobs.run(500);
  const silent = jobs.work(never, { concurrency: 2 });
  for (const task of ['first', 'second']) await jobs.add(task, { key: 'k' });
  await jobs.run(500);
  silent.process.suspend();
  await jobs.run(3000);
  t.is((await jobs.settle(busy.queue.stats())).workers, 1);
  silent.process.resume();
  await jobs.run(5000);
  t.deepEqual(jobs.begun, ['busy', 'first']);
});

test('a released job stays ahead of the other jobs with its concurrency key', async (t) => {
  const jobs = new SimulatedJobs<string>();
  const leaving = jobs.work(
    (_, { signal }) => new Promise((end) => signal.addEventListener('abort', end)),
    { graceMs: 0 },
  );
  for (const task of ['first', 'second']) await jobs.add(task, { key: 'k' });
  await jobs.run(500);
  const { process } = jobs.work();
  await jobs.run(500);
  // The worker then learns of the free key while the job's own change is still queued.
  process.suspend();
  for (const _ of range(3))
    await jobs.settle(Promise.all(range(40).map(() => jobs.queue.add('later', { delayMs: 1e9 }))));
  await leaving.stop();
  process.resume();
  await jobs.run(1000);
  t.deepEqual(jobs.begun, ['first', 'first', 'second']);
});

test('a worker keeps its job when it disconnects from a sequencer that is closing', async (t) => {
  const jobs = new SimulatedJobs<string>();
  const { process } = jobs.work(never);
  await jobs.add('a');
  await jobs.run(500);
  jobs.work();
  process.sequencer.keepEphemeral();
  process.kill();
  await jobs.run(5000);
  t.deepEqual(jobs.begun, ['a']);
});

/**
 * The dispatcher of a queue: what a job costs, and what happens to claims that a worker does not
 * receive. These tests use virtual time.
 */
import test from 'ava';
import { JobQueue } from '../../../lib/adapters/jobs.ts';
import { RingletError } from '../../../lib/core/errors.ts';
import type { DispatchRequest, NextResponse } from '../../../lib/jobs/dispatch/protocol.ts';
import { atEachMoment } from '../../helpers/cluster/interruptions.ts';
import { never, range, SimulatedJobs } from '../../helpers/jobs/simulated-process.ts';

const hasClaim = (response: unknown) => Boolean((response as NextResponse | null)?.claim);

function lose(): never {
  throw new RingletError('RINGLET_TIMEOUT', 'lost', { definite: false });
}

test('a worker needs one request per job, which stores the outcome and claims the next job without a read', async (t) => {
  const jobs = new SimulatedJobs<number>();
  // The queue's index is created first, because filling it would evict jobs from the cache.
  await jobs.run(500);
  await jobs.settle(Promise.all(range(20).map((task) => jobs.queue.add(task))));
  const { process } = jobs.work((task) => task === 0 && jobs.cluster.sleep(1000));
  await jobs.run(500);
  const requests: string[] = [];
  const decidedMs: number[] = [];
  process.onRequest = (request) => requests.push((request as DispatchRequest).type);
  process.host.onDecision = () => decidedMs.push(jobs.cluster.nowMs);
  await jobs.run(2000);
  t.deepEqual(requests, new Array(20).fill('next'));
  // A read would take virtual time, and so separate the claim from the outcome.
  t.deepEqual([decidedMs.length, new Set(decidedMs).size], [39, 20]);
});

test('jobs with generated IDs are added in one round trip to the nodes', async (t) => {
  const jobs = new SimulatedJobs<number>({}, { links: { latencyMs: 10 } });
  jobs.work(never);
  await jobs.add(0);
  await jobs.run(1000);
  const durationOf = async (write: () => Promise<unknown>) => {
    const startMs = jobs.cluster.nowMs;
    return (await jobs.settle(write().then(() => jobs.cluster.nowMs))) - startMs;
  };
  const setMs = await durationOf(() => jobs.cluster.map('other').set('key', 0));
  for (const count of [1, 20]) {
    const addMs = await durationOf(() => Promise.all(range(count).map(() => jobs.queue.add(1))));
    t.true(addMs < 1.5 * setMs, `${count} jobs took ${addMs} ms, and a set took ${setMs} ms`);
  }
});

test('jobs that are added together run in order, although their writes complete in any order', async (t) => {
  const jobs = new SimulatedJobs<number>({}, { nodes: 5, links: { latencyMs: 1, jitterMs: 30 } });
  jobs.work(() => {}, { concurrency: 4 });
  await jobs.run(2000);
  await jobs.settle(Promise.all(range(30).map((task) => jobs.queue.add(task))));
  await jobs.drain();
  t.deepEqual(jobs.begun, range(30));
});

test('an idle worker gets jobs although another worker keeps up with the queue', async (t) => {
  const jobs = new SimulatedJobs<number>();
  const counts: [number, number] = [0, 0];
  jobs.work(() => counts[0]++, { concurrency: 50 });
  jobs.work(() => counts[1]++, { concurrency: 50 });
  await jobs.run(2000);
  // At this pace, the worker that had the last job is responsive and the other one is silent.
  for (const task of range(40)) {
    await jobs.add(task);
    await jobs.run(70);
  }
  await jobs.drain();
  t.true(Math.min(...counts) >= 10, counts.join());
});

test('a batch that is stored in part fails with an indefinite error', async (t) => {
  const jobs = new SimulatedJobs<number>();
  const { sequencer } = jobs.producer;
  const { set } = sequencer;
  let count = 0;
  sequencer.set = (...request) =>
    count++ === 1
      ? set(...request)
      : Promise.reject(new RingletError('RINGLET_OVERLOADED', 'busy', { definite: true }));
  const addTwo = () => jobs.settle(Promise.allSettled([jobs.queue.add(1), jobs.queue.add(2)]));
  t.like(await addTwo(), [{ reason: { definite: false } }, { reason: { definite: false } }]);
  t.like(await addTwo(), [{ reason: { definite: true } }, { reason: { definite: true } }]);
});

test('a claim whose response is lost is released, and its attempt does not count', async (t) => {
  for (const isDispatcherReplaced of [false, true]) {
    const jobs = new SimulatedJobs<string>({ attemptsMax: 1 });
    const attempts: number[] = [];
    const { process } = jobs.work((_, { attempt }) => attempts.push(attempt));
    process.onAnswer = (response) => {
      if (!hasClaim(response)) return;
      process.onAnswer = () => {};
      if (isDispatcherReplaced) process.reconnect();
      lose();
    };
    await jobs.add('a');
    await jobs.drain();
    t.deepEqual(attempts, [1]);
  }
});

test('a claim whose response is lost while the worker stops does not count as an attempt', async (t) => {
  for (const isDispatcherReplaced of [false, true]) {
    for (const stopMoment of ['before the loss', 'after the loss']) {
      const jobs = new SimulatedJobs<string>({ attemptsMax: 1 });
      const { process, abort, stop } = jobs.work();
      process.onAnswer = (response) => {
        if (!hasClaim(response)) return;
        if (stopMoment === 'before the loss') abort();
        else void jobs.cluster.sleep(1).then(abort);
        if (isDispatcherReplaced) process.reconnect();
        lose();
      };
      await jobs.add('a', { id: 'a' });
      await jobs.run(1000);
      await stop();
      const scenario = `stop ${stopMoment}, dispatcher replaced: ${isDispatcherReplaced}`;
      t.like(await jobs.get('a'), { state: 'waiting', attempts: 0 }, scenario);
    }
  }
});

test('a stopping worker waits only two seconds for an unreachable dispatcher', async (t) => {
  const jobs = new SimulatedJobs<string>();
  const { process, stop } = jobs.work();
  await jobs.run(500);
  process.onRequest = lose;
  process.reconnect();
  const startMs = jobs.cluster.nowMs;
  await stop();
  t.true(jobs.cluster.nowMs - startMs < 4000);
});

test('a retry that is claimed in a lost response is released when the outcome is resent', async (t) => {
  const jobs = new SimulatedJobs<string>({ retryMs: 0, attemptsMax: 2 });
  const attempts: number[] = [];
  const { process } = jobs.work((_, { attempt }) => {
    if (attempts.push(attempt) > 1) return;
    process.onAnswer = (response) => {
      if (!hasClaim(response)) return;
      process.onAnswer = () => {};
      lose();
    };
    throw new Error('no');
  });
  await jobs.add('a');
  await jobs.drain();
  t.deepEqual(attempts, [1, 2]);
});

test('a worker keeps its running job when its dispatcher is replaced, and still notices a cancel', async (t) => {
  const jobs = new SimulatedJobs<string>();
  const signals: AbortSignal[] = [];
  const { process } = jobs.work((_, { signal }) => signals.push(signal) && never(), {
    concurrency: 2,
  });
  await jobs.add('a', { id: 'a' });
  await jobs.run(500);
  process.reconnect();
  await jobs.run(500);
  t.like(await jobs.get('a'), { state: 'running', attempts: 1 });
  process.suspend();
  process.reconnect();
  await jobs.settle(jobs.queue.cancel('a'));
  process.resume();
  await jobs.run(500);
  t.deepEqual(
    signals.map(({ aborted }) => aborted),
    [true],
  );
});

test('a worker that stops at any moment of a claim leaves the job finished or waiting', async (t) => {
  await atEachMoment(async (interrupt, moment) => {
    const jobs = new SimulatedJobs<string>({}, { links: { latencyMs: 1 } });
    const begun = Promise.withResolvers<void>();
    const { stop } = jobs.work(() => begun.resolve());
    await jobs.run(200);
    const added = jobs.queue.add('a', { id: 'a' });
    const stopped = Promise.withResolvers<void>();
    await interrupt(jobs.cluster, Promise.race([begun.promise, stopped.promise]), () =>
      stop().then(stopped.resolve),
    );
    await jobs.settle(added);
    await stop();
    const job = await jobs.get('a');
    if (jobs.begun.length > 0) t.is(job, undefined, moment);
    else t.like(job, { state: 'waiting', attempts: 0 }, moment);
  });
});

test('no job is claimed for an idle worker that has stopped responding', async (t) => {
  const jobs = new SimulatedJobs<string>();
  const stalled = jobs.work(never, { concurrency: 4 });
  await jobs.run(500);
  jobs.work();
  await jobs.run(500);
  stalled.process.suspend();
  for (const task of ['a', 'b', 'c']) await jobs.add(task);
  await jobs.run(500);
  t.deepEqual(jobs.begun, ['a', 'b', 'c']);
});

test('jobs are distributed evenly among idle workers', async (t) => {
  const jobs = new SimulatedJobs<number>();
  await jobs.settle(jobs.queue.pause());
  await jobs.settle(Promise.all(range(4).map((task) => jobs.queue.add(task))));
  const takers: number[] = [];
  for (const worker of range(2))
    jobs.work(() => takers.push(worker) && never(), { concurrency: 4 });
  await jobs.run(500);
  await jobs.settle(jobs.queue.resume());
  await jobs.run(500);
  t.deepEqual(takers.sort(), [0, 0, 1, 1]);
});

test('a pause applies to the next claim, even if the watch of the dispatcher lags behind', async (t) => {
  const jobs = new SimulatedJobs<number>();
  const { sequencer } = jobs.producer;
  const { watch } = sequencer;
  sequencer.watch = (...request) => {
    const source = watch(...request);
    return { ...source, take: () => source.take().finally(() => jobs.cluster.sleep(200)) };
  };
  await jobs.settle(Promise.all(range(3).map((task) => jobs.queue.add(task))));
  jobs.work((task) => task === 1 && jobs.queue.pause());
  await jobs.run(3000);
  t.deepEqual(jobs.begun, [0, 1]);
});

test('a job dispatcher shuts down when its last worker is gone', async (t) => {
  const jobs = new SimulatedJobs<string>();
  const [stopping, killed] = [jobs.work(), jobs.work()];
  await jobs.run(500);
  t.is(jobs.producer.sequencer.watchCount, 1);
  await stopping.stop();
  killed.process.kill();
  await jobs.run(500);
  t.is(jobs.producer.sequencer.watchCount, 0);
});

test('workers of one queue that have different options each use their own limits', async (t) => {
  const jobs = new SimulatedJobs<number>({ runningMax: 1 });
  await jobs.settle(Promise.all(range(4).map((task) => jobs.queue.add(task))));
  jobs.work(never, { concurrency: 2 });
  await jobs.run(500);
  const unlimited = new JobQueue<number>(jobs.producer, 'jobs', {
    timeoutMs: Number.POSITIVE_INFINITY,
  });
  void unlimited.work((task) => jobs.begun.push(task));
  await jobs.run(500);
  t.deepEqual(jobs.begun, range(4));
});

test('a task and a result keep their dates and Buffers on the way through the dispatcher', async (t) => {
  const jobs = new SimulatedJobs<object>();
  const task = { at: new Date(5), bytes: Buffer.from('ab') };
  jobs.work((given) => given);
  const added = range(2).map(() => jobs.queue.enqueue(task, { keepMs: 60_000 }));
  const [first] = await jobs.settle(Promise.all(added));
  t.deepEqual(await jobs.settle(jobs.queue.result(first!.id)), task);
});

/** Batches of added jobs, their IDs, and replacing a job. These tests use virtual time. */

import test from 'ava';
import { RingletError } from '../../../lib/core/errors.ts';
import type { AddRequest } from '../../../lib/jobs/dispatch/protocol.ts';
import type { ItemLocation } from '../../../lib/maps/contract/format/item.ts';
import { never, range, SimulatedJobs } from '../../helpers/jobs/simulated-process.ts';

const replace = { id: 'a', replace: true } as const;

test('concurrently added jobs are sent in batches of at most 256 jobs and 256 KiB', async (t) => {
  const batchSizesOf = async (count: number, task: string) => {
    const jobs = new SimulatedJobs<string>();
    const sizes: number[] = [];
    jobs.producer.onRequest = (request) => sizes.push((request as AddRequest).jobs.length);
    await jobs.settle(Promise.all(range(count).map(() => jobs.queue.add(task))));
    return sizes;
  };
  t.deepEqual(await batchSizesOf(260, ''), [256, 4]);
  t.deepEqual(await batchSizesOf(8, 'x'.repeat(80_000)), [3, 3, 2]);
});

test('enqueue returns the ID of the job, and whether it was added', async (t) => {
  const jobs = new SimulatedJobs<string>();
  const { queue } = jobs;
  for (const isAdded of [true, false]) {
    t.deepEqual(await jobs.settle(queue.enqueue('x', { id: 'a' })), { id: 'a', isAdded });
  }
  jobs.work((_, { id }) => id);
  for (const priority of [0, 1]) {
    const { id } = await jobs.settle(queue.enqueue('x', { priority, keepMs: 60_000 }));
    t.is(await jobs.settle(queue.result(id)), id);
  }
});

test('replacing a delayed job restarts its delay, and result() waits for the last task', async (t) => {
  const jobs = new SimulatedJobs<number>();
  const options = { ...replace, delayMs: 2000, keepMs: 60_000 };
  jobs.work((task) => task);
  await jobs.add(0, options);
  const result = jobs.queue.result('a');
  for (const task of [1, 2, 3]) {
    await jobs.run(1000);
    t.true(await jobs.add(task, options));
  }
  t.is(await jobs.settle(result), 3);
  t.deepEqual([jobs.begun, Math.floor(jobs.begunMs[0]! / 1000)], [[3], 5]);
});

test('a due job keeps its position when it is replaced, also in a batch or a transaction', async (t) => {
  const jobs = new SimulatedJobs<string>();
  const { queue } = jobs;
  await jobs.add('old', { id: 'a' });
  await jobs.add('other');
  await jobs.settle(Promise.all(['newer', 'newest'].map((task) => queue.add(task, replace))));
  t.like(await jobs.get('a'), { task: 'newest' });
  const last = queue.prepare(replace);
  await jobs.settle(jobs.producer.transaction([last.item], ([job]) => [last.add('last', job)]));
  jobs.work();
  await jobs.drain();
  t.deepEqual(jobs.begun, ['last', 'other']);
});

test('if a running job is replaced several times, only the last replacement runs after it', async (t) => {
  const jobs = new SimulatedJobs<number>();
  for (const _ of range(2)) jobs.work(() => jobs.cluster.sleep(2000));
  await jobs.add(0, replace);
  await jobs.run(500);
  for (const task of [1, 2]) t.true(await jobs.add(task, replace));
  await jobs.drain();
  t.deepEqual([jobs.begun, Math.floor(jobs.begunMs[1]! / 1000)], [[0, 2], 2]);
});

test('the late success of a replaced task does not complete the new one', async (t) => {
  const jobs = new SimulatedJobs<string>({ timeoutMs: 1000, retryMs: 60_000 });
  jobs.work(() => jobs.cluster.sleep(8000));
  await jobs.add('old', { id: 'a' });
  await jobs.run(7000);
  await jobs.add('new', { ...replace, delayMs: 60_000 });
  await jobs.run(2000);
  t.like(await jobs.get('a'), { task: 'new', state: 'delayed', attempts: 0, problem: undefined });
});

test('the replace option requires a job ID, and does not replace a recurring job', async (t) => {
  const jobs = new SimulatedJobs<string>();
  await t.throwsAsync(jobs.queue.add('x', { replace: true }), { message: /requires an `id`/ });
  await jobs.settle(jobs.queue.repeat('a', 'recurring', { everyMs: 1000 }));
  t.false(await jobs.add('x', replace));
  t.like(await jobs.get('a'), { task: 'recurring' });
});

test('replacing a running job drops its progress to make room, and an oversized replacement fails only its own call', async (t) => {
  const jobs = new SimulatedJobs<string>({}, { limits: { valueBytesMax: 4000 } });
  const { queue } = jobs;
  jobs.work((_, { progress }) => {
    progress('p'.repeat(2000));
    return never();
  });
  await jobs.add('x'.repeat(1000), replace);
  await jobs.run(500);
  t.true(await jobs.add('y'.repeat(1000), replace));
  const batch = Promise.allSettled([queue.add('z'.repeat(3000), replace), queue.add('other')]);
  t.like(await jobs.settle(batch), [
    { reason: { code: 'RINGLET_VALUE_TOO_LARGE' } },
    { value: true },
  ]);
  t.like(await jobs.get('a'), { next: { task: 'y'.repeat(1000) } });
});

test('a batch with a hanging write delays only its own jobs', async (t) => {
  const jobs = new SimulatedJobs<string>();
  jobs.work();
  await jobs.run(500);
  const { sequencer } = jobs.producer;
  const { set } = sequencer;
  const hang = Promise.withResolvers<void>();
  sequencer.set = (...request) => {
    sequencer.set = set;
    return hang.promise.then(() => set(...request));
  };
  const added = Promise.all([jobs.queue.add('first'), jobs.queue.add('second')]);
  await jobs.run(200);
  await jobs.add('other');
  await jobs.run(500);
  t.deepEqual(jobs.begun, ['other']);
  hang.resolve();
  await jobs.settle(added);
  await jobs.run(500);
  t.deepEqual(jobs.begun, ['other', 'first', 'second']);
});

test('a batch keeps its order if a write times out and is completed later', async (t) => {
  const jobs = new SimulatedJobs<string>();
  jobs.work();
  await jobs.run(500);
  const { sequencer } = jobs.producer;
  const { set, read, readInOrder } = sequencer;
  // Like the sequencer, this mock completes the write in the background, and before any read of it.
  sequencer.set = (...request) => {
    sequencer.set = set;
    const completed = jobs.cluster.sleep(1000).then(() => set(...request));
    const afterWrite = ({ recordKey }: ItemLocation) =>
      recordKey === request[1].recordKey && completed;
    sequencer.read = async (location, settings) => {
      await afterWrite(location);
      return read(location, settings);
    };
    sequencer.readInOrder = async (locations, settings) => {
      await Promise.all(locations.map(afterWrite));
      return readInOrder!(locations, settings);
    };
    return Promise.reject(new RingletError('RINGLET_TIMEOUT', 'late', { definite: false }));
  };
  const added = Promise.all([jobs.queue.add('first'), jobs.queue.add('second')]);
  await t.throwsAsync(jobs.settle(added), { code: 'RINGLET_TIMEOUT' });
  await jobs.run(2000);
  t.deepEqual(jobs.begun, ['first', 'second']);
});

test('a burst of replacements runs each job once, with its last task', async (t) => {
  const jobs = new SimulatedJobs<number>();
  jobs.work((task) => task);
  await jobs.run(1000);
  const add = (task: number) => jobs.queue.add(task, { id: `job ${task % 2}`, replace: true });
  await jobs.settle(Promise.all(range(600).map(add)));
  await jobs.run(1000);
  t.deepEqual(jobs.begun, [598, 599]);
});

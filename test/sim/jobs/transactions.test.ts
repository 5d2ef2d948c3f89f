/** Jobs that are added in a transaction with a callback. These tests use virtual time. */
import test from 'ava';
import { JobQueue } from '../../../lib/adapters/jobs.ts';
import type { Transaction } from '../../../lib/index.ts';
import { serviceCallerOf } from '../../../lib/maps/api/internal.ts';
import { listed, SimulatedJobs } from '../../helpers/jobs/simulated-process.ts';

function openJobs() {
  const jobs = new SimulatedJobs<string>();
  const { producer, queue } = jobs;
  return {
    jobs,
    queue,
    orders: producer.map<number>('orders'),
    transact: <Result>(callback: (tx: Transaction) => Promise<Result>) =>
      jobs.settle(producer.transaction(callback)),
    tasks: async () => (await jobs.settle(listed(queue.list()))).map(({ task }) => task),
  };
}

test('a job in a transaction wakes a worker at the commit, even after newer jobs have run', async (t) => {
  const { jobs, queue, orders, transact } = openJobs();
  jobs.work();
  const commit = Promise.withResolvers<void>();
  const committed = jobs.producer.transaction(async (tx) => {
    await tx.map(orders).set('a', 1);
    t.true(await queue.add('inside', { transaction: tx }));
    await commit.promise;
  });
  await jobs.run(200);
  await jobs.add('outside');
  await jobs.run(200);
  t.deepEqual(jobs.begun, ['outside']);
  commit.resolve();
  await jobs.settle(committed);
  await jobs.run(100);
  t.deepEqual(jobs.begun, ['outside', 'inside']);
  t.is(await transact((tx) => tx.map(orders).get('a')), 1);
});

test('an aborted transaction adds no job', async (t) => {
  const { queue, transact, tasks } = openJobs();
  const aborted = transact(async (transaction) => {
    await queue.add('generated', { transaction });
    await queue.enqueue('named', { id: 'a', transaction });
    throw new Error('abort');
  });
  await t.throwsAsync(aborted, { message: 'abort' });
  t.deepEqual(await tasks(), []);
});

test('a transaction that is retried after a conflict adds exactly one job', async (t) => {
  const { jobs, queue, orders, tasks } = openJobs();
  const [read, changed] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const committed = jobs.producer.transaction(async (tx) => {
    await queue.add(`order ${await tx.map(orders).get('a')}`, { transaction: tx });
    read.resolve();
    await changed.promise;
  });
  await jobs.settle(read.promise.then(() => orders.set('a', 1)));
  changed.resolve();
  await jobs.settle(committed);
  t.deepEqual(await tasks(), ['order 1']);
});

test('concurrent transactions add a job with the same ID only once', async (t) => {
  const { jobs, queue, tasks } = openJobs();
  const names = ['one', 'other'];
  const add = (task: string) =>
    jobs.producer.transaction((transaction) => queue.add(task, { id: 'a', transaction }));
  const results = await jobs.settle(Promise.all(names.map(add)));
  t.deepEqual(results.toSorted(), [false, true]);
  t.deepEqual(await tasks(), [names[results.indexOf(true)]]);
});

test('a job in a transaction can be deduplicated, replaced, delayed and prioritized', async (t) => {
  const { jobs, queue, transact } = openJobs();
  await jobs.add('old', { id: 'a' });
  const results = await transact(async (transaction) => [
    await queue.add('duplicate', { id: 'a', transaction }),
    await queue.add('replaced', { id: 'a', replace: true, transaction }),
    await queue.enqueue('delayed', { id: 'b', delayMs: 2000, transaction }),
    await queue.add('duplicate', { id: 'b', transaction }),
    await queue.add('urgent', { priority: 1, transaction }),
  ]);
  t.deepEqual(results, [false, true, { id: 'b', isAdded: true }, false, true]);
  jobs.work();
  await jobs.drain();
  t.deepEqual(jobs.begun, ['urgent', 'replaced', 'delayed']);
  t.true(jobs.begunMs[2]! >= 2000);
});

test('a transaction waits for a job that its callback has not awaited', async (t) => {
  const { queue, transact, tasks } = openJobs();
  await transact(async (transaction) => void queue.add('x', { id: 'a', transaction }));
  t.deepEqual(await tasks(), ['x']);
});

test('a handler can add a follow-up job under its own ID in a transaction', async (t) => {
  const { jobs, queue } = openJobs();
  jobs.work(async (task, { id }) => {
    if (task === 'first')
      await jobs.producer.transaction((transaction) => queue.add('next', { id, transaction }));
  });
  await jobs.add('first', { id: 'a' });
  await jobs.drain();
  t.deepEqual(jobs.begun, ['first', 'next']);
});

test('the option `transaction` accepts only a running transaction of the same store', async (t) => {
  const { jobs, queue, transact, tasks } = openJobs();
  const add = (transaction: unknown) => queue.add('x', { transaction: transaction as Transaction });
  const invalid = {
    code: 'RINGLET_OPTION_INVALID',
    message: /^Invalid transaction: .*the `tx` that/,
  };
  for (const value of [null, true, {}, jobs.producer]) await t.throwsAsync(add(value), invalid);
  await t.throwsAsync(jobs.settle(jobs.producer.snapshot(add)), invalid);
  await t.throwsAsync(jobs.settle(jobs.cluster.transaction(add)), { message: /another cluster/ });
  await t.throwsAsync(add(await transact(async (tx) => tx)), { code: 'RINGLET_CLOSED' });
  t.deepEqual(await tasks(), []);
});

test('adding a job inside a transaction without `transaction` is a suspicious call', async (t) => {
  const { queue, transact, tasks } = openJobs();
  const calls = [() => queue.add('x'), () => queue.enqueue('x', { transaction: undefined })];
  for (const call of calls)
    await t.throwsAsync(transact<unknown>(call), { code: 'RINGLET_SUSPICIOUS_CALL' });
  t.deepEqual(await tasks(), []);
});

test('a worker and a dispatcher that start inside a transaction are not part of it', async (t) => {
  const { jobs, orders, transact } = openJobs();
  // With a concurrency limit, claims and completions are transactions.
  const queue = new JobQueue<string>(jobs.producer, 'limited', { runningMax: 1 });
  await jobs.settle(queue.add('a', { attemptsMax: 1 }));
  await transact(async () => {
    void queue.work((key) => jobs.producer.transaction((tx) => tx.map(orders).set(key, 1)));
    await queue.drain();
  });
  t.is(await jobs.settle(orders.get('a')), 1);
});

test('a service that is called inside a transaction is not part of it', async (t) => {
  const { orders, transact } = openJobs();
  const call = serviceCallerOf(orders, { name: 'writer', start: () => () => orders.set('a', 1) });
  await transact(() => call(null));
  t.is(await transact((tx) => tx.map(orders).get('a')), 1);
});

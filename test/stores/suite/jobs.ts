/** `ringlet/jobs` on every kind of store. The job queue uses only maps and transactions. */

import { type JobHandler, JobQueue, NonRetryableError } from '../../../lib/adapters/jobs.ts';
import type { RingletError } from '../../../lib/core/errors.ts';
import type { Cluster, Transaction } from '../../../lib/index.ts';
import { askUntil, within } from '../../helpers/runner/ask-until.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import { type Suite, upTo } from './fixture.ts';

/**
 * Runs a worker on each queue until `happening` resolves.
 * @throws the error of a worker that fails first
 */
async function workUntil<Task, Result>(
  queues: readonly JobQueue<Task>[],
  handle: JobHandler<Task>,
  happening: (signal: AbortSignal) => Promise<Result>,
): Promise<Result> {
  const stop = new AbortController();
  const { signal } = stop;
  const workers = queues.map((queue) => queue.work(handle, { concurrency: 2, signal }));
  try {
    const ended = Promise.race([happening(signal), ...workers]);
    return (await within(ended, () => 'the workers have begun')) as Result;
  } finally {
    stop.abort();
    await Promise.allSettled(workers);
  }
}

export function testJobs(suite: Suite): void {
  const test = suite.needing('transactions');

  test('workers of two stores run each job once', async (t, { one, other, name }) => {
    const queues = [one, other].map((store) => new JobQueue<number>(store, name));
    const done: number[] = [];
    await Promise.all(upTo(8).map((task) => queues[task % 2]!.add(task)));
    await workUntil(
      queues,
      (task) => done.push(task),
      (signal) => queues[0]!.drain({ signal }),
    );
    t.deepEqual(done.sort(), upTo(8));
  });

  test('a job is added atomically with an item, and its result is kept', async (t, stores) => {
    const { one, other, name } = stores;
    const [mine, theirs] = [new JobQueue<string>(one, name), new JobQueue<string>(other, name)];
    const orders = one.map<string>(`${name}orders`);
    const mail = mine.prepare({ id: 'mail', keepMs: 60_000 });
    await one.transaction([[orders, '7'], mail.item], ([, job]) => ['paid', mail.add('7', job)]);
    t.false(await theirs.add('again', { id: 'mail' }));
    const send = async (order: string) => `${await other.map(orders.name).get(order)}, sent`;
    t.is(
      await workUntil([theirs], send, (signal) => mine.result('mail', { signal })),
      'paid, sent',
    );
  });

  test('a job with the option `transaction` is added only by a commit', async (t, stores) => {
    const { one, name } = stores;
    const store: Pick<Cluster, 'transaction'> = one;
    const queue = new JobQueue<string>(one, name);
    const orders = one.map<string>(`${name}orders`);
    const pay = async (transaction: Transaction, order: string) => {
      await transaction.map(orders).set(order, 'paid');
      await queue.add(order, { transaction });
      return queue.add(order, { id: 'mail', transaction });
    };
    const aborted = store.transaction(async (tx) => {
      await pay(tx, '6');
      throw new Error('abort');
    });
    await t.throwsAsync(aborted, { message: 'abort' });
    t.true(await store.transaction((tx) => pay(tx, '7')));
    t.false(await store.transaction((tx) => pay(tx, '8')));
    const sent: string[] = [];
    const send = async (order: string) => sent.push(`${order} ${await orders.get(order)}`);
    await workUntil([queue], send, (signal) => queue.drain({ signal }));
    t.deepEqual(sent.sort(), ['7 paid', '7 paid', '8 paid']);
  });

  test('a failing job is retried, and ends up in the dead-letter queue', async (t, stores) => {
    const options = { attemptsMax: 2, retryMs: 1 };
    const queue = new JobQueue<string>(stores.one, stores.name, options);
    const attempts: number[] = [];
    const fail: JobHandler<string> = (_, { attempt }) => {
      attempts.push(attempt);
      throw new Error('no luck');
    };
    await queue.add('task', { id: 'job' });
    await workUntil([queue], fail, (signal) => queue.drain({ signal }));
    t.deepEqual(attempts, [1, 2]);
    const theirs = new JobQueue<string>(stores.other, stores.name, options);
    t.like(await listOf(theirs.list({ state: 'dead' })), [{ id: 'job', state: 'dead' }]);
    t.is(await theirs.remove({ state: 'dead' }), 1);
  });

  test("pausing a queue and replacing a job's payload also affect the workers of another store", async (t, stores) => {
    const { one, other, name } = stores;
    const [mine, theirs] = [new JobQueue<string>(one, name), new JobQueue<string>(other, name)];
    await mine.pause();
    t.true(await theirs.isPaused());
    const options = { id: 'job', replace: true, keepMs: 60_000 };
    await mine.add('old', options);
    const result = await workUntil(
      [theirs],
      (task) => task,
      async (signal) => {
        await askUntil(async () => (await mine.stats()).workers === 1);
        t.true(await mine.add('new', options));
        await mine.resume();
        return mine.result('job', { signal });
      },
    );
    t.is(result, 'new');
  });

  test('a non-retryable error reaches the caller that enqueued the job', async (t, stores) => {
    const [mine, theirs] = [stores.one, stores.other].map(
      (store) => new JobQueue<string>(store, stores.name),
    );
    const { id } = await mine!.enqueue('task');
    const fail = () => Promise.reject(new NonRetryableError('invalid', { cause: { code: 422 } }));
    const error = await workUntil([theirs!], fail, (signal) =>
      mine!.result(id, { signal }).catch((error: RingletError) => {
        if (error.code !== 'RINGLET_JOB_FAILED') throw error;
        return error;
      }),
    );
    t.like(error, { cause: { message: 'invalid', code: 422 } });
    t.like(await mine!.get(id), { state: 'dead', attempts: 1 });
  });

  test('a job that is removed and added again does not start until its previous handler has finished', async (t, stores) => {
    const queues = [stores.one, stores.other].map(
      (store) => new JobQueue<string>(store, stores.name),
    );
    const [queue] = queues as [JobQueue<string>];
    const events: string[] = [];
    const handle = async (task: string) => {
      if (task === 'first') {
        await queue.remove('job');
        const second = queue.prepare({ id: 'job' });
        await stores.one.transaction([second.item], ([job]) => [second.add('second', job)]);
        // A later job completes, so the workers have had the chance to take the second one.
        await queue.result((await queue.enqueue('later', { keepMs: 60_000 })).id);
      }
      events.push(task);
    };
    await queue.add('first', { id: 'job' });
    await workUntil(queues, handle, () => askUntil(async () => events.length === 3));
    t.deepEqual(events, ['later', 'first', 'second']);
  });
}

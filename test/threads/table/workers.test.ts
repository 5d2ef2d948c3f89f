/** Workers in several stores share a queue by polling, so the limit on stream readers does not affect them. */
import { once } from 'node:events';
import { JobQueue } from '../../../lib/adapters/jobs.ts';
import type { TableOptions } from '../../../lib/dynamodb/maps/table-store.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import test from '../../helpers/runner/serial.ts';
import { InterceptedClient, refusal } from '../../helpers/table/intercepted-client.ts';
import { startOwnServer, storeOn } from '../../helpers/table/table-servers.ts';

const server = await startOwnServer();
test.after.always(() => server[Symbol.asyncDispose]());

/** Opens stores with a client each, as processes do. Only the first two that read the stream are not throttled. */
async function openStores(table: string, count: number, options: Partial<TableOptions> = {}) {
  const readers = new Set<InterceptedClient>();
  const open = () => {
    const own = new InterceptedClient(server.url);
    own.intercept = async (operation, _body, send) => {
      if (operation !== 'GetRecords') return send();
      if (readers.size < 2) readers.add(own);
      return readers.has(own) ? send() : refusal('LimitExceededException', 'too many readers');
    };
    return storeOn(server, table, { ...options, client: own.client });
  };
  const stores = await Promise.all(Array.from({ length: count }, open));
  const close = async () => void (await Promise.all(stores.map((store) => store.close())));
  return { stores, readers, [Symbol.asyncDispose]: close };
}

test("five workers share a queue by polling, even when the stream's reader limit is reached [slow]", async (t) => {
  await using all = await openStores('five', 6, { jobPollMs: undefined, pollMs: undefined });
  const [producer, ...queues] = all.stores.map((store) => new JobQueue<number>(store, 'mails'));
  for (const store of all.stores.slice(0, 3)) store.map('watched').watch();
  await askUntil(() => all.readers.size === 2);
  const done: number[] = [];
  const busy = new Set<unknown>();
  const allBusy = Promise.withResolvers<void>();
  const workers = queues.map((queue) =>
    queue.work(async (task) => {
      if (busy.add(queue).size === queues.length) allBusy.resolve();
      await allBusy.promise;
      return done.push(task) && -task;
    }),
  );
  await askUntil(async () => (await producer!.stats()).workers === queues.length);
  const tasks = Array.from({ length: 30 }, (_, at) => at);
  const optionsOf = (task: number) =>
    [{}, { id: `${task}`, keepMs: 600_000 }, { key: `${task % 4}` }][task % 3];
  await Promise.all(tasks.map((task) => producer!.add(task, optionsOf(task))));
  t.is(await producer!.result('28'), -28);
  await producer!.drain();
  t.deepEqual(
    done.toSorted((a, b) => a - b),
    tasks,
  );
  await all[Symbol.asyncDispose]();
  await Promise.all(workers);
});

test('a worker starts a job from its own store without waiting for a poll [slow]', async (t) => {
  await using all = await openStores('own', 1, { jobPollMs: 60_000 });
  const queue = new JobQueue<number>(all.stores[0]!, 'mails', { runningMax: 1 });
  const done: number[] = [];
  const stop = new AbortController();
  const working = queue.work((task) => done.push(task), { signal: stop.signal });
  for (const task of [0, 1, 2]) {
    await queue.add(task);
    await askUntil(() => done.length > task);
  }
  stop.abort();
  await working;
  t.deepEqual(done, [0, 1, 2]);
});

test('a busy worker notices that another store has canceled its job [slow]', async (t) => {
  await using all = await openStores('canceled', 2);
  const [mine, theirs] = all.stores.map((store) => new JobQueue<number>(store, 'mails'));
  await theirs!.add(1, { id: 'job' });
  const stop = new AbortController();
  const handle = async (_: number, { signal }: { signal: AbortSignal }) => {
    await Promise.all([once(signal, 'abort'), theirs!.cancel('job')]);
    stop.abort();
    throw signal.reason;
  };
  await mine!.work(handle, { signal: stop.signal });
  t.like(await theirs!.get('job'), { state: 'dead' });
});

test('a worker takes over the job and the concurrency key of a store that is gone [slow]', async (t) => {
  await using all = await openStores('gone', 2);
  const [lost, other] = all.stores.map(
    (store) => new JobQueue<number>(store, 'mails', { leaseMs: 1000 }),
  );
  await other!.add(1, { key: 'key' });
  await lost!.work(() => all.stores[0]!.close());
  const stop = new AbortController();
  await other!.work((_, { attempt }) => stop.abort(attempt), { signal: stop.signal });
  t.is(stop.signal.reason, 2);
});

for (const [outcome, expected] of [
  ['result', 'second'],
  ['error', 'second failed'],
]) {
  test(`result() gets the ${outcome} of a replacement job that finished between two polls`, async (t) => {
    await using all = await openStores(`overwritten-${outcome}`, 1);
    const queue = new JobQueue<string>(all.stores[0]!, 'mails', { attemptsMax: 1 });
    const own = new InterceptedClient(server.url);
    await using store = await storeOn(server, `overwritten-${outcome}`, { client: own.client });
    const [started, looked, drained] = [0, 1, 2].map(() => Promise.withResolvers<void>());
    const options = { id: 'job', keepMs: 600_000, replace: true };
    await queue.add('first', options);
    const stop = new AbortController();
    const handle = async (task: string) => {
      started!.resolve();
      await looked!.promise;
      if (outcome === 'error') throw new Error(`${task} failed`);
      return task;
    };
    const working = queue.work(handle, { signal: stop.signal });
    await started!.promise;
    await queue.add('second', options);
    // The first look finds the running job, and the next one is delayed until both jobs have ended.
    own.intercept = async (operation, _body, send) => {
      if (operation !== 'TransactGetItems') return send();
      const response = await send();
      looked!.resolve();
      await drained!.promise;
      return response;
    };
    const result = new JobQueue(store, 'mails').result('job').catch(({ cause }) => cause?.message);
    await queue.drain();
    drained!.resolve();
    t.is(await result, expected);
    stop.abort();
    await working;
  });
}

test('jobs that are added concurrently are written in one transaction', async (t) => {
  const own = new InterceptedClient(server.url);
  const store = await storeOn(server, 'batch', { client: own.client });
  t.teardown(() => store.close());
  const queue = new JobQueue<number>(store, 'mails');
  await queue.add(0);
  const writes: string[] = [];
  own.intercept = (operation, _body, send) => {
    if (/^(Put|Update|TransactWrite)/.test(operation)) writes.push(operation);
    return send();
  };
  await Promise.all([1, 2, 3].map((task) => queue.add(task)));
  t.deepEqual(writes, ['TransactWriteItems']);
});

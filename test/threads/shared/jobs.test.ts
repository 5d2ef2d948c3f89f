/**
 * Job queues on real threads and processes that exit, crash or are killed. The other tests of jobs
 * are in `test/sim/jobs/`.
 */
import { once } from 'node:events';
import path from 'node:path';
import { Worker } from 'node:worker_threads';
import type { ExecutionContext } from 'ava';
import { JobQueue } from '../../../lib/adapters/jobs.ts';
import { Cluster, connect } from '../../../lib/index.ts';
import { askUntil, Seen, within } from '../../helpers/runner/ask-until.ts';
import test from '../../helpers/runner/serial.ts';
import { SharedProcess, sharedOptions } from '../../helpers/shared/shared-process.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

const inMemory = { nodes: 3, threads: 1, durability: 'memory' } as const;
const jobsUrl = new URL('../../../lib/adapters/jobs.ts', import.meta.url).href;
const indexUrl = new URL('../../../lib/index.ts', import.meta.url).href;

/** The lease outlasts every test. */
const options = { leaseMs: 600_000 };

/** Starts a process that claims the job with this ID and never finishes it. */
async function startHolder(
  t: ExecutionContext,
  dataDir: string,
  id: string,
): Promise<SharedProcess> {
  const holder = await SharedProcess.start(t, { dataDir });
  await holder.call(
    async (cluster, url, id, options) => {
      const queue = new (process.getBuiltinModule('node:module').createRequire(url)(
        './jobs.ts',
      ).JobQueue)(cluster, 'jobs', options);
      await queue.add(id, { id, key: id });
      await new Promise((resolve) => queue.work(() => new Promise(resolve)));
    },
    ...([jobsUrl, id, options] as const),
  );
  return holder;
}

/** Runs a worker in this process until the cluster closes. */
function work(cluster: Cluster) {
  const queue = new JobQueue<string>(cluster, 'jobs', options);
  const begun = new Seen<string>();
  const ended = queue.work((task, { attempt }) => begun.add(`${task} ${attempt}`));
  return { queue, begun, ended };
}

test('workers in two threads run each job once [slow]', async (t) => {
  await using cluster = await Cluster.open(inMemory);
  using client = await connect(await cluster.client());
  const done: number[] = [];
  const queues = [cluster, client].map((source) => new JobQueue<number>(source, 'numbers'));
  const stop = new AbortController();
  const workers = queues.map((queue) =>
    queue.work((task) => done.push(task), { signal: stop.signal, concurrency: 4 }),
  );
  const tasks = Array.from({ length: 300 }, (_, task) => task);
  await Promise.all(tasks.map((task) => queues[task % 2]!.add(task, { delayMs: task % 50 })));
  await within(queues[1]!.drain(), () => done);
  stop.abort();
  await within(Promise.all(workers), () => done);
  t.deepEqual(
    done.sort((a, b) => a - b),
    tasks,
  );
});

test('the job of a thread that has died is reassigned immediately [slow]', async (t) => {
  await using cluster = await Cluster.open(inMemory);
  const port = await cluster.client();
  const program = `const { workerData, parentPort } = require('node:worker_threads');
    Promise.all([import('${indexUrl}'), import('${jobsUrl}')]).then(async ([{ connect }, { JobQueue }]) => {
      const queue = new JobQueue(await connect(workerData), 'jobs', ${JSON.stringify(options)});
      await queue.add('a');
      await queue.work(() => { parentPort.postMessage('taken'); for (;;); });
    });`;
  const thread = new Worker(program, { eval: true, workerData: port, transferList: [port] });
  t.teardown(() => thread.terminate());
  await within(once(thread, 'message'), () => 'no job');
  const { begun } = work(cluster);
  await thread.terminate();
  t.is(await begun.next(Boolean), 'a 2');
});

test('a worker stops when its cluster closes, and its job runs immediately after the cluster is reopened', async (t) => {
  const dataDir = path.join(temporaryFolder(t), 'data');
  const first = await Cluster.open({ dataDir, nodes: 3, threads: 1 });
  const queue = new JobQueue<string>(first, 'jobs', options);
  const taken = Promise.withResolvers<void>();
  const ended = queue.work(
    (_, { signal }) => {
      taken.resolve();
      return once(signal, 'abort');
    },
    { graceMs: 0 },
  );
  await queue.add('a');
  await queue.add('next month', { delayMs: 40 * 86_400_000 });
  const drained = t.throwsAsync(queue.drain(), { code: 'RINGLET_CLOSED' });
  await within(taken.promise, () => 'no job');
  await first.close();
  await within(Promise.all([ended, drained]), () => 'it still works');
  await using cluster = await Cluster.open({ dataDir });
  t.is(await work(cluster).begun.next(Boolean), 'a 2');
});

test('jobs of killed processes are reassigned immediately, and live workers keep theirs across failovers [slow]', async (t) => {
  const dataDir = path.join(temporaryFolder(t), 'data');
  const host = await startHolder(t, dataDir, 'of the host');
  const alone = await startHolder(t, dataDir, 'killed alone');
  const together = await startHolder(t, dataDir, 'killed with the host');
  const living = await startHolder(t, dataDir, 'living');
  const heir = await SharedProcess.start(t, { dataDir });
  await using cluster = await Cluster.open({ ...sharedOptions, dataDir, host: false });
  const { queue, begun } = work(cluster);
  await alone.kill();
  t.is(await begun.next(Boolean), 'killed alone 2');
  await askUntil(async () => (await queue.counts()).running === 3);
  // While it is suspended, this worker cannot reconnect to the next host.
  await living.suspend();
  await host.suspend();
  await together.kill();
  await host.kill();
  await askUntil(() => begun.all.length === 3);
  t.deepEqual(begun.all.slice(1).sort(), ['killed with the host 2', 'of the host 2']);
  living.process.kill('SIGCONT');
  // Once all workers have reconnected to the new host, it shuts down gracefully.
  const records = async () => {
    const terms = new Set<number>();
    for await (const { term } of cluster
      .map<{ term: number }>('jobs: held')
      .values({ group: 'all', prefix: 'worker' }))
      terms.add(term);
    return terms.size === 1 ? [...terms][0]! : 0;
  };
  const term = await askUntil(() => records().catch(() => 0));
  await heir.call((cluster) => cluster.close());
  await askUntil(
    () => records().catch(() => 0),
    (next) => next > term,
  );
  await queue.add('last');
  await begun.next((task) => task === 'last 1');
  t.like(await queue.get('living'), { state: 'running', attempts: 1 });
  t.is(begun.all.length, 4);
});

test('a worker stops gracefully on SIGTERM, even if the signal is delivered twice', async (t) => {
  const dataDir = path.join(temporaryFolder(t), 'data');
  const child = await SharedProcess.start(t, { dataDir });
  const ending = child.call(async (cluster, url) => {
    const queue = new (process.getBuiltinModule('node:module').createRequire(url)(
      './jobs.ts',
    ).JobQueue)(cluster, 'jobs');
    await Promise.all([queue.add('first'), queue.add('second')]);
    const handle = () =>
      new Promise((resolve) => {
        process.once('SIGTERM', () => resolve(process.kill(process.pid, 'SIGTERM')));
        process.kill(process.pid, 'SIGTERM');
      });
    await queue.work(handle, { endOn: ['SIGTERM', 'SIGINT'] });
    return queue.stats();
  }, jobsUrl);
  t.like(await within(ending, () => 'no end'), { waiting: 1, running: 0, workers: 0 });
  // The listeners are then removed, so that a later signal terminates the process.
  await askUntil(
    () => child.call(() => process.listenerCount('SIGINT') + process.listenerCount('SIGTERM')),
    (count) => count === 0,
  );
});

test('a worker that stops without a process signal removes its listeners immediately', async (t) => {
  await using cluster = await Cluster.open(inMemory);
  const count = process.listenerCount('SIGHUP');
  const stop = new AbortController();
  const queue = new JobQueue(cluster, 'jobs');
  const worker = queue.work(() => {}, { signal: stop.signal, endOn: ['SIGHUP'] });
  t.is(process.listenerCount('SIGHUP'), count + 1);
  stop.abort();
  await worker;
  t.is(process.listenerCount('SIGHUP'), count);
});

test('a worker that starts while there is no host process waits for one [slow]', async (t) => {
  const dataDir = path.join(temporaryFolder(t), 'data');
  const first = await SharedProcess.start(t, { dataDir });
  await using client = await Cluster.open({
    ...sharedOptions,
    dataDir,
    host: false,
    requestTimeoutMs: 1000,
  });
  await first.kill();
  const queue = new JobQueue<string>(client, 'jobs');
  const begun = Promise.withResolvers<string>();
  const worker = queue.work(begun.resolve);
  await t.throwsAsync(queue.isPaused());
  await SharedProcess.start(t, { dataDir });
  await askUntil(() => queue.add('task').catch(() => false));
  t.is(await within(Promise.race([begun.promise, worker]), () => 'no job has started'), 'task');
});

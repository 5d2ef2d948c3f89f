/**
 * The order in which jobs run, with priorities, concurrency limits and rate limits. These tests use
 * virtual time.
 */
import test from 'ava';
import { Prng } from '../../../lib/core/base/prng.ts';
import { RingletError } from '../../../lib/core/errors.ts';
import { createDispatchService } from '../../../lib/jobs/dispatch/service.ts';
import { never, range, SimulatedJobs } from '../../helpers/jobs/simulated-process.ts';
import { shareQueueName } from '../../helpers/store/shared-queue-name.ts';

test('jobs that are added together run in order on an idle worker in another process [slow]', async (t) => {
  const jobs = new SimulatedJobs<number>();
  jobs.work(() => {}, { concurrency: 8 });
  await jobs.run(500);
  const ids = (task: number) => (task % 3 === 0 ? { id: `own ${1000 - task}` } : {});
  await jobs.settle(Promise.all(range(300).map((task) => jobs.queue.add(task, ids(task)))));
  await jobs.drain();
  t.deepEqual(jobs.begun, range(300));
});

test('if several jobs are added together with one ID, the first one is kept', async (t) => {
  const jobs = new SimulatedJobs<object>();
  await jobs.add({ n: 0 }, { id: 'a' });
  const task = { n: 1 };
  const added = [
    jobs.queue.add(task, { id: 'b' }),
    jobs.queue.add({ n: 2 }, { id: 'a' }),
    jobs.queue.add({ n: () => 3 }).catch(({ code }) => code),
    jobs.queue.add({ n: 4 }, { id: 'b' }),
  ];
  task.n = 9;
  t.deepEqual(await jobs.settle(Promise.all(added)), [true, false, 'RINGLET_VALUE_TYPE', false]);
  jobs.work();
  await jobs.drain();
  t.deepEqual(jobs.begun, [{ n: 0 }, { n: 1 }]);
});

test('jobs run in order of priority, then of due time', async (t) => {
  const jobs = new SimulatedJobs<string>();
  await jobs.add('low', { priority: -1 });
  await jobs.add('third', { delayMs: 1000 });
  await jobs.add('first');
  await jobs.add('second', { id: 'x' });
  await jobs.add('high', { priority: 5, delayMs: 500 });
  await jobs.add('highest', { priority: 100 });
  await jobs.add('not yet', { priority: 50, delayMs: 60_000 });
  await jobs.run(2000);
  await jobs.add('fourth');
  jobs.work();
  await jobs.drain();
  t.deepEqual(jobs.begun, [
    'highest',
    'high',
    'first',
    'second',
    'third',
    'fourth',
    'low',
    'not yet',
  ]);
});

/** Returns a queue whose dispatcher reads three jobs at once, and keeps few. */
function withSmallPrefetch<Task>(seed = 1): SimulatedJobs<Task> {
  const jobs = new SimulatedJobs<Task>({}, { seed });
  jobs.producer.host.service = createDispatchService({ pageSize: 3, countMax: 20 });
  return jobs;
}

for (const seed of [1, 2, 3]) {
  test(`a dispatcher with a small prefetch queue runs jobs in order (seed ${seed}) [slow]`, async (t) => {
    const jobs = withSmallPrefetch<[number, number]>(seed);
    const random = new Prng(seed);
    const waiting: [number, number][] = [];
    const add = (count: number) => {
      const added = range(count).map(() => {
        const task: [number, number] = [random.pick([0, 0, 0, 1, -1]), waiting.length];
        waiting.push(task);
        return jobs.queue.add(task, {
          priority: task[0],
          ...(random.chance(0.3) && { id: `id ${random.uint32()}` }),
        });
      });
      return Promise.all(added);
    };
    await jobs.settle(add(40));
    const done = new Set<number>();
    const wrong: unknown[] = [];
    jobs.work(async (task) => {
      const [best] = waiting
        .filter(([, n]) => !done.has(n))
        .sort((a, b) => b[0] - a[0] || a[1] - b[1]);
      if (best![1] !== task[1]) wrong.push([task, best]);
      done.add(task[1]);
      if (waiting.length < 200 && random.chance(0.2)) await add(random.pick([1, 5, 50]));
    });
    await jobs.drain();
    t.deepEqual(wrong, []);
    t.is(done.size, waiting.length);
  });
}

test('a worker finds due jobs behind many that are delayed or blocked by their concurrency key', async (t) => {
  const jobs = withSmallPrefetch<string>();
  const delayed = range(30).map((n) =>
    jobs.queue.add(`later ${n}`, { delayMs: 9000 - 100 * n, priority: 1 }),
  );
  const keyed = range(15).map(() => jobs.queue.add('ann', { key: 'ann' }));
  await jobs.settle(Promise.all([...delayed, ...keyed, jobs.queue.add('bob', { key: 'bob' })]));
  const begun: string[] = [];
  jobs.work((task) => (begun.push(task) === 1 ? never() : null), { concurrency: 2 });
  await jobs.run(10_000);
  t.deepEqual(begun, ['ann', 'bob', ...range(30).map((n) => `later ${29 - n}`)]);
});

/** Runs 100 ms jobs on three workers, and returns the peak concurrency of each key. */
async function mostAtOnce(jobs: SimulatedJobs<[string, number]>): Promise<Record<string, number>> {
  const [running, most] = [{}, {}] as [Record<string, number>, Record<string, number>];
  const count = (key: string, step: number) => {
    for (const name of [key, 'all']) {
      running[name] = (running[name] ?? 0) + step;
      most[name] = Math.max(most[name] ?? 0, running[name]);
    }
  };
  for (const _ of range(3)) {
    jobs.work(
      async ([key]) => {
        count(key, 1);
        await jobs.cluster.sleep(300);
        count(key, -1);
      },
      { concurrency: 4 },
    );
  }
  await jobs.drain();
  return most;
}

test('jobs with one concurrency key run one at a time and in order, alongside those of other keys', async (t) => {
  const jobs = new SimulatedJobs<[string, number]>();
  for (const key of ['ann', 'bob']) for (const n of range(8)) await jobs.add([key, n], { key });
  t.deepEqual(await mostAtOnce(jobs), { ann: 1, bob: 1, all: 2 });
  t.deepEqual(
    jobs.begun.filter(([key]) => key === 'ann').map(([, n]) => n),
    range(8),
  );
  t.is(await jobs.settle(jobs.cluster.map('jobs: held').count({ group: 'all', prefix: 'key' })), 0);
});

test('keyRunningMax and runningMax apply across all workers', async (t) => {
  const jobs = new SimulatedJobs<[string, number]>({ keyRunningMax: 2, runningMax: 3 });
  for (const key of ['ann', 'bob']) for (const n of range(10)) await jobs.add([key, n], { key });
  t.deepEqual(await mostAtOnce(jobs), { ann: 2, bob: 2, all: 3 });
});

test('a concurrency key is not blocked when its next job is removed', async (t) => {
  const jobs = new SimulatedJobs<string>();
  for (const id of ['a', 'b', 'c']) await jobs.add(id, { id, key: 'k' });
  jobs.work(() => jobs.cluster.sleep(1000), { concurrency: 3 });
  await jobs.run(500);
  await jobs.settle(jobs.queue.remove('b'));
  await jobs.drain();
  t.deepEqual(jobs.begun, ['a', 'c']);
});

test('all workers together start at most rateMax attempts in any minute, and not many fewer', async (t) => {
  const jobs = new SimulatedJobs<number>({ rateMax: 5 });
  for (const _ of range(2)) jobs.work(() => {}, { concurrency: 3 });
  await jobs.add(0);
  await jobs.run(40_000);
  await jobs.settle(Promise.all(range(14).map((task) => jobs.queue.add(task))));
  await jobs.drain();
  const gaps = jobs.begunMs.slice(5).map((timeMs, index) => timeMs - jobs.begunMs[index]!);
  t.is(gaps.length, 10);
  t.deepEqual(
    gaps.filter((gapMs) => gapMs < 59_900 || gapMs > 61_500),
    [],
  );
});

test('a worker runs as many jobs at once as its concurrency allows', async (t) => {
  const jobs = new SimulatedJobs<number>();
  await jobs.settle(Promise.all(range(8).map((task) => jobs.queue.add(task))));
  jobs.work(never, { concurrency: 3 });
  await jobs.run(5000);
  t.deepEqual(jobs.begun, [0, 1, 2]);
});

test('a job and the other items of its transaction are stored atomically', async (t) => {
  const jobs = new SimulatedJobs<string>();
  const orders = jobs.producer.map<string>('orders');
  const order = (key: string, task: unknown, id?: string) => {
    const mail = jobs.queue.prepare({ id });
    return jobs.settle(
      jobs.producer.transaction([[orders, key], mail.item], ([, job]) => [
        'paid',
        mail.add(task as string, job),
      ]),
    );
  };
  await order('1', 'ann');
  await order('2', 'bob', 'once');
  await order('3', 'bob again', 'once');
  await t.throwsAsync(order('4', 5n), { code: 'RINGLET_VALUE_TYPE' });
  jobs.work();
  await jobs.drain();
  t.deepEqual(jobs.begun, ['ann', 'bob']);
  t.is(await jobs.settle(orders.count()), 3);
});

test('jobs from release 0.3.0 and jobs written directly to the map run in order', async (t) => {
  const jobs = new SimulatedJobs<string>();
  const old = jobs.cluster.map('jobs', { indexes: { due: ['state', 'dueMs'] } });
  const { wallMs } = jobs.cluster;
  const write = (task: string, dueMs: number, state = 'waiting') =>
    jobs.settle(
      old.set(task, { task, state, dueMs: wallMs + dueMs, attempts: state === 'running' ? 1 : 0 }),
    );
  await write('a third', -1000);
  await write('b held', 5000, 'running');
  await write('j_ second', -2000);
  await write('z first', -3000, 'running');
  const first = jobs.work();
  await jobs.drain();
  t.deepEqual(await jobs.settle(jobs.queue.jobs.indexNames()), ['line']);
  await write('while it works', 0);
  await jobs.drain();
  await first.stop();
  await write('while nobody works', 0);
  jobs.work();
  await jobs.drain();
  t.deepEqual(jobs.begun, [
    'z first',
    'j_ second',
    'a third',
    'b held',
    'while it works',
    'while nobody works',
  ]);
});

test('jobs run even if the index of release 0.3.0 cannot be removed', async (t) => {
  const jobs = new SimulatedJobs<string>();
  const old = jobs.cluster.map('jobs', { indexes: { due: ['state', 'dueMs'] } });
  await jobs.settle(old.set('a', { task: 'old', state: 'waiting', dueMs: 0, attempts: 0 }));
  jobs.producer.sequencer.indexes.drop = () =>
    Promise.reject(new RingletError('RINGLET_UNAVAILABLE', 'down'));
  jobs.work();
  await jobs.run(1000);
  t.true((await jobs.settle(old.indexNames())).includes('due'));
  t.deepEqual(jobs.begun, ['old']);
});

test('a worker ignores items that are not jobs', async (t) => {
  const jobs = new SimulatedJobs<string>();
  const map = jobs.cluster.map('jobs');
  const others = [{ state: 'waiting', priority: 1, place: 'Bonn' }, { name: 'Ann' }, null];
  const write = () => map.setMany([...others, 5].map((value, index) => [`${index}`, value]));
  await jobs.settle(shareQueueName(jobs.cluster, 'jobs', write));
  jobs.work();
  await jobs.drain();
  t.is(await jobs.settle(jobs.queue.remove({ state: 'waiting' })), 0);
  t.deepEqual(await jobs.settle(map.getMany(['0', '1', '2', '3'])), [...others, 5]);
  t.deepEqual(jobs.begun, ['task']);
});

test('competing dispatchers divide the jobs between them, with few conflicting claims', async (t) => {
  const jobs = new SimulatedJobs<number>();
  jobs.hasOwnDispatchers = true;
  await jobs.settle(Promise.all(range(200).map((task) => jobs.queue.add(task))));
  let stepCount = 0;
  for (const _ of range(4)) jobs.work().process.onAnswer = () => void stepCount++;
  await jobs.drain();
  t.deepEqual(
    jobs.begun.toSorted((a, b) => a - b),
    range(200),
  );
  // Each job needs one request to claim it and one to complete it.
  t.true(stepCount < 2.6 * 200);
});

/** The recipes of `docs/jobs.md` are correct with concurrent callers, and across a restart. */
import type { JobQueue } from '../../../lib/adapters/jobs.ts';
import { acrossRestart, upTo } from '../../helpers/docs/concurrent-callers.ts';
import { statementsOf } from '../../helpers/docs/page-statements.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import test from '../../helpers/runner/serial.ts';

const section = (heading: string) => statementsOf('docs/jobs.md', heading);

type Queues<Name extends string> = Record<Name, JobQueue<unknown>>;

const WORK = [
  'async function sendEmail',
  'const stop',
  'const worker',
  'await emails.drain',
  'stop.abort',
  'await worker',
];

test('concurrent producers and workers run each job once', async (t) => {
  const run = section('Add and process jobs');
  await acrossRestart(t, async ({ concurrently }) => {
    const results = await concurrently((cluster) =>
      run({ cluster }, 'const emails', 'await emails.add', ...WORK),
    );
    t.is(results.flatMap(({ printed }) => printed).length, 10);
  });
});

test('transactions enqueue one job each, which survives the restart', async (t) => {
  const run = section('Enqueue a job in a transaction');
  await acrossRestart(t, async ({ cluster, concurrently, round }) => {
    await concurrently((cluster) =>
      run({ cluster }, 'const emails', 'const payments', 'await cluster.transaction'),
    );
    if (round === 2) t.is((await run({ cluster }, 'const emails', ...WORK)).printed.length, 20);
  });
});

test('jobs with one ID are deduplicated and debounced', async (t) => {
  const run = section('Deduplicate and debounce jobs');
  await acrossRestart(t, async ({ cluster, concurrently, round }) => {
    const results = await concurrently((cluster) =>
      run({ cluster }, 'const search', "console.log(await search.add('first"),
    );
    t.is(results.filter(({ printed }) => printed[0]![0]).length, round === 1 ? 1 : 0);
    await concurrently((cluster) => run({ cluster }, 'const search', "await search.add('final'"));
    const { search } = await run<Queues<'search'>>({ cluster }, 'const search');
    t.deepEqual(
      (await listOf(search.jobs.values())).map(({ task }) => task),
      ['final'],
    );
  });
});

test('a job that fails in several workers is dead after its attempts, and is retried once', async (t) => {
  const run = section('Retries and the dead-letter queue');
  await acrossRestart(t, async ({ cluster, concurrently, round }) => {
    if (round === 2) {
      await concurrently((cluster) =>
        run({ cluster }, 'const webhooks', 'console.log(await webhooks.retry'),
      );
      const { webhooks } = await run<Queues<'webhooks'>>({ cluster }, 'const webhooks');
      t.deepEqual([await webhooks.jobs.count(), await webhooks.dead.count()], [1, 0]);
    } else
      await concurrently((cluster) => run({ cluster }, 'const webhooks', 'await webhooks.add'));
    await concurrently((cluster) =>
      run({ cluster }, 'const webhooks', 'void webhooks.work', 'await webhooks.drain'),
    );
    t.deepEqual((await run({ cluster }, 'const webhooks', 'for await')).printed, [
      ['w1', 3, 'HTTP 503'],
    ]);
  });
});

test('every process can call repeat() at startup', async (t) => {
  const run = section('Delayed jobs and cron schedules');
  await acrossRestart(t, async ({ cluster, concurrently }) => {
    await concurrently((cluster) =>
      run(
        { cluster },
        'const reports',
        "await reports.repeat('hourly'",
        "await reports.repeat('nightly'",
      ),
    );
    const { reports } = await run<Queues<'reports'>>({ cluster }, 'const reports');
    t.deepEqual(await listOf(reports.jobs.keys()), ['hourly', 'nightly']);
  });
});

test('jobs with the same key run one at a time in all workers', async (t) => {
  const run = section('Priorities, concurrency and rate limits');
  const steps: string[] = [];
  await acrossRestart(t, async ({ concurrently }) => {
    await concurrently(async (cluster) => {
      const { imports } = await run<Queues<'imports'>>(
        { cluster },
        'const imports',
        'await imports.add',
      );
      const stop = new AbortController();
      const handle = async () => {
        steps.push('start');
        await cluster.map<number>('imported').update('count', (count = 0) => count + 1);
        steps.push('end');
      };
      const worker = imports.work(handle, { concurrency: 2, signal: stop.signal });
      await imports.drain();
      stop.abort();
      await worker;
    });
  });
  t.deepEqual(
    steps,
    upTo(20).flatMap(() => ['start', 'end']),
  );
});

test('each caller gets the result of its job', async (t) => {
  const run = section('Results and progress');
  await acrossRestart(t, async ({ concurrently }) => {
    const results = await concurrently((cluster) =>
      run<{ id: string }>(
        { cluster },
        'const invoices',
        'void invoices.work',
        'const { id }',
        'console.log',
      ),
    );
    for (const { printed } of results) t.deepEqual(printed, [['invoice-7.pdf']]);
    t.is(new Set(results.map(({ id }) => id)).size, 10);
  });
});

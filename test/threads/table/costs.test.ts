/**
 * Tests that each call consumes the expected capacity units, and that the manual agrees.
 */
import type { ExecutionContext } from 'ava';
import { JobQueue, jobMetrics } from '../../../lib/adapters/jobs.ts';
import { readText } from '../../helpers/project/project-files.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import test from '../../helpers/runner/serial.ts';
import { MeteredClient, type Usage } from '../../helpers/table/metered-client.ts';
import { startOwnServer, storeOn } from '../../helpers/table/table-servers.ts';

const server = await startOwnServer();
test.after.always(() => server[Symbol.asyncDispose]());

type Pair = [JobQueue<number>, JobQueue<number>];

const upTo = (length: number) => Array.from({ length }, (_, at) => at);

/** The read and write units of each call, as rows of the table in the manual, which shows only some. */
const expectedRows = [
  '| `get`, `has`, `entry` | 1 | 0 |',
  "| `get` with `copy: 'any'` | 0.5 | 0 |",
  '| A write of a new item, or of one that only other processes have written | 1 | 1 |',
  '| A write of an item that several processes write in turn | 0 | 2 |',
  '| A write of an item that this store wrote last | 0 | 1 |',
  '| `setMany` with 100 new items | 0 | 100 |',
  '| `getMany` with 100 keys | 100 | 0 |',
  '| A scan or `count` of a group with 100 items | 1 | 0 |',
  '| A scan of the first 10 items of a map | 4 | 0 |',
  '| `clear` of a group with 100 items that this store wrote last | 2 | 100 |',
  '| A `transaction` that reads 2 items | 4 | 0 |',
  '| A `transaction` that writes 2 items | 4 | 4 |',
  '| A write that changes an indexed field | 1 | 6 |',
  '| A write of a new item with a unique value | 1 | 6 |',
  '| The same if another item gave up that value in the last two hours | 3 | 12 |',
  '| An index query with `equals` that finds 1 item | 2 | 0 |',
  '| Adding a job | 2 | 4 |',
  '| `add` with an `id`, a delay or a priority, or the first `repeat` | 2 | 6 |',
  '| 10 `add` calls in one batch | 30 | 40 |',
  '| Running a job that another process added | 2 | 4 |',
  '| The same, with an `id`, a delay or a priority | 5 | 7 |',
  '| The same, with an `id` and `keepMs` | 10 | 11 |',
  '| Running a job with a new concurrency `key` | 10 | 14 |',
  '| `get` | 6 | 0 |',
  '| `cancel` of a job with an `id` | 8 | 14 |',
  '| `retry` of that job | 8 | 10 |',
  '| `remove` of a job with an `id` | 11 | 18 |',
  '| `pause` | 2 | 4 |',
  '| `isPaused` | 1 | 0 |',
  '| `resume` by the same store | 0 | 3 |',
  '| `stats`, `counts` or `jobMetrics` of an empty queue | 13 | 0 |',
  '| `list` of an empty queue | 12 | 0 |',
  '| Each poll of an idle worker for jobs | 8 | 0 |',
  '| Each poll of a worker for the other workers | 1 | 0 |',
  '| Each poll of `drain` or `result` while a job is unfinished | 1 | 0 |',
];

/** No poll is due, and no record of a map is read again, while a test measures. */
const quiet = { indexDelayMs: 600_000, jobPollMs: 60_000 };

function rowOf(name: string, { readUnits, writeUnits }: Usage): string {
  return `| ${name} | ${readUnits} | ${writeUnits} |`;
}

/** Fails with all the rows that are not expected. */
function checkRows(t: ExecutionContext, rows: readonly string[]): void {
  t.deepEqual(
    rows.filter((row) => !expectedRows.includes(row)),
    [],
  );
}

async function measureRows(
  meter: MeteredClient,
  calls: Record<string, readonly (() => Promise<unknown>)[]>,
): Promise<string[]> {
  const rows: string[] = [];
  for (const [name, each] of Object.entries(calls)) {
    for (const call of each) rows.push(rowOf(name, await meter.measure(call)));
  }
  return rows;
}

test('the manual states the expected capacity units', (t) => {
  const table = /Write units \|\n[|-]+\n(.+?)\n\n/s.exec(readText('docs/migrate-to-dynamodb.md'));
  checkRows(t, table![1]!.split('\n'));
});

test('each map operation consumes the expected capacity units [slow]', async (t) => {
  const meter = new MeteredClient(server.url);
  await using store = await storeOn(server, 'costs', { ...quiet, client: meter.client });
  await using other = await storeOn(server, 'costs', quiet);
  const map = store.map<number>('m');
  const teas = store.map('teas', { indexes: { color: 'color' } });
  const keys = Array.from({ length: 100 }, (_, at) => ['g', `k${at}`] as const);
  await map.setMany(['own', 'shared'].map((key) => [key, 0]));
  await teas.set('first', { color: 'red' });
  await other.map('m').setMany(['a', 'b', 'c', 'd', 'shared'].map((key) => [key, 0]));
  await other.map('teas').set('tea', { color: 'black' });
  const users = store.map('users', { indexes: { email: { fields: 'email', unique: true } } });
  for (const email of ['freed', 'kept']) await users.set('first', { email });
  const pair = [
    [map, 'a'],
    [map, 'd'],
  ] as const;
  const rows = await measureRows(meter, {
    '`get`, `has`, `entry`': [() => map.get('a'), () => map.has('a'), () => map.entry('a')],
    "`get` with `copy: 'any'`": [() => map.get('a', { copy: 'any' })],
    'A write of a new item, or of one that only other processes have written': [
      () => map.set('a', 1),
      () => map.add('new', 1),
      () => map.update('b', () => 1),
      () => map.delete('c'),
    ],
    'A write of an item that several processes write in turn': [
      () => map.update('shared', () => 1),
    ],
    'A write of an item that this store wrote last': [() => map.update('own', () => 1)],
    '`setMany` with 100 new items': [() => map.setMany(keys.map((key) => [key, 1]))],
    '`getMany` with 100 keys': [() => map.getMany(keys)],
    'A scan or `count` of a group with 100 items': [
      () => listOf(map.entries({ group: 'g' })),
      () => map.count({ group: 'g' }),
    ],
    'A scan of the first 10 items of a map': [() => listOf(map.entries({ limit: 10 }))],
    '`clear` of a group with 100 items that this store wrote last': [
      () => map.clear({ group: 'g' }),
    ],
    'A `transaction` that reads 2 items': [() => store.transaction(pair)],
    'A `transaction` that writes 2 items': [() => store.transaction(pair, () => [2, 2])],
    'A write that changes an indexed field': [() => teas.set('tea', { color: 'green' })],
    'A write of a new item with a unique value': [() => users.set('ann', { email: 'new' })],
    'The same if another item gave up that value in the last two hours': [
      () => users.set('bob', { email: 'freed' }),
    ],
    'An index query with `equals` that finds 1 item': [
      () => listOf(teas.entries({ index: 'color', equals: 'green' })),
    ],
  });
  checkRows(t, rows);
});

test('each job queue operation consumes the expected capacity units [slow]', async (t) => {
  const meter = new MeteredClient(server.url);
  meter.ignored = /"maps"|"ringlet"/;
  await using store = await storeOn(server, 'calls', { ...quiet, client: meter.client });
  await using other = await storeOn(server, 'calls', quiet);
  const [queue, theirs] = [store, other].map((one) => new JobQueue<number>(one, 'mails')) as Pair;
  // A new queue first checks that its maps are unused.
  await queue.jobs.indexNames();
  const additions = await measureRows(meter, {
    '`stats`, `counts` or `jobMetrics` of an empty queue': [
      () => queue.stats(),
      () => queue.counts(),
      () => jobMetrics([queue]),
    ],
    '`list` of an empty queue': [() => listOf(queue.list())],
    'Adding a job': [() => queue.add(1)],
    '`add` with an `id`, a delay or a priority, or the first `repeat`': [
      () => queue.add(1, { id: 'own' }),
      () => queue.add(1, { delayMs: 1000 }),
      () => queue.add(1, { priority: 1 }),
      () => queue.repeat('hourly', 1, { everyMs: 3_600_000 }),
    ],
    '10 `add` calls in one batch': [() => Promise.all(upTo(10).map((task) => queue.add(task)))],
  });
  for (const id of ['a', 'b']) await theirs.add(1, { id });
  const controls = await measureRows(meter, {
    '`get`': [() => queue.get('a')],
    '`cancel` of a job with an `id`': [() => queue.cancel('a')],
    '`retry` of that job': [() => queue.retry('a')],
    '`remove` of a job with an `id`': [() => queue.remove('b')],
    '`pause`': [() => queue.pause()],
    '`isPaused`': [() => queue.isPaused()],
    '`resume` by the same store': [() => queue.resume()],
  });
  checkRows(t, [...additions, ...controls]);
});

test('running a job consumes the expected capacity units [slow]', async (t) => {
  const meter = new MeteredClient(server.url);
  await using store = await storeOn(server, 'runs', { ...quiet, client: meter.client });
  await using other = await storeOn(server, 'runs', quiet);
  const kinds = {
    'Running a job that another process added': {},
    'The same, with an `id`, a delay or a priority': { id: 'job' },
    'The same, with an `id` and `keepMs`': { id: 'job', keepMs: 600_000 },
    'Running a job with a new concurrency `key`': { key: 'key' },
  };
  // Polls, catalog records and the worker's own record are not part of a job's cost.
  meter.ignored = /KeyCondition|"maps"|"ringlet"|worker \w/;
  const rows: string[] = [];
  for (const [at, [name, options]] of Object.entries(kinds).entries()) {
    await new JobQueue(other, `q${at}`).add(1, options);
    const stop = new AbortController();
    const work = () =>
      new JobQueue(store, `q${at}`).work(() => stop.abort(), { signal: stop.signal });
    rows.push(rowOf(name, await meter.measure(work)));
  }
  checkRows(t, rows);
});

test('polling for jobs consumes the expected capacity units [slow]', async (t) => {
  const meter = new MeteredClient(server.url);
  const options = { ...quiet, jobPollMs: 20, client: meter.client };
  await using store = await storeOn(server, 'polls', options);
  const queue = new JobQueue<number>(store, 'q', { leaseMs: 3_600_000 });
  const measurePoll = async (
    name: string,
    first: RegExp,
    start: (signal: AbortSignal) => Promise<unknown>,
  ) => {
    const stop = new AbortController();
    const running = start(stop.signal).catch(() => {});
    // The first cycles also contain requests that are sent only once.
    for (const _ of upTo(3)) await meter.measureCycle(first);
    checkRows(t, [rowOf(name, await meter.measureCycle(first))]);
    stop.abort();
    await running;
  };
  const work = (signal: AbortSignal) => queue.work(() => {}, { signal });
  meter.ignored = /"maps"|: held|^(?!.*KeyCondition)/;
  await measurePoll('Each poll of an idle worker for jobs', /"q\/0#/, work);
  meter.ignored = /^(?!.*KeyCondition.*: held)/;
  await measurePoll('Each poll of a worker for the other workers', /: held/, work);
  meter.ignored = /"maps"/;
  await queue.add(1, { id: 'job' });
  const name = 'Each poll of `drain` or `result` while a job is unfinished';
  await measurePoll(name, /"Key"/, (signal) => queue.drain({ signal }));
  await measurePoll(name, /"Key"/, (signal) => queue.result('job', { signal }));
});

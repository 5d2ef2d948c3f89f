/** Tests the work counters on threads: their exact values, and their attribution to concurrent callers. */
import type { ExecutionContext } from 'ava';
import {
  countWork,
  emptyWorkCounts,
  logicalCounters,
  type WorkCounts,
} from '../../../lib/core/base/work-counts.ts';
import { Cluster, json } from '../../../lib/index.ts';
import { JobQueue } from '../../../lib/jobs/job-queue.ts';
import test from '../../helpers/runner/serial.ts';

async function counted(work: () => unknown): Promise<WorkCounts> {
  const counts = emptyWorkCounts();
  await countWork(counts, work);
  return counts;
}

/** Lists calls, rows examined and returned, bytes read, rows and bytes written, and replica writes. */
const logicalOf = (counts: WorkCounts) => logicalCounters.map((name) => counts[name]);

const keyOf = (at: number) => `k${String(at).padStart(2, '0')}`;
/** Each value takes 7 bytes. */
const order = (c: number) => ({ c });

async function open(t: ExecutionContext, options = {}) {
  const cluster = await Cluster.open({
    nodes: 3,
    threads: 1,
    durability: 'memory',
    requestTimeoutMs: 50_000,
    ...options,
  });
  t.teardown(() => cluster.close());
  const orders = cluster.map<{ c: number }>('orders', { indexes: { byC: 'c' } });
  await orders.setMany(Array.from({ length: 40 }, (_, at) => [keyOf(at), order(at % 4)] as const));
  const notes = cluster.bucket('notes', { codec: json() });
  await notes.set('a', order(1));
  return { cluster, orders, notes, plain: cluster.map<{ c: number }>('plain') };
}

type Opened = Awaited<ReturnType<typeof open>>;
const ONE = { index: 'byC', equals: 1 };
const five = [0, 1, 2, 3, 4].map(keyOf);

const reads: [string, (opened: Opened) => unknown, number[]][] = [
  ['get', ({ orders }) => orders.get('k01'), [1, 1, 1, 7]],
  ['missing key', ({ orders }) => orders.entry('none'), [1, 1, 0, 0]],
  ['has', ({ orders }) => orders.has('k02'), [1, 1, 1, 0]],
  ['gets', ({ orders }) => Promise.all(five.map((key) => orders.get(key))), [5, 5, 5, 35]],
  ['getMany', ({ orders }) => orders.getMany(five), [1, 5, 5, 35]],
  ['page', ({ orders }) => orders.page({ limit: 10 }), [1, 11, 10, 70]],
  ['offset', ({ orders }) => orders.page({ limit: 10, offset: 30 }), [1, 40, 10, 70]],
  ['index page', ({ orders }) => orders.page(ONE), [1, 20, 10, 70]],
  ['index keys', ({ orders }) => Array.fromAsync(orders.keys(ONE)), [1, 10, 10, 0]],
  ['empty query', ({ orders }) => orders.first({ ...ONE, equals: 9 }), [1, 0, 0, 0]],
  ['scan', ({ orders }) => Array.fromAsync(orders.values()), [1, 40, 40, 280]],
  [
    'abandoned listing',
    async ({ orders }) => {
      for await (const _ of orders.values({ ...ONE, limit: 8 })) break;
    },
    [1, 16, 1, 56],
  ],
  [
    'abandoned listing without a limit',
    async ({ orders }) => {
      for await (const _ of orders.values()) break;
    },
    [1, 128, 1, 7],
  ],
  ['count', ({ orders }) => orders.count(), [1, 40, 1, 0]],
  ['index count', ({ orders }) => orders.count(ONE), [1, 10, 1, 0]],
  [
    'snapshot',
    ({ cluster, orders }) => cluster.snapshot((view) => view.map(orders).page(ONE)),
    [2, 20, 10, 70],
  ],
  ['bucket get', ({ notes }) => notes.getMany(['a', 'b']), [1, 2, 1, 7]],
  ['bucket scan', ({ notes }) => Array.fromAsync(notes.values()), [1, 1, 1, 7]],
];

const writes: typeof reads = [
  ['set', ({ plain }) => plain.set('a', order(1)), [1, 0, 0, 0, 1, 7, 3]],
  ['update', ({ plain }) => plain.update('a', () => order(2)), [1, 1, 1, 7, 1, 7, 3]],
  ['failed add', ({ plain }) => plain.add('a', order(2)), [1, 1, 0, 0, 0, 0, 0]],
  ['new entry', ({ orders }) => orders.set('new', order(7)), [1, 0, 0, 0, 1, 7, 6]],
  ['moved entry', ({ orders }) => orders.set('new', order(8)), [1, 0, 0, 0, 1, 7, 9]],
  [
    'batched writes',
    ({ orders }) => Promise.all([5, 6, 7].map((c) => orders.set('new', order(c)))),
    [3, 0, 0, 0, 3, 21, 27],
  ],
  ['clear', ({ orders }) => orders.clear({ ...ONE, equals: 7 }), [1, 2, 0, 0, 1, 0, 6]],
  [
    'transaction',
    ({ cluster, plain }) =>
      cluster.transaction(async (tx) => {
        await tx.map(plain).set('b', (await tx.map(plain).get('a'))!);
        await tx.map(plain).delete('a');
      }),
    [4, 4, 1, 7, 2, 7, 9],
  ],
  ['updateMany', ({ plain }) => plain.updateMany(() => order(3)), [1, 1, 1, 7, 1, 7, 3]],
  ['bucket set', ({ notes }) => notes.set('a', order(2)), [1, 1, 0, 0, 1, 7, 3]],
];

for (const readCache of [true, false]) {
  test(`logical counts are the same cold and warm (readCache: ${readCache})`, async (t) => {
    const opened = await open(t, { readCache });
    for (const [name, work, expected] of reads) {
      for (const round of ['cold', 'warm']) {
        const counts = await counted(() => work(opened));
        t.deepEqual(logicalOf(counts), [...expected, 0, 0, 0], `${name}, ${round}`);
      }
    }
    for (const [name, work, expected] of writes)
      t.deepEqual(logicalOf(await counted(() => work(opened))), expected, name);
  });
}

test('round trips count the requests that wait for each other', async (t) => {
  const { orders } = await open(t, { readCache: false });
  const serial = await counted(async () => {
    for (const key of five) await orders.get(key);
  });
  t.true(serial.roundTrips >= 5 && serial.replicaReads >= 10);
  t.is(serial.cacheHits, 0);
  t.true((await counted(() => orders.getMany(five))).roundTrips < 5);
});

test('concurrent functions are counted separately, and so is a failed one', async (t) => {
  const { plain } = await open(t);
  const write = (count: number) =>
    counted(async () => {
      for (let at = 0; at < count; at++) await plain.update('hot', () => order(1));
    });
  const all = await Promise.all([write(2), write(3), write(4), plain.set('hot', order(2))]);
  t.like(all, [{ rowsWritten: 2 }, { rowsWritten: 3 }, { rowsWritten: 4 }]);
  const counts = emptyWorkCounts();
  const fail = () => plain.get('hot').then(() => Promise.reject(new Error('failed')));
  await t.throwsAsync(countWork(counts, fail), { message: 'failed' });
  t.is(counts.calls, 1);
});

test('a call of a job queue counts once, without the work of its workers', async (t) => {
  const { cluster } = await open(t);
  const queue = new JobQueue<number>(cluster, 'mail');
  const stop = new AbortController();
  const working = queue.work(() => {}, { signal: stop.signal });
  const addAndWait = async () => {
    await queue.add(1);
    await queue.drain();
  };
  const first = await counted(addAndWait);
  t.like(first, { calls: 2, rowsWritten: 1, replicaWrites: 3 });
  t.deepEqual(logicalOf(await counted(addAndWait)), logicalOf(first));
  t.like(await counted(() => queue.counts()), { calls: 1 });
  t.like(await counted(() => Array.fromAsync(queue.list())), { calls: 1 });
  stop.abort();
  await working;
});

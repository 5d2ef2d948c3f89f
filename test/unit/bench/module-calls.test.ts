/** The calls of a workload module are attributed to the operation that made them. */
import { setImmediate } from 'node:timers/promises';
import test from 'ava';
import { JobQueue } from '../../../lib/adapters/jobs.ts';
import {
  CallSampler,
  Calls,
  instrumentApi,
} from '../../../lib/benchmarking/workloads/module/calls.ts';
import { complete } from '../../../lib/benchmarking/workloads/module/completion.ts';
import { Cluster, Counters, json } from '../../../lib/index.ts';

const cluster = await Cluster.open({ nodes: 3, threads: 0, durability: 'memory' });
instrumentApi(cluster);

const map = cluster.map<number>('m');
const bucket = cluster.bucket<number>('b', { codec: json() });
const queue = new JobQueue<number>(cluster, 'q');
await map.setMany(['a', 'b', 'c'].map((key) => [key, 1]));
await bucket.set('a', 1);
const { context } = await bucket.put('stale', 1);
await bucket.set('stale', 2);
test.after.always(() => cluster.close());

const conflict = { type: 'put', key: 'stale', value: 3, ifContext: context } as const;
const fail = () => map.page({ cursor: 'nonsense' });

async function callsOf(run: () => unknown): Promise<Calls> {
  const calls = new Calls();
  await calls.record(() => complete(run(), calls));
  return calls;
}

test('concurrent operations each count their own reads, writes and items', async (t) => {
  const other = cluster.map<number>('other');
  const cases: [run: () => unknown, reads: number, writes: number, items: number][] = [
    [() => setImmediate(), 0, 0, 0],
    [() => map.get('a').then(() => map.get('absent')), 2, 0, 1],
    [() => map.getMany(['a', 'b', 'absent']), 3, 0, 2],
    [() => [map.has('a'), map.entry('absent')], 2, 0, 1],
    [() => map.keys(), 1, 0, 3],
    [() => map.values({ prefix: 'z' }), 1, 0, 0],
    [() => [map.page({ limit: 2 }), map.count()], 2, 0, 5],
    [() => other.setMany(['x', 'y'].map((key) => [key, 1])), 0, 2, 0],
    [() => cluster.transaction([[other, 't']], () => [1]), 0, 1, 0],
    [() => cluster.transaction(async (tx) => void (await tx.map(other).set('i', 1))), 0, 1, 0],
    [() => map.first(), 1, 0, 1],
    [() => bucket.getMany(['a', 'absent']), 2, 0, 1],
    [() => bucket.update('u', () => 1), 0, 1, 0],
    [() => bucket.batch(['x', 'y'].map((key) => ({ type: 'set', key, value: 1 }))), 0, 2, 0],
    [() => new Counters(cluster, 'c').add('n'), 0, 1, 0],
    [() => queue.add(1).then(() => queue.list()), 1, 1, 0],
    [() => fail().catch(() => {}), 0, 0, 0],
    [() => void other.set('unawaited', 1), 0, 0, 0],
  ];
  await Promise.all(
    cases.map(async ([run, reads, writes, items]) => {
      t.like(await callsOf(run), { reads, writes, items, failure: undefined }, String(run));
    }),
  );
});

test('an error in a result is a failure of the operation, unless a retry resolves it', async (t) => {
  const cases: [run: () => unknown, code: string | undefined][] = [
    [() => bucket.batch([conflict]), 'RINGLET_CONTEXT_STALE'],
    [async () => void (await bucket.batch([conflict])), 'RINGLET_CONTEXT_STALE'],
    [() => bucket.batch([conflict]).then(() => bucket.set('else', 1)), 'RINGLET_CONTEXT_STALE'],
    [() => bucket.batch([conflict]).then(() => bucket.set('stale', 4)), undefined],
    [() => Promise.allSettled([map.get('a'), fail()]), 'RINGLET_CURSOR_INVALID'],
    [() => fail().catch((error: unknown) => error), 'RINGLET_CURSOR_INVALID'],
    [() => cluster.import(['nonsense\n'], { onBadLine() {} }), 'RINGLET_LINE_INVALID'],
    [() => ({ reason: 'sold out' }), undefined],
  ];
  for (const [run, code] of cases)
    t.is<unknown, unknown>((await callsOf(run)).failure?.code, code, String(run));
});

test('a frequent operation is sampled until it writes', async (t) => {
  const sampler = new CallSampler();
  const countOf = (length: number) =>
    Array.from({ length }).filter(() => sampler.isNextCounted()).length;
  t.is(countOf(20_000), 20_000);
  sampler.observe(await callsOf(() => map.get('a')));
  t.is(countOf(170), 10);
  sampler.observe(await callsOf(() => bucket.set('written', 1)));
  t.is(countOf(170), 170);
});

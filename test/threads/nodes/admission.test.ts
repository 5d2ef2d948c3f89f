/** Bursts of map writes that exceed the send window of a cluster with a small memory budget. */
import test, { type ExecutionContext } from 'ava';
import { defaultLimits, type Limits } from '../../../lib/core/config/limits.ts';
import { Cluster } from '../../../lib/index.ts';

const smallLimits = { memoryBytesMax: 128 * 2 ** 20, clientSentCountMax: 2 };

async function open(t: ExecutionContext, limits: Partial<Limits> = {}) {
  const cluster = await Cluster.open({
    nodes: 1,
    threads: 0,
    durability: 'memory',
    requestTimeoutMs: 60_000,
    limits: { ...smallLimits, ...limits },
  });
  t.teardown(() => cluster.close());
  const map = cluster.map<string>('items');
  const burst = (count: number, value = '') =>
    Array.from({ length: count }, (_, index) => map.set(`k${index}`, value));
  return { cluster, map, burst };
}

test('waiting calls are applied in order, and an aborted one is skipped', async (t) => {
  const { map, burst } = await open(t);
  const controller = new AbortController();
  const calls = [
    ...burst(20),
    map.set('key', 'a'),
    map.setMany([['key', 'b']]),
    map.update('key', (value) => `${value}c`),
  ];
  const aborted = map.set('key', 'd', { signal: controller.signal });
  controller.abort();
  t.like(await t.throwsAsync(aborted), { code: 'RINGLET_ABORTED', definite: true });
  await Promise.all(calls);
  t.is(await map.get('key'), 'bc');
});

for (const limits of [
  { clientHeldCountMax: 10 },
  { clientHeldBytesMax: 10_000, linkCreditBytes: 1000 },
]) {
  test(`writes beyond ${Object.keys(limits)[0]} share one error, even before recovery`, async (t) => {
    const { map, burst } = await open(t, limits);
    const outcomes = await Promise.allSettled(burst(30, 'x'.repeat(1000)));
    const errors = outcomes.flatMap((outcome) => ('reason' in outcome ? [outcome.reason] : []));
    t.is(new Set(errors).size, 1);
    t.like(errors[0], { code: 'RINGLET_OVERLOADED', definite: true });
    t.false(await map.has('k29'));
    await t.notThrowsAsync(Promise.all(burst(8, 'x'.repeat(1000))));
  });
}

test('the writes of one key do not fill the window', async (t) => {
  const { map } = await open(t, { clientHeldCountMax: 10 });
  await t.notThrowsAsync(Promise.all(Array.from({ length: 30 }, () => map.set('key', 'a'))));
});

test('closing the cluster settles the waiting calls', async (t) => {
  const { cluster, burst } = await open(t);
  const outcomes = Promise.allSettled(burst(30));
  await cluster.close();
  t.is((await outcomes).length, 30);
});

for (const [title, limits] of Object.entries({
  'a small budget': {},
  'the default budget': { memoryBytesMax: defaultLimits.memoryBytesMax },
})) {
  test(`reads and clear() do not overtake a burst with ${title}`, async (t) => {
    const { map, burst } = await open(t, limits);
    await map.set('k99', 'old');
    const writes = burst(100, 'new');
    const reads = [map.get('k99'), map.getMany(['k98', 'k99']), map.count()];
    t.deepEqual(await Promise.all(reads), ['new', ['new', 'new'], 100]);
    await Promise.all([...writes, ...burst(200), map.clear()]);
    t.is(await map.count(), 0);
  });

  test(`setMany() takes its entries during the call with ${title}`, async (t) => {
    const { map, burst } = await open(t, limits);
    const entries = new Map([['key', 'a']]);
    const writes = [...burst(20), map.setMany(entries)];
    entries.clear();
    await Promise.all(writes);
    t.is(await map.get('key'), 'a');
  });
}

test('stats, metrics and traces show the time in the queue', async (t) => {
  const { cluster, map, burst } = await open(t);
  t.is((await cluster.trace(() => map.set('key', ''))).queuedMs, 0);
  const trace = await cluster.trace(() => Promise.all(burst(10)));
  t.true(trace.queuedMs > 0);
  t.regex(String(trace), /ms in the admission queue/);
  t.like(cluster.latencies().queue, { count: 8, failedCount: 0 });
  t.regex(await cluster.metrics(), /^ringlet_admission_wait_seconds_count(\{\})? 8$/m);
});

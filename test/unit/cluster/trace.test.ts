/** Tests the spans of request traces in virtual time, and that other requests are not traced. */

import test from 'ava';
import type { Trace } from '../../../lib/cluster/trace.ts';
import type { TraceOptions } from '../../../lib/cluster/tracing.ts';
import { string } from '../../../lib/core/base/codecs.ts';
import { describeFailure, simulate } from '../../../lib/simulator/model-host/simulate.ts';
import type { SimulatedSession } from '../../../lib/simulator/model-host/simulate-options.ts';
import { SimulatedCluster } from '../../../lib/simulator/model-host/simulated-cluster.ts';
import { ScriptedProbe } from '../../helpers/cluster/scripted-probe.ts';

/** Opens a cluster in which the first live node of a preference list coordinates. */
function open() {
  const cluster = SimulatedCluster.open({
    ...{ probe: new ScriptedProbe() },
    scheduler: { type: 'ordered' },
    partitions: 256,
    seed: 11,
    nodes: 5,
    links: { latencyMs: 2 },
    readRepairSample: 0,
    replication: { n: 3, r: 2, w: 2 },
  });
  const bucket = cluster.bucket('carts', { codec: string });
  return { cluster, bucket };
}

/** Each span with the id of its parent. */
function spansOf(trace: Trace<unknown>): string[] {
  return trace.spans.map(({ parent, type, from, to, about, status }) => {
    const ends = `${parent ?? '-'} ${from ?? 'client'} > ${to}`;
    return `${ends} ${[type, about].join(' ').trimEnd()}: ${status}`;
  });
}

test('the trace of a read shows the coordinator querying only as many replicas as the quorum needs', async (t) => {
  const { cluster, bucket } = open();
  await cluster.settle(bucket.put('k', 'v', { w: 3 }));
  const trace = await cluster.settle(cluster.trace(() => bucket.get('k')));
  t.is(trace.result.value, 'v');
  t.is(
    String(trace),
    [
      'client > b  get carts/k      0.00 ms     +4.00  found, 2 of 2',
      '└─ b > a  read               0.00 ms     +4.00  found',
      '1 call, 1 row examined, 1 row returned, 1 byte read, 2 replica reads, 1 round trip',
    ].join('\n'),
  );
  t.deepEqual(
    trace.spans.map(({ startMs, endMs }) => endMs! - startMs),
    [4, 4],
  );
});

test('a trace shows a write to a fallback node and its hinted handoff after the replica restarts', async (t) => {
  const { cluster, bucket } = open();
  t.deepEqual(cluster.preferenceList(bucket, 'k'), ['b', 'a', 'd']);
  cluster.node('a').crash();
  await cluster.run(100);
  const work = async () => {
    await bucket.put('k', 'v');
    await cluster.sleep(50);
    cluster.node('a').restart();
  };
  const trace = await cluster.settle(cluster.trace(work, { waitMs: 10_000 }));
  t.deepEqual(spansOf(trace), [
    '- client > b put carts/k: stored, 2 of 2',
    '0 b > c hint a: stored',
    '0 b > d copy: stored',
    '1 c > a handoff: stored',
  ]);
  t.true(cluster.nowMs < 1000, 'the trace does not wait for a timeout');
  // The next write is not traced, so its hint has no trace id.
  cluster.node('a').crash();
  await cluster.settle(bucket.put('k', 'w'));
  const other = await cluster.settle(cluster.trace(() => cluster.node('a').restart()));
  t.deepEqual(other.spans, []);
});

test('a trace reports progress, and an abort signal stops it from waiting for a down node', async (t) => {
  const { cluster, bucket } = open();
  cluster.node('a').crash();
  await cluster.run(100);
  const end = new AbortController();
  const seen: string[][] = [];
  const trace = await cluster.settle(
    cluster.trace(() => bucket.put('k', 'v'), {
      waitMs: 60_000,
      signal: end.signal,
      onProgress(spans) {
        seen.push(spans.map(({ type, status }) => `${type}: ${status}`));
        if (spans.every(({ endMs }) => endMs !== null)) end.abort();
      },
    }),
  );
  t.true(cluster.nowMs < 1000);
  t.is(seen[0]![0], 'put: stored, 2 of 2');
  t.deepEqual(
    seen.at(-1),
    trace.spans.map(({ type, status }) => `${type}: ${status}`),
  );
  t.deepEqual(trace.spans.map(({ type }) => type).sort(), ['copy', 'hint', 'put']);
  for (const wrong of [{ onProgress: 1 }, { signal: {} }]) {
    const options = wrong as unknown as TraceOptions;
    const code = 'RINGLET_OPTION_INVALID';
    await t.throwsAsync(
      cluster.trace(() => {}, options),
      { code },
    );
  }
});

test('a trace shows a message dropped by a network partition and the later read repair', async (t) => {
  const { cluster, bucket } = open();
  await cluster.network.partition([['a']]);
  const write = await cluster.settle(cluster.trace(() => bucket.put('k', 'v', { strict: true })));
  t.deepEqual(spansOf(write), [
    '- client > b put carts/k: stored, 2 of 2',
    '0 b > a copy: dropped: partition',
    '0 b > d copy: stored',
  ]);
  await cluster.network.heal();
  const read = await cluster.settle(cluster.trace(() => bucket.get('k', { fanout: 'all' })));
  t.deepEqual(spansOf(read), [
    '- client > b get carts/k: found, 2 of 2',
    '0 b > a read: missing',
    '0 b > d read: found',
    '0 b > a repair: sent',
  ]);
});

test('concurrent requests for one key get separate trace spans, and the simulation still replays identically', async (t) => {
  const { cluster, bucket } = open();
  await cluster.settle(bucket.put('k', 'v'));
  const read = () => bucket.get('k', { fanout: 'all' });
  const trace = await cluster.settle(
    cluster.trace(() => Promise.all([read(), read(), bucket.put('k', 'w')])),
  );
  t.deepEqual(spansOf(trace), [
    '- client > b get carts/k: found, 2 of 2',
    '- client > b get carts/k: found, 2 of 2',
    '- client > b put carts/k: stored, 2 of 2',
    '0 b > a read: found',
    '0 b > d read: found',
    '1 b > a read: found',
    '1 b > d read: found',
    '2 b > a copy: stored',
    '2 b > d copy: stored',
  ]);
  t.is(cluster.fork().fingerprint, cluster.fingerprint);
});

test('requests that fail are traced too', async (t) => {
  const { cluster, bucket } = open();
  for (const id of ['a', 'b', 'c', 'd']) cluster.node(id).crash();
  await cluster.run(100);
  const trace = await cluster.settle(cluster.trace(() => bucket.get('k')));
  const { message } = t.throws(() => trace.result, { code: 'RINGLET_UNAVAILABLE' });
  t.is(
    String(trace),
    `client  get      0.00 ms            RINGLET_UNAVAILABLE\n1 call, 0 round trips\nThe function failed: ${message}`,
  );
  await t.throwsAsync(cluster.trace(null as never), { code: 'RINGLET_OPTION_INVALID' });
  const first = cluster.trace(() => {});
  await t.throwsAsync(
    cluster.trace(() => {}),
    { code: 'RINGLET_OVERLOADED' },
  );
  await cluster.settle(first);
});

/** Opens a cluster with caches, a map of 30 items and a bucket. */
async function openFilled() {
  const cluster = SimulatedCluster.open({ seed: 3, nodes: 5, readsDirectly: true });
  const orders = cluster.map<{ c: number }>('orders', { indexes: { byC: 'c' } });
  const carts = cluster.bucket('carts', { codec: string });
  const items = Array.from({ length: 30 }, (_, at) => [`k${at}`, { c: at % 3 }] as const);
  await cluster.settle(orders.setMany(items));
  await cluster.settle(carts.put('k', 'v', { w: 3 }));
  await cluster.run(1000);
  return { cluster, orders, carts };
}

function rootsOf({ spans }: Trace<unknown>): string[] {
  const roots = spans.filter(({ parent }) => parent === null);
  return roots.map(({ type, to, about, status }) => `${type} ${to} ${about}: ${status}`);
}

test('traced calls send the same messages as untraced ones', async (t) => {
  const messagesOf = async (isTraced: boolean): Promise<string[]> => {
    const { cluster, orders, carts } = await openFilled();
    const messages: string[] = [];
    for (const client of cluster.world.clients) {
      const receive = client.receive.bind(client);
      client.receive = (source, message) => {
        messages.push(`${cluster.nowMs} ${source} ${message.kind}`);
        receive(source, message);
      };
    }
    const work = async () => {
      for (let round = 0; round < 2; round++) {
        await orders.page({ limit: 5 });
        await orders.page({ index: 'byC', equals: 1 });
        await orders.getMany(['k8', 'k9', 'none']);
        await orders.count();
        await carts.get('k');
        await Promise.all([1, 2, 3].map((c) => orders.update('k1', () => ({ c }))));
      }
    };
    await cluster.settle<unknown>(isTraced ? cluster.trace(work, { waitMs: 0 }) : work());
    return messages;
  };
  const untraced = await messagesOf(false);
  t.true(untraced.length > 20);
  t.deepEqual(await messagesOf(true), untraced);
});

test('a trace shows direct reads and cache hits, or coordinators on request', async (t) => {
  const { cluster, orders, carts } = await openFilled();
  const trace = (work: () => unknown, options?: TraceOptions) =>
    cluster.settle(cluster.trace(work, options));
  const page = () => orders.page({ limit: 5 });
  const cold = await trace(page);
  const [, ...reads] = cold.spans;
  t.deepEqual(rootsOf(cold), [`scan null map orders: read, ${reads.length} of ${reads.length}`]);
  t.true(reads.every(({ type, from, to }) => type === 'read' && from === null && to !== null));
  t.like(cold.counts, { calls: 1, rowsExamined: 6, cacheHits: 0, roundTrips: 1 });
  t.is(
    String(await trace(page)),
    [
      'client  scan map orders      0.00 ms     +0.00  cache hit',
      '1 call, 6 rows examined, 5 rows returned, 35 bytes read, 6 cache hits, 0 round trips',
    ].join('\n'),
  );
  // A loop reads its first page as one state, even if it stops early.
  const { items } = await cluster.settle(orders.page({ limit: 100 }));
  const abandoned = await trace(async () => {
    for await (const _ of orders.values()) break;
  });
  t.deepEqual(rootsOf(abandoned), ['scan null map orders: cache hit']);
  t.is(abandoned.counts.cacheHits, items.length);
  const query = () => orders.page({ index: 'byC', equals: 1 });
  await trace(query);
  t.deepEqual(rootsOf(await trace(query)), [
    'scan null index of map orders: cache hit',
    'get null map orders/k1 and 9 more: cache hit',
  ]);
  const [batch] = rootsOf(await trace(() => carts.getMany(['x', 'y'])));
  t.regex(batch!, /^get null carts\/x and 1 more: read, /);

  await trace(() => carts.get('k', { fanout: 'all' }));
  const cached = await trace(() => carts.get('k'));
  t.like(cached.spans, [
    { type: 'get', about: 'carts/k', status: 'cache hit' },
    { type: 'read', parent: 0, status: 'cached' },
    { type: 'read', parent: 0, status: 'cached' },
  ]);
  for (const work of [page, () => orders.get('k1'), () => carts.get('k')]) {
    const { spans, counts } = await trace(work, { useCoordinators: true });
    t.true(spans.every(({ to }) => to !== null) && spans.some(({ from }) => from !== null));
    t.is(counts.cacheHits, 0);
  }
  t.is(cluster.fork().fingerprint, cluster.fingerprint);
});

test('all simulator invariants hold with tracing enabled under random faults [slow]', async (t) => {
  let spanCount = 0;
  const report = await simulate({
    seeds: 6,
    faultsPerSecond: 20,
    async workload(cluster, { sessions }) {
      const run = async ({ bucket, random, sleep }: SimulatedSession) => {
        const texts = bucket('b', { codec: string });
        for (let count = 0; count < 10; count++) {
          await sleep(random.int(60));
          const request = random.chance(0.5)
            ? texts.put('k', `${random.uint32()}`)
            : texts.get('k');
          await request.catch(() => {});
        }
      };
      const trace = await cluster.trace(() => Promise.all(sessions.map(run)));
      spanCount += trace.spans.length;
      // Each span comes after its parent.
      t.true(trace.spans.every(({ id, parent }) => parent === null || parent < id));
    },
  });
  t.deepEqual(report.failures.map(describeFailure), []);
  t.true(spanCount > 100, `${spanCount}`);
});

/** Tests the traces and events of a cluster on threads, and their export to OpenTelemetry. */
import { AsyncResource } from 'node:async_hooks';
import { mock } from 'node:test';
import { inspect } from 'node:util';
import {
  AggregationTemporality,
  InMemoryMetricExporter,
  MeterProvider,
  PeriodicExportingMetricReader,
} from '@opentelemetry/sdk-metrics';
import {
  InMemorySpanExporter,
  SimpleSpanProcessor,
  TracerProvider,
} from '@opentelemetry/sdk-trace';
import test from 'ava';
import { observeCluster, recordTrace } from '../../../lib/adapters/opentelemetry.ts';
import type { Client } from '../../../lib/client/client.ts';
import { Cluster, connect, string, type Trace } from '../../../lib/index.ts';
import {
  type ClusterMap,
  environmentOfMap,
  handleOf,
} from '../../../lib/maps/api/public/cluster-map.ts';
import type { MapEnvironment } from '../../../lib/maps/contract/store/map-environment.ts';
import { hostTime, performance } from '../../../workers/system/host-time.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';

test('traces show replica requests and hinted handoff, and traces and metrics are exported to OpenTelemetry', async (t) => {
  t.timeout(120_000);
  await using cluster = await Cluster.open({
    nodes: 4,
    threads: 2,
    dataDir: quickFolder(t),
    controlTimeoutMs: 60_000,
    requestTimeoutMs: 30_000,
    replication: { n: 3, r: 2, w: 2 },
    background: { handoffMs: 20 },
  });
  const bucket = cluster.bucket('b', { codec: string });
  t.regex(inspect(cluster), /^Cluster\(4 of 4 nodes up, N=3 R=2 W=2, .+\)$/);
  t.is(inspect(cluster.network), 'ClusterNetwork(a, b, c, d)');
  t.deepEqual(cluster.events.recent.map(({ type, node }) => `${type} ${node}`).sort(), [
    'up a',
    'up b',
    'up c',
    'up d',
  ]);

  // Other requests for the same keys run at the same time. They must not be in any trace.
  let isOver = false;
  const others = (async () => {
    while (!isOver) {
      const { context } = await bucket.get('k');
      await bucket.put('k', 'other', { context });
    }
  })();
  const [write, read] = await Promise.all([
    cluster.trace(() => bucket.put('k', 'v', { w: 3 }), { waitMs: 20_000 }),
    cluster.trace(async () => {
      await null;
      return bucket.get('k', { fanout: 'all' });
    }),
  ]);
  isOver = true;
  await others;
  t.log(inspect(write));
  t.log(String(read));
  // On a busy machine, the client also sends a request to a second coordinator, and fallback nodes stand in
  // for slow replica nodes. The order of the spans therefore varies.
  t.deepEqual(
    [write, read].map(({ spans }) =>
      spans.filter(({ parent }) => parent === null).map(({ type }) => type),
    ),
    [['put'], ['get']],
  );
  t.true(read.spans.filter(({ type }) => type === 'read').length >= 2);
  const copies = write.spans.filter(
    ({ type, status }) => (type === 'copy' || type === 'hint') && status === 'stored',
  );
  t.true(copies.length >= 2);
  for (const { parent, startMs, endMs, from } of copies) {
    const request = write.spans[parent!]!;
    t.is(from, request.to);
    t.true(
      request.startMs < startMs && startMs < endMs!,
      'timestamps are comparable across threads',
    );
  }

  t.is(inspect(cluster.node('a')), 'ClusterNode(a, up)');
  const client = await connect(await cluster.client());
  t.is(inspect(client), 'RemoteClient(open)');
  client.close();

  const plan = cluster.plan().setWeight('a', 2);
  t.is(inspect(plan), 'RingPlan(1 change)');
  const change = await plan.commit();
  t.regex(inspect(change), /^RingTransition\(adjust a; (?:in progress|done)\)$/);
  await change.done;

  const down: string[] = [];
  const stop = cluster.events.on('down', ({ node, reason }) => down.push(`${node}: ${reason}`));
  await cluster.node('c').kill();
  const handedOver = await cluster.trace(
    async () => {
      // With four nodes and three copies node c owns most keys, so it owns at least one of these.
      for (let index = 0; index < 16; index++) await bucket.put(`k${index}`, 'v');
      await cluster.node('c').restart();
    },
    { waitMs: 20_000 },
  );
  stop();
  t.deepEqual(down, ['c: killed']);
  t.log(String(handedOver));
  // On a busy machine others may be slow enough to need a hint, too.
  const hints = handedOver.spans.filter(({ type, about }) => type === 'hint' && about === 'c');
  t.true(hints.length > 0);
  for (const { id } of hints) {
    // A node that still considers c up tries a handoff before the restart, and repeats it later.
    t.like(
      handedOver.spans.find(({ parent, status }) => parent === id && status !== 'no answer'),
      { type: 'handoff', to: 'c', status: 'stored' },
    );
  }

  const spans = new InMemorySpanExporter();
  const tracer = new TracerProvider({
    spanProcessors: [new SimpleSpanProcessor({ exporter: spans })],
  });
  // As if the clock had been changed since the process began.
  const { now } = Date;
  Date.now = () => now() + 3_600_000;
  const own = tracer.getTracer('test').startSpan('own');
  recordTrace(write, tracer.getTracer('test'));
  own.end();
  Date.now = now;
  const finished = spans.getFinishedSpans().filter(({ name }) => name !== 'own');
  const [ownSpan] = spans.getFinishedSpans().slice(-1);
  t.true(Math.abs(finished[0]!.startTime[0] - ownSpan!.startTime[0]) < 600);
  const root = finished.find(({ name }) => name === 'ringlet put')!;
  t.is(root.attributes['ringlet.about'], 'b/k');
  t.is(finished.length, write.spans.length);
  // A busy machine adds hedged requests, which have their own children and may get no response.
  for (const { id, parent, startMs, endMs } of write.spans) {
    const { parentSpanContext, duration } = finished[id]!;
    const parentSpan = parent === null ? undefined : finished[parent];
    t.is(parentSpanContext?.spanId, parentSpan?.spanContext().spanId);
    const durationMs = duration[0] * 1e3 + duration[1] / 1e6;
    t.true(Math.abs(durationMs - ((endMs ?? startMs) - startMs)) < 0.01);
  }

  const exporter = new InMemoryMetricExporter(AggregationTemporality.CUMULATIVE);
  const reader = new PeriodicExportingMetricReader({ exporter, exportIntervalMillis: 3_600_000 });
  const meters = new MeterProvider({ readers: [reader] });
  const end = await observeCluster(cluster, meters.getMeter('test'));
  await reader.forceFlush();
  end();
  await meters.shutdown();
  const found = exporter.getMetrics().flatMap(({ scopeMetrics }) => scopeMetrics);
  const metrics = new Map(
    found.flatMap(({ metrics }) => metrics).map((m) => [m.descriptor.name, m.dataPoints]),
  );
  const measured = (name: string, attributes: object) =>
    metrics.get(name)?.find((point) => inspect(point.attributes) === inspect(attributes))?.value;
  t.is(measured('ringlet.up', { node: 'c' }), 1);
  const coordinated = cluster.nodeIds.map(
    (node) => measured('ringlet.coordinated', { node, operation: 'put' }) as number,
  );
  t.true(coordinated.reduce((sum, count) => sum + count) >= 16);
  t.true((measured('ringlet.requests', { operation: 'put' }) as number) > 4);
  const quantile = { operation: 'put', quantile: 0.5 };
  t.true((measured('ringlet.request.duration', quantile) as number) > 0);
});

test('the requests of a map update appear only in the trace of its caller', async (t) => {
  await using cluster = await Cluster.open({ nodes: 3, threads: 1, dataDir: quickFolder(t) });
  const counts = cluster.map<number>('counts');
  const add = () => counts.update('k', (count = 0) => count + 1);
  const requestsOf = ({ spans }: Trace<number>) =>
    spans.filter(({ parent }) => parent === null).map(({ type, about }) => `${type} ${about}`);
  // The first request to any map also finishes what an earlier process has left.
  await add();
  const first = await cluster.trace(() => counts.update('other', () => 1));
  t.deepEqual(requestsOf(first), ['get map counts/other', 'put map counts/other']);
  // Changes of one key wait for each other, and only the first one reads.
  const others = Array.from({ length: 20 }, add);
  const begun = Promise.withResolvers<void>();
  const tracing = cluster.trace(() => {
    const own = add();
    begun.resolve();
    return own;
  });
  await begun.promise;
  others.push(add(), add());
  t.deepEqual(requestsOf(await tracing), ['put map counts/k']);
  await Promise.all(others);
  t.is(await counts.get('k'), 24);
});

test.serial('a batched write appears in the traces of all its updates', async (t) => {
  await using cluster = await Cluster.open({
    nodes: 3,
    threads: 1,
    durability: 'memory',
    requestTimeoutMs: 30_000,
  });
  const counts = cluster.map<number>('counts');
  const add = () => counts.update('k', (count = 0) => count + 1);
  const untraced = AsyncResource.bind(add);
  const countWrites = async (calls: readonly (typeof add)[]) => {
    // A batch ends after a time slice, so a running clock could split it on a busy machine.
    const { nowMs } = hostTime;
    mock.getter(hostTime, 'nowMs', () => nowMs);
    const work = () => Promise.all(calls.map((call) => call()));
    const { spans } = await cluster.trace(work, { waitMs: 0 }).finally(() => mock.reset());
    return spans.filter(({ parent, type }) => parent === null && type === 'put').length;
  };
  await add();
  t.is(await countWrites([add, untraced, untraced]), 1);
  t.is(await countWrites([untraced, untraced, add, untraced]), 1);
  t.is(await countWrites([untraced, add, add, add]), 1);
  // The first update runs alone, and the other three share one write.
  t.is(await countWrites([add, add, untraced, add]), 2);
});

test('closing the cluster resolves a trace that is waiting for hinted handoff', async (t) => {
  const cluster = await Cluster.open({ nodes: 4, threads: 1, durability: 'memory' });
  const bucket = cluster.bucket('b', { codec: string });
  await cluster.node(cluster.preferenceList(bucket, 'k')[2]!).kill();
  const hasHint = Promise.withResolvers<void>();
  const trace = cluster.trace(() => bucket.put('k', 'v'), {
    waitMs: 3_600_000,
    onProgress(spans) {
      if (spans.some(({ type }) => type === 'hint')) hasHint.resolve();
    },
  });
  await hasHint.promise;
  await cluster.close();
  t.is((await trace).spans[0]!.type, 'put');
});

test('a request that is queued by backpressure appears only in the trace of its caller', async (t) => {
  await using cluster = await Cluster.open({
    nodes: 3,
    threads: 2,
    dataDir: quickFolder(t),
    requestTimeoutMs: 30_000,
    limits: { clientSentCountMax: 1, sharedBytesMax: 0 },
  });
  const bucket = cluster.bucket('b', { codec: string });
  const before = Promise.all(Array.from({ length: 30 }, (_, key) => bucket.put(`k${key}`, 'v')));
  const trace = await cluster.trace(async () => {
    const own = bucket.put('own', 'v');
    await Promise.all([before, own]);
    return bucket.get('own');
  });
  const requests = trace.spans.filter(({ from }) => from === null);
  t.deepEqual(
    requests.map(({ type, about, status }) => `${type} ${about} ${status.split(',')[0]}`),
    ['put b/own stored', 'get b/own found'],
  );
});

/** Waits until all three nodes have announced that they accept requests without a coordinator. */
async function untilNodesAreReady(map: ClusterMap<number>): Promise<void> {
  const client = (environmentOfMap(map) as MapEnvironment).client as Client;
  const { location, settingsOf } = handleOf(map, 'k');
  const settings = settingsOf({});
  const replication = { ...settings.replication, r: 3 };
  await askUntil(() => client.mayRecall(location.partition, { ...settings, replication }));
}

for (const shared of [false, true]) {
  test.serial(
    `tracing and observing do not change the path of map requests, shared: ${shared}`,
    async (t) => {
      // Requests need a coordinator if the nodes seem slow, which they never do on a stopped clock.
      const { now } = performance;
      let stoppedMs: number | null = now();
      mock.method(performance, 'now', () => stoppedMs ?? now());
      t.teardown(() => mock.reset());
      await using cluster = await Cluster.open({
        nodes: 3,
        threads: 1,
        dataDir: quickFolder(t),
        shared,
      });
      // The clock must run again before the cluster closes.
      using _restart = {
        [Symbol.dispose]() {
          stoppedMs = null;
        },
      };
      const counts = cluster.map<number>('counts');
      await untilNodesAreReady(counts);
      await cluster.network.observe({}, () => {});
      const work = async () => {
        await counts.set('k', 1);
        await counts.get('k');
      };
      await work();
      const { spans } = await cluster.trace(work, { waitMs: 0 });
      t.deepEqual(spans.map(({ type, from, to }) => `${type} ${from} ${to}`).sort(), [
        'copy null a',
        'copy null b',
        'copy null c',
        'get null null',
        'put null null',
      ]);
      t.like(
        spans.find(({ type }) => type === 'get'),
        { about: 'map counts/k', status: 'cache hit', hasFailed: false },
      );
    },
  );
}

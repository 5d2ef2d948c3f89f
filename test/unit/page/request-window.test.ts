/** Rates and percentiles of the requests between two moments. */
import test from 'ava';
import type { MetricFamily } from '../../../lib/index.ts';
import { SimulatedLoad } from '../../../lib/local-cluster/web-ui/browser/simulator/simulated-load.ts';
import { ratesBetween, requestTotals } from '../../../lib/local-cluster/web-ui/request-window.ts';
import { SimulatedCluster } from '../../../lib/simulator.ts';

/** @param counts For the bounds 1 ms, 10 ms and all, the gets that took no longer. There is one put of 5 ms. */
function totals(atMs: number, counts: readonly [number, number, number], failedCount: number) {
  const sample = (operation: string, [first, second, count]: readonly number[]) => ({
    labels: { operation },
    buckets: [
      { bound: 0.001, count: first! },
      { bound: 0.01, count: second! },
    ],
    count: count!,
    sum: 0,
  });
  const families: MetricFamily[] = [
    { type: 'gauge', name: 'up', help: '', samples: [] },
    {
      type: 'histogram',
      name: 'request_success_duration_seconds',
      help: '',
      samples: [sample('get', counts), sample('put', [0, 1, 1])],
    },
    {
      type: 'counter',
      name: 'requests_failed_total',
      help: '',
      samples: [{ labels: { operation: 'get' }, value: failedCount }],
    },
  ];
  return requestTotals(families, atMs);
}

test('web UI: request rates and percentiles cover only the interval between two samples', (t) => {
  const before = totals(1000, [1000, 1000, 1000], 7);
  const after = totals(3000, [1050, 1100, 1100], 8);
  t.deepEqual(ratesBetween(before, after), {
    perSecond: 50,
    failedPerSecond: 0.5,
    p50Ms: 1,
    p99Ms: 1 + 9 * 0.98,
  });
});

test('web UI: percentiles are null without requests, and capped at the last histogram bound', (t) => {
  const before = totals(0, [5, 5, 5], 0);
  const none = { perSecond: 0, failedPerSecond: 0, p50Ms: null, p99Ms: null };
  t.deepEqual(ratesBetween(before, totals(1000, [5, 5, 5], 0)), none);
  t.like(ratesBetween(before, totals(1000, [5, 5, 9], 0)), { perSecond: 4, p50Ms: 10, p99Ms: 10 });
});

test('web UI: the load of a simulated cluster counts failed requests only as errors', async (t) => {
  const cluster = SimulatedCluster.openWith(
    { seed: 1, nodes: 3, clients: 2, requestTimeoutMs: 100 },
    { createFaults: () => null, watch: null, isEndless: true },
  );
  const load = new SimulatedLoad(cluster);
  const measure = async () => {
    const before = requestTotals(load.metrics, cluster.nowMs);
    await cluster.run(300);
    return ratesBetween(before, requestTotals(load.metrics, cluster.nowMs));
  };
  t.true((await measure()).perSecond > 0);
  for (const id of cluster.nodeIds) await cluster.node(id).kill();
  await cluster.run(100);
  const outage = await measure();
  t.like(outage, { perSecond: 0, p50Ms: null, p99Ms: null });
  t.true(outage.failedPerSecond > 0);
});

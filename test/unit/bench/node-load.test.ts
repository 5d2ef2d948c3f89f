/** The report on the load of nodes, computed from given samples. */
import test from 'ava';
import { NodeLoad, type NodeSample } from '../../../lib/benchmarking/workloads/probes/node-load.ts';

function sample(timeMs: number, busyMs: number, counts: Record<string, number>): NodeSample {
  const nodes = Object.entries(counts).map(([id, operationCount]) => ({
    id,
    operationCount,
    transferBytes: 0,
  }));
  const eventLoop = { activeMs: 0, loopCount: 0, events: 0 };
  return {
    timeMs,
    eventLoop,
    members: Object.keys(counts),
    threads: [{ threadIndex: 0, busyMs, activeMs: 0, nodes }],
  };
}

function oneSecond(busyMs: number, counts: Record<string, number>): NodeLoad {
  const load = new NodeLoad();
  load.add(sample(0, 0, {}), sample(1000, busyMs, counts));
  return load;
}

test('the imbalance ratio is the fraction of nodes whose load is more than 15% from the mean', (t) => {
  const report = oneSecond(0, { a: 200, b: 110, c: 90, d: 0 }).report(400);
  t.like(report, { imbalanceRatio: 0.5, peakToMean: 2, nodes: [{ utilization: 0.5 }] });
  t.like(new NodeLoad().report(null), { imbalanceRatio: 0, peakToMean: 1 });
});

test('node load is summed across intervals even if a thread restart resets the counters', (t) => {
  const load = new NodeLoad();
  load.add(sample(5000, 0, { a: 900 }), sample(6000, 0, { a: 300 }));
  load.merge(oneSecond(0, { a: 100 }));
  t.deepEqual(load.report(null).nodes, [{ id: 'a', opsPerSecond: 200, utilization: null }]);
});

test('the machine is the bottleneck if it is busy while no node is saturated', (t) => {
  t.true(oneSecond(900, { a: 100 }).report(1000).isMachineBound);
  t.false(oneSecond(200, { a: 100 }).report(1000).isMachineBound);
  t.false(oneSecond(990, { a: 950, b: 0 }).report(1000).isMachineBound);
  t.false(oneSecond(900, { a: 100 }).report(null).isMachineBound);
});

test('a busy client thread is a bottleneck unless it is only polling', (t) => {
  for (const [loopCount, isMachineBound] of [
    [1500, true],
    [200_000, false],
  ] as const) {
    const load = new NodeLoad();
    const eventLoop = { activeMs: 1000, loopCount, events: 1000 };
    load.add(sample(0, 0, {}), { ...sample(1000, 100, { a: 100 }), eventLoop });
    t.like(load.report(1000), { isMachineBound });
  }
});

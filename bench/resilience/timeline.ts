/** Draws the latency of one continuous run through a slow disk, a kill, a restart and a join. */

import { drawChart } from '../../lib/benchmarking/charts/line-chart.ts';
import { type ChartEvent, timelineChartOf } from '../../lib/benchmarking/engine/timeline/chart.ts';
import { Series } from '../../lib/benchmarking/engine/timeline/series.ts';
import { formatCount } from '../../lib/terminal/output.ts';
import { observeFlush, prepareFlush } from './flushes.ts';
import { DISK_DELAY_MS, FAULTY_NODE } from './phases.ts';
import type { Subject } from './subject.ts';

const STEP_MS = 10_000;

/** Returns the chart as an SVG document. */
export async function chartTimeline(subject: Subject): Promise<string> {
  const { cluster, setup, wait } = subject;
  const node = cluster.node(FAULTY_NODE);
  // The flush starts shortly after the disk has become slow.
  await prepareFlush(subject, STEP_MS + 2000);
  const startMs = performance.now();
  const nowSeconds = () => (performance.now() - startMs) / 1000;
  const series = new Series(Number.POSITIVE_INFINITY, () => {});
  const events: ChartEvent[] = [];
  const steps: Readonly<Record<string, () => Promise<unknown>>> = {
    'slow disk': () => node.slowDisk(DISK_DELAY_MS).then(() => observeFlush(subject)),
    normal: () => node.slowDisk(0).then(() => wait(STEP_MS)),
    kill: () => node.kill().then(() => wait(STEP_MS)),
    restart: () => node.restart().then(() => wait(STEP_MS)),
    join: async () => (await cluster.plan().join('joined').commit()).done,
    joined: () => wait(STEP_MS),
  };
  await subject.during(
    async () => {
      await wait(STEP_MS);
      for (const [command, run] of Object.entries(steps)) {
        events.push({ startedSeconds: nowSeconds(), command });
        await run();
      }
    },
    (latencyMs, hasFailed) => series.record(nowSeconds(), latencyMs, hasFailed),
  );
  // The last, incomplete second has too few samples, so it is drawn only if there is no other.
  if (series.points.length === 0) series.finish(1);
  const title = `Faults under load: a ${setup.api} with ${formatCount(setup.records)} records of ${formatCount(setup.valueBytes)} bytes`;
  return drawChart(timelineChartOf({ series: series.points, events }, title));
}

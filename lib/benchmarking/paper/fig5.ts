/**
 * Figure 5 of the Dynamo paper (§6.1): the p99.9 write latency over a day, for stores with a write
 * buffer and for stores that update the database file before they respond.
 *
 * The experiment runs on real threads and files. The paper's buffer is only in memory, and is lost
 * if its node crashes. The closest equivalent in Ringlet is a buffer whose write-ahead log is
 * fsynced after the response, so that variant is compared with the paper. Ringlet's default, which
 * fsyncs the log before it responds, is measured too.
 */
import type { StoreSettings } from '../../../workers/internal.ts';
import { openHost } from '../../../workers/internal.ts';
import type { ClusterOptions } from '../../index.ts';
import { round } from '../../terminal/output.ts';
import { type ExperimentOptions, type ExperimentReport, failedChecks } from './experiment.ts';
import { cellsOf, type Latency, median, summarize } from './measure/distribution.ts';
import { type DayPart, type DayScale, runDay } from './measure/load-day.ts';

const NODE_COUNT = 5;
/**
 * The timeout is long because other processes may keep the disk busy. Slow requests should be
 * measured instead of failing.
 */
const REQUEST_TIMEOUT_MS = 60_000;

/**
 * The factor by which a store's write buffer is expected to lower the p99.9 write latency, compared
 * with writing directly to the database file.
 */
const GOAL = 2;

const stores = [
  { name: 'direct', label: 'Direct writes', settings: { writesDirectly: true } },
  { name: 'buffer', label: 'Write buffer, fsync before the response (Ringlet)', settings: {} },
  {
    name: 'buffer, unsynced',
    label: 'Write buffer, fsync after the response',
    settings: { durability: 'normal' },
  },
] as const satisfies { name: string; label: string; settings: Partial<StoreSettings> }[];

interface Row {
  readonly store: string;
  /** The median write and read latencies over the busier half of the day. */
  readonly write: Latency;
  readonly read: Latency;
}

const fullScale: DayScale = { partCount: 12, partMs: 1000, recordCount: 5000 };

/**
 * Runs the write buffer experiment, which takes about a minute.
 * @param scale The length of the day and the number of records, which tests reduce.
 */
export async function fig5(
  options: ExperimentOptions,
  scale = fullScale,
): Promise<ExperimentReport> {
  const cluster: ClusterOptions = {
    nodes: NODE_COUNT,
    seed: options.seed,
    requestTimeoutMs: REQUEST_TIMEOUT_MS,
  };
  const openings = stores.map(
    (store) => () => openHost(cluster, { storeSettings: store.settings }),
  );
  const days = await runDay(openings, scale, options);
  const rows = days.map((day, index) => rowOf(stores[index]!.name, day));
  const [direct, synced, unsynced] = rows.map(({ write }) => write.p999Ms);
  // The paper compares direct writes with buffered writes that respond before the fsync.
  const ratio = round(direct! / unsynced!, 2);
  const ratioSynced = round(direct! / synced!, 2);
  const [parts] = days;
  return {
    table: [
      ['store', ...['write', 'read'].flatMap((name) => [`${name}: mean ms`, `${name}: p99.9 ms`])],
      ...rows.map(({ store, write, read }) => [store, ...cellsOf(write), ...cellsOf(read)]),
    ],
    csv: [
      [
        'hour',
        'requests/s',
        ...stores.flatMap(({ name }) => [`${name}: write p99.9 ms`, `${name}: read p99.9 ms`]),
      ],
      ...parts!.map(({ hour, requestsPerSecond }, part) => [
        ...[`${hour}`, `${requestsPerSecond}`],
        ...days.flatMap((day) =>
          [day[part]!.writes, day[part]!.reads].map((some) => summarize(some).p999Ms.toFixed(1)),
        ),
      ]),
    ],
    chart: {
      title: `p99.9 write latency over a day, ${NODE_COUNT} nodes, N=3 R=2 W=2`,
      x: { label: 'Time of day (hours)', scale: 'linear' },
      y: { label: 'p99.9 write latency (ms)', scale: 'logarithmic' },
      series: days.map((day, index) => ({
        name: stores[index]!.label,
        points: day
          .filter(({ writes }) => writes.length > 0)
          .map(({ hour, writes }) => [hour, summarize(writes).p999Ms] as const),
        hasMarks: true,
      })),
    },
    result: { nodes: NODE_COUNT, goal: GOAL, ratio, ratioSynced, rows },
    deviations: failedChecks([
      ratio < GOAL,
      `Direct writes have ${ratio}× the p99.9 latency of the unsynced buffer; expected at least ${GOAL}×.`,
    ]),
  };
}

/**
 * Summarizes the busier half of the day. It uses medians, so that a burst of load from other
 * processes does not decide the result.
 */
function rowOf(store: string, day: readonly DayPart[]): Row {
  const busy = day
    .toSorted((a, b) => b.requestsPerSecond - a.requestsPerSecond)
    .slice(0, Math.ceil(day.length / 2));
  const latencyOf = (kind: 'reads' | 'writes'): Latency => {
    const parts = busy.map((part) => summarize(part[kind]));
    const medianOf = (key: keyof Latency) => median(parts.map((part) => part[key]));
    return { meanMs: medianOf('meanMs'), p999Ms: medianOf('p999Ms') };
  };
  return { store, write: latencyOf('writes'), read: latencyOf('reads') };
}

/**
 * Figure 4 of the Dynamo paper (§6): the mean and p99.9 latency of reads and writes over a day,
 * compared with the paper's service level agreement (§2.2).
 *
 * The experiment runs in the simulator, where an fsync takes time and links are occasionally slow.
 * Each hour of the day is compressed into a few seconds.
 *
 * Writes queue for fsyncs, so their mean latency follows the load. Simulated reads take neither CPU
 * nor disk time, and slow links determine p99.9, so the paper's other daily patterns do not appear.
 */
import { Prng } from '../../core/base/prng.ts';
import { drawExponential } from '../../simulator/internal.ts';
import { round } from '../../terminal/output.ts';
import {
  type ExperimentOptions,
  type ExperimentReport,
  failedChecks,
  reportProgress,
} from './experiment.ts';
import { loadFractionAt } from './measure/day.ts';
import { cellsOf, type Latency, summarize } from './measure/distribution.ts';
import {
  type LoadOperation,
  loadOperations,
  SimulatedLoad,
  withLinkDelays,
} from './measure/simulated-load.ts';

const NODE_COUNT = 10;
/** The mean duration of an fsync. */
const SYNC_MS = 4;
const PEAK_PER_SECOND = 800;
const HOUR_COUNT = 24;
/** The number of busiest hours that count as high load, and of quietest hours that count as low load. */
const END_COUNT = 6;

/**
 * The accepted range for the p99.9 latency divided by the mean, which is expected to be about 10.
 * It covers the ratios that are closer to 10 than to 1 or 100 on a logarithmic scale.
 */
const MAGNITUDE_MIN = Math.sqrt(10);
const MAGNITUDE_MAX = 10 * Math.sqrt(10);

/**
 * The factor by which one mean must exceed another to count as slower. Means that should be equal
 * differ by about 2% with the default number of requests.
 */
const SLOWDOWN_MIN = 1.1;

const NOT_REPRODUCED =
  'Not reproduced: in the paper, read latency and p99.9 also rise with the load. Here, reads use no CPU or disk time, and slow links determine p99.9.';

/** The paper's limit for the p99.9 latency, and the request rate at which it must hold (§2.2). */
const LIMIT_MS = 300;
const LIMIT_PER_SECOND = 500;

/** The request durations of one hour, as measured at the coordinators. */
interface Hour {
  readonly hour: number;
  readonly requestsPerSecond: number;
  readonly durationsMs: Readonly<Record<LoadOperation, number[]>>;
}

type LatencyByOperation = Readonly<Record<LoadOperation, Latency>>;

interface Row extends LatencyByOperation {
  readonly load: 'high' | 'low' | 'all day';
}

interface LatencyScale {
  /** The duration of one hour of the day in virtual time. */
  readonly hourMs?: number;
  /** The mean duration of an fsync. */
  readonly syncMs?: number;
}

/** Runs the latency experiment, which takes about 15 seconds. */
export async function latency(
  options: ExperimentOptions,
  { hourMs = 3000, syncMs = SYNC_MS }: LatencyScale = {},
): Promise<ExperimentReport> {
  const hours = await runDay(options, hourMs, syncMs);
  const latenciesOf = (some: readonly Hour[]): LatencyByOperation => {
    const latencyOf = (operation: LoadOperation) =>
      summarize(
        withLinkDelays(
          some.flatMap(({ durationsMs }) => durationsMs[operation]),
          // Every hour of the simulated day gets the same random network delays, so that the hours
          // differ only in their load.
          new Prng(options.seed).split('journeys'),
        ),
      );
    return { read: latencyOf('read'), write: latencyOf('write') };
  };
  const byLoad = hours.toSorted((a, b) => a.requestsPerSecond - b.requestsPerSecond);
  const rows: Row[] = [
    { load: 'high', ...latenciesOf(byLoad.slice(-END_COUNT)) },
    { load: 'low', ...latenciesOf(byLoad.slice(0, END_COUNT)) },
    { load: 'all day', ...latenciesOf(hours) },
  ];
  const curve = hours.map((one) => {
    const { hour, requestsPerSecond } = one;
    return { hour, requestsPerSecond, ...latenciesOf([one]) };
  });
  // The latency limit is checked for the hours whose load is at least the paper's request rate.
  const busyHours = hours.filter(({ requestsPerSecond }) => requestsPerSecond >= LIMIT_PER_SECOND);
  const limit = checkLatencyLimit(latenciesOf(busyHours));
  const lines = [
    ['Writes, p99.9', 'write', 'p999Ms'],
    ['Reads, p99.9', 'read', 'p999Ms'],
    ['Writes, mean', 'write', 'meanMs'],
    ['Reads, mean', 'read', 'meanMs'],
  ] as const;
  return {
    table: tableOf(rows),
    csv: [
      ['hour', 'requests/s', ...loadOperations.flatMap(columnsOf)],
      ...curve.map((entry) => [
        ...[`${entry.hour}`, `${entry.requestsPerSecond}`],
        ...loadOperations.flatMap((operation) => cellsOf(entry[operation])),
      ]),
    ],
    chart: {
      title: `Latency over a day, ${NODE_COUNT} nodes, N=3 R=2 W=2`,
      x: { label: 'Time of day (hours)', scale: 'linear' },
      y: { label: 'Latency (ms); load (requests per ms)', scale: 'logarithmic' },
      series: [
        ...lines.map(([name, operation, key]) => ({
          name,
          points: curve.map((entry) => [entry.hour, entry[operation][key]] as const),
          hasMarks: true,
        })),
        {
          name: 'Load, in requests per millisecond',
          points: curve.map(
            ({ hour, requestsPerSecond }) => [hour, requestsPerSecond / 1000] as const,
          ),
        },
      ],
    },
    notes: [...(limit.isKept ? [describeLimit(limit)] : []), NOT_REPRODUCED],
    result: {
      nodes: NODE_COUNT,
      syncMs,
      rows,
      limit,
      hours: curve,
      notReproduced: [NOT_REPRODUCED],
    },
    deviations: [...deviationsOf(rows), ...(limit.isKept ? [] : [describeLimit(limit)])],
  };
}

async function runDay(options: ExperimentOptions, hourMs: number, syncMs: number): Promise<Hour[]> {
  const load = new SimulatedLoad({ nodes: NODE_COUNT, seed: options.seed, syncMs });
  const random = new Prng(options.seed).split('requests');
  const hours: Hour[] = [];
  for (let hour = 0; hour < HOUR_COUNT; hour++) {
    const requestsPerSecond = Math.round(PEAK_PER_SECOND * loadFractionAt(hour));
    const durationsMs = { read: [] as number[], write: [] as number[] };
    for (const endMs = load.nextMs + hourMs; load.nextMs < endMs; ) {
      const operation = random.pick(loadOperations);
      const pauseMs = (1000 / requestsPerSecond) * drawExponential(random);
      load.request(operation, random, pauseMs, (durationMs) =>
        durationsMs[operation].push(durationMs),
      );
    }
    load.run();
    hours.push({ hour, requestsPerSecond, durationsMs });
    await reportProgress(options, hours.length / HOUR_COUNT);
  }
  load.finish();
  return hours;
}

/** Checks the p99.9 latency against the paper's limit, which both reads and writes must meet. */
export function checkLatencyLimit({ read, write }: LatencyByOperation) {
  const slowerOperation: LoadOperation = write.p999Ms >= read.p999Ms ? 'write' : 'read';
  const p999Ms = Math.max(read.p999Ms, write.p999Ms);
  return {
    limitMs: LIMIT_MS,
    requestsPerSecond: LIMIT_PER_SECOND,
    /** The p99.9 latency of the slower operation, which decides the result. */
    p999Ms,
    slowerOperation,
    /**
     * The limit divided by the measured latency. A value below 1 means that the limit is exceeded.
     */
    factor: round(LIMIT_MS / p999Ms, 2),
    isKept: p999Ms <= LIMIT_MS,
  };
}

function describeLimit(result: ReturnType<typeof checkLatencyLimit>): string {
  const { p999Ms, slowerOperation, factor, isKept } = result;
  const measured = `At ${LIMIT_PER_SECOND} requests/s and above, p99.9 ${slowerOperation} latency is ${p999Ms.toFixed(1)} ms`;
  const limit = `the paper's limit of ${LIMIT_MS} ms`;
  return isKept
    ? `${measured}, ${factor.toFixed(1)}× lower than ${limit}.`
    : `${measured}, which exceeds ${limit}.`;
}

function columnsOf(operation: LoadOperation): string[] {
  return [`${operation}: mean ms`, `${operation}: p99.9 ms`];
}

function ratioOf({ meanMs, p999Ms }: Latency): number {
  return round(p999Ms / meanMs, 2);
}

function tableOf(rows: readonly Row[]): string[][] {
  return [
    ['load', ...loadOperations.flatMap((operation) => [...columnsOf(operation), 'p99.9/mean'])],
    ...rows.map((row) => [
      row.load,
      ...loadOperations.flatMap((name) => [...cellsOf(row[name]), ratioOf(row[name]).toFixed(1)]),
    ]),
  ];
}

/**
 * Checks the shape of the curves but not their absolute values, because the paper's disks and
 * networks were different.
 */
export function deviationsOf([high, low, all]: readonly LatencyByOperation[]): string[] {
  const isSlower = (one: Latency, other: Latency) => one.meanMs >= SLOWDOWN_MIN * other.meanMs;
  return failedChecks(
    ...loadOperations.map((operation): [boolean, string] => {
      const ratio = ratioOf(all![operation]);
      const message = `The p99.9 ${operation} latency is ${ratio}× the mean; expected about 10×.`;
      return [ratio < MAGNITUDE_MIN || ratio > MAGNITUDE_MAX, message];
    }),
    [!isSlower(high!.write, low!.write), 'The mean write latency does not rise with the load.'],
    [!isSlower(all!.write, all!.read), 'Writes are not slower than reads.'],
  );
}

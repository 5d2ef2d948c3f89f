/**
 * Builds the report of `npm run bench -- peers`: the median results of each store, throughput
 * ratios, goal checks and tables.
 */
import { formatCount, formatMs, formatTable, round } from '../../lib/terminal/output.ts';
import { checkGoal, type GoalCheck } from '../harness/goals.ts';
import { gatherRows, type Measurement, median } from '../harness/measurement.ts';
import { STEADY } from '../harness/phase.ts';
import { type Comparison, comparisons, type Store, serveLimits, testingLimits } from './peers.ts';

interface Latency {
  readonly p50Ms: number;
  readonly p99Ms: number;
  /** The 99.9th percentile, or `null` if the store's load generator does not report it. */
  readonly p999Ms: number | null;
}

/** The results of one workload on one store. */
interface Row extends Latency {
  readonly name: string;
  readonly workload: string;
  /**
   * True if the row was measured after JIT warm-up, or false if in the first seconds of the
   * process.
   */
  readonly isSteady: boolean;
  /** The median throughput across the rounds. */
  readonly opsPerSecond: number;
  readonly min: number;
  readonly max: number;
  /** The CPU time per operation of the client and all servers, or `null` if it is unavailable. */
  readonly cpuMicrosPerOp: number | null;
  /**
   * The time from a server's start until its first table exists, or `null` if it was not measured.
   */
  readonly openMs: number | null;
  readonly copies: number;
  readonly durability: string;
  /** The number of failed operations in all rounds. */
  readonly failedCount: number;
  /** The number of rounds in which the trial succeeded. */
  readonly rounds: number;
}

/** Ringlet's throughput ratios by peer and workload. A ratio is `null` if it was not measured. */
type Ratios = Readonly<Record<string, Readonly<Record<string, number | null>> | null>>;

/**
 * Aggregates a store's measurements into report rows.
 * @param measurements The measurements of all rounds.
 */
export function rowsOf(
  { name, copies, durability }: Store,
  measurements: readonly Measurement[],
): Row[] {
  return gatherRows(measurements).map((row) => {
    const {
      opsPerSecond: rates = [],
      cpuMicros,
      openMs,
      errorCount = [],
      ...latencies
    } = row.figures;
    const latency = (percentile: keyof Latency) => round(median(latencies[percentile]!), 3);
    return {
      name,
      // The workload is the last word of the name, because Ringlet's trials add a prefix, as in
      // `cluster put`.
      workload: row.name.split(' ').at(-1)!,
      isSteady: row.settings.state === STEADY.state,
      opsPerSecond: Math.round(median(rates)),
      min: Math.min(...rates),
      max: Math.max(...rates),
      p50Ms: latency('p50Ms'),
      p99Ms: latency('p99Ms'),
      p999Ms: latencies.p999Ms === undefined ? null : latency('p999Ms'),
      cpuMicrosPerOp: cpuMicros === undefined ? null : round(median(cpuMicros), 1),
      openMs: openMs === undefined ? null : median(openMs),
      copies,
      durability,
      failedCount: errorCount.reduce((sum, count) => sum + count, 0),
      rounds: rates.length,
    };
  });
}

/**
 * Computes the throughput ratios of all comparisons.
 * @param isSteady True to use the results after JIT warm-up, which exist only for writes.
 */
export function ratiosOf(rows: readonly Row[], isSteady: boolean): Ratios {
  const some = rows.filter((row) => row.isSteady === isSteady);
  const ratios = Object.entries(comparisons).map(([peer, parts]) => {
    const own = Object.entries(parts).map(([part, comparison]) => {
      return [part, ratioOf(comparison, some)] as const;
    });
    return [peer, own.every(([, ratio]) => ratio === null) ? null : Object.fromEntries(own)];
  });
  return Object.fromEntries(ratios);
}

function ratioOf({ workload, ringlet, store }: Comparison, rows: readonly Row[]): number | null {
  const rateOf = ({ name }: Store) =>
    rows.find((row) => row.name === name && row.workload === workload)?.opsPerSecond;
  const [own, other] = [rateOf(ringlet), rateOf(store)];
  return own === undefined || other === undefined ? null : round(own / other, 3);
}

/**
 * Checks the throughput ratios against their goals. Writes are checked both before and after JIT
 * warm-up, and a missing ratio is reported as not measured.
 */
export function checkRatios(ratio: Ratios, steady: Ratios): GoalCheck[] {
  return Object.entries(comparisons).flatMap(([peer, parts]) =>
    Object.entries(parts).flatMap(([part, { workload, ringlet, store, goal }]) => {
      if (goal === null) return [];
      const { server } = ringlet.options;
      const prefix = server === undefined ? '' : `${ringlet.name}: `;
      const what = `${prefix}${workload} throughput relative to ${store.name}`;
      const check = (ratios: Ratios, kind: string, state?: GoalCheck['state']) => {
        const name = `${kind}.${peer}.${part}`;
        const subject = state === undefined ? { name, what } : { name, what, state };
        return checkGoal({ ...subject, atLeast: goal }, ratios[peer]?.[part] ?? Number.NaN);
      };
      if (workload === 'get' || server !== undefined) return [check(ratio, 'ratio')];
      return [check(ratio, 'ratio', 'first seconds'), check(steady, 'steadyRatio', 'warmed up')];
    }),
  );
}

/** Checks the CPU time and startup time of `ringlet serve` against their goals. */
export function checkServe(rows: readonly Row[]): GoalCheck[] {
  const { store, plain, getMicros, openMs } = serveLimits;
  const rowOf = ({ name }: Store) =>
    rows.find((row) => row.name === name && row.workload === 'get');
  const own = rowOf(store);
  const microsOf = (row: Row | undefined) => row?.cpuMicrosPerOp ?? Number.NaN;
  const beyond = `${store.name}: CPU time per get in excess of a ${plain.name}, µs`;
  const start = `${store.name}: time from start to first table in excess of a ${plain.name}, ms`;
  return [
    checkGoal(
      { name: 'serve.getMicros', what: beyond, atMost: getMicros },
      round(microsOf(own) - microsOf(rowOf(plain)), 1),
    ),
    checkGoal(
      { name: 'serve.openMs', what: start, atMost: openMs },
      openMsOf(own) - openMsOf(rowOf(plain)),
    ),
  ];
}

function openMsOf(row: Row | undefined): number {
  return row?.openMs ?? Number.NaN;
}

/** Checks the CPU time and startup time of `ringlet/testing` against their goals. */
export function checkTesting(rows: readonly Row[]): GoalCheck[] {
  const { store, other, cpuRatios, openMs } = testingLimits;
  const rowOf = ({ name }: Store, workload: string) =>
    rows.find((row) => row.name === name && row.workload === workload);
  const ratios = Object.entries(cpuRatios).map(([workload, { what, atMost }]) => {
    const microsOf = (of: Store) => rowOf(of, workload)?.cpuMicrosPerOp ?? Number.NaN;
    const name = `testing.${workload}`;
    const subject = `${store.name}: CPU time to ${what}, relative to ${other.name}`;
    return checkGoal({ name, what: subject, atMost }, round(microsOf(store) / microsOf(other), 2));
  });
  const start = `${store.name}: time from import to first table, ms`;
  return [
    ...ratios,
    checkGoal(
      { name: 'testing.openMs', what: start, atMost: openMs },
      openMsOf(rowOf(store, 'table')),
    ),
  ];
}

/** Formats the rows as the lines of a text table. */
export function rowTable(rows: readonly Row[]): string[] {
  const head = [
    'store',
    'workload',
    'ops/s',
    'min to max',
    'p50/p99/p99.9 ms',
    'CPU µs/op',
    'replicas',
  ];
  const lines = rows.map((row) => [
    row.name,
    row.isSteady ? `${row.workload}, warmed up` : row.workload,
    formatCount(row.opsPerSecond),
    `${formatCount(row.min)} to ${formatCount(row.max)}`,
    [row.p50Ms, row.p99Ms, row.p999Ms].map(formatLatency).join(' / '),
    row.cpuMicrosPerOp?.toFixed(1) ?? '?',
    String(row.copies),
  ]);
  // The durability column is appended separately, because `formatTable` would right-align its text.
  const durabilities = ['an acknowledged write is', ...rows.map(({ durability }) => durability)];
  return formatTable([head, ...lines]).map((line, index) => `${line}  ${durabilities[index]}`);
}

/**
 * Formats a latency in milliseconds. In-process reads take microseconds, so they are shown as
 * `<0.01` instead of 0.00.
 */
function formatLatency(ms: number | null): string {
  if (ms === null) return '?';
  return ms < 0.01 ? '<0.01' : formatMs(ms);
}

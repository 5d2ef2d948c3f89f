/**
 * Figure 6 of the Dynamo paper (§6): the fraction of nodes whose load is more than 15% from the
 * mean, over a day.
 *
 * In the paper, the imbalance is greatest at low load, when there are few popular keys. This
 * experiment runs the same requests under several routing policies, including the paper's and
 * Ringlet's. Ringlet's policy is expected to keep the nodes balanced all day.
 */
import type { Steward } from '../../index.ts';
import { stewardOf } from '../../simulator/internal.ts';
import { round } from '../../terminal/output.ts';
import {
  type ExperimentOptions,
  type ExperimentReport,
  failedChecks,
  reportProgress,
} from './experiment.ts';
import {
  ClusterModel,
  createDayLoad,
  type DayLoad,
  HOURS_PER_INTERVAL,
  NODE_COUNT,
  type Policy,
} from './fig6-day.ts';

/**
 * A node is imbalanced if its load differs from the mean by more than this fraction of the mean.
 */
const TOLERANCE = 0.15;

/** The limits that Ringlet's policy must meet at both high and low load. */
const goal = { outOfBalance: 0.01, maxOverMean: 1.1, extraTraffic: 0.01 } as const;

/** The busiest quarter of the day counts as high load, and the quietest quarter as low load. */
const QUARTER = 1 / 4;

const policies: readonly (Omit<Policy, 'steward'> & { readonly name: string })[] = [
  { name: 'first in list', coordinator: 'first', reads: 'N' },
  { name: 'random', coordinator: 'random', reads: 'N' },
  { name: 'two choices', coordinator: 'two choices', reads: 'N' },
  { name: 'two choices, R of N', coordinator: 'two choices', reads: 'R' },
];
/** The names of the policies in the chart's legend. */
const curveNames: Readonly<Record<string, string>> = {
  'first in list': 'First replica coordinates; reads go to all N replicas',
  random: 'Random replica coordinates (the paper)',
  'two choices': 'Less loaded of two random replicas coordinates',
  'two choices, R of N': 'Less loaded of two coordinates; reads go to R replicas (Ringlet)',
};

/**
 * The routing policy and the `steward` option that real clusters use by default. Only the result of
 * this combination is checked against the load balance goal.
 */
const defaults = { policy: 'two choices, R of N', steward: 'auto' } as const;

const stewards: readonly Steward[] = ['off', 'auto', 'pinned'];

/** The load balance of one interval, or the mean over several intervals. */
interface Balance {
  /** The fraction of the nodes that are imbalanced. */
  readonly outOfBalance: number;
  readonly maxOverMean: number;
  /**
   * The median, p90 and maximum of the nodes' deviations from the mean load, as fractions of the
   * mean.
   */
  readonly deviation: { readonly median: number; readonly p90: number; readonly max: number };
}

interface DayResult {
  readonly intervals: readonly Balance[];
  readonly exchanges: number;
  readonly extraTraffic: number;
}

interface PolicyResult extends Omit<DayResult, 'intervals'> {
  readonly policy: string;
  readonly steward: Steward;
  readonly high: Balance;
  readonly low: Balance;
}

/**
 * Runs the load balance experiment, which takes about ten seconds.
 * @param peakCount The number of requests in the busiest half hour.
 */
export async function fig6(
  options: ExperimentOptions,
  peakCount = 100_000,
): Promise<ExperimentReport> {
  const workload = createDayLoad(options.seed, peakCount);
  const byLoad = [...workload.intervals.keys()].sort(
    (a, b) => workload.intervals[a]!.requests.length - workload.intervals[b]!.requests.length,
  );
  const endCount = Math.round(byLoad.length * QUARTER);
  const results: PolicyResult[] = [];
  const curves = new Map<string, readonly Balance[]>();
  for (const [index, { name, ...policy }] of policies.entries()) {
    // For a given routing policy, the result depends only on which node is the steward (the node
    // that plans partition swaps). Results are therefore cached by that node.
    const days = new Map<number | null, DayResult>();
    for (const choice of stewards) {
      const steward = stewardOf(workload.ring.members, choice, () => true);
      const onProgress = (fraction: number) =>
        options.onProgress((index + (days.size + fraction) / 2) / policies.length);
      const day =
        days.get(steward) ??
        (await simulateDay(workload, { ...policy, steward }, { ...options, onProgress }));
      days.set(steward, day);
      const { intervals, exchanges, extraTraffic } = day;
      const meanOf = (positions: number[]) => meanBalance(positions.map((at) => intervals[at]!));
      const [high, low] = [meanOf(byLoad.slice(-endCount)), meanOf(byLoad.slice(0, endCount))];
      results.push({ policy: name, steward: choice, high, low, exchanges, extraTraffic });
      if (choice === (name === defaults.policy ? defaults.steward : 'off')) {
        curves.set(name, intervals);
      }
    }
  }
  const fractions = workload.intervals.map(({ fraction }) => fraction);
  const pointsOf = (shares: number[]) =>
    shares.map((share, index) => [index * HOURS_PER_INTERVAL, 100 * share] as const);
  return {
    table: tableOf(results),
    notes: [
      'steward: the node that runs the balancer, which is absent (off), elected (auto) or fixed (pinned)',
      'high, low: the busiest and the quietest quarter of the day',
      'imbalanced %: nodes whose load is more than 15% from the mean',
      'max/mean: load of the busiest node relative to the mean',
      "p90 dev %: 90th percentile of the nodes' deviation from the mean load",
      'swaps, traffic %: partition swaps by the steward, and the extra messages they cause',
    ],
    csv: csvOf(fractions, curves),
    chart: {
      title: `Nodes more than 15% from the mean load, over a day, ${NODE_COUNT} nodes, N=3`,
      x: { label: 'Time of day (hours)', scale: 'linear' },
      y: { label: 'Imbalanced nodes (%); load (%)', scale: 'linear' },
      series: [
        ...[...curves].map(([name, intervals]) => ({
          name: curveNames[name]!,
          points: pointsOf(intervals.map(({ outOfBalance }) => outOfBalance)),
          hasMarks: true,
        })),
        { name: 'Load (% of peak)', points: pointsOf(fractions) },
      ],
    },
    result: { nodes: NODE_COUNT, tolerance: TOLERANCE, goal, policies: results },
    deviations: results
      .filter(({ policy, steward }) => policy === defaults.policy && steward === defaults.steward)
      .flatMap(deviationsOf),
  };
}

async function simulateDay(
  { ring, intervals }: DayLoad,
  policy: Policy,
  options: ExperimentOptions,
): Promise<DayResult> {
  const cluster = new ClusterModel(ring, policy, options.seed);
  const balances: Balance[] = [];
  for (const interval of intervals) {
    balances.push(balanceOf(cluster.runInterval(interval)));
    await reportProgress(options, balances.length / intervals.length);
  }
  const { exchanges, extraTraffic } = cluster;
  return { intervals: balances, exchanges, extraTraffic: round(extraTraffic, 4) };
}

function balanceOf(work: Float64Array): Balance {
  const mean = work.reduce((sum, amount) => sum + amount, 0) / work.length;
  const deviations = work.map((amount) => Math.abs(amount / mean - 1)).sort();
  return {
    outOfBalance: deviations.filter((deviation) => deviation > TOLERANCE).length / work.length,
    maxOverMean: Math.max(...work) / mean,
    deviation: {
      median: deviations[Math.floor(work.length / 2)]!,
      p90: deviations[Math.floor(work.length * 0.9)]!,
      max: deviations.at(-1)!,
    },
  };
}

function meanBalance(balances: readonly Balance[]): Balance {
  const mean = (pick: (balance: Balance) => number) =>
    round(balances.reduce((sum, balance) => sum + pick(balance), 0) / balances.length, 4);
  return {
    outOfBalance: mean(({ outOfBalance }) => outOfBalance),
    maxOverMean: mean(({ maxOverMean }) => maxOverMean),
    deviation: {
      median: mean(({ deviation }) => deviation.median),
      p90: mean(({ deviation }) => deviation.p90),
      max: mean(({ deviation }) => deviation.max),
    },
  };
}

function percent(fraction: number): string {
  return (100 * fraction).toFixed(1);
}

function tableOf(results: readonly PolicyResult[]): string[][] {
  const columnsOf = ({ outOfBalance, maxOverMean, deviation }: Balance) => [
    percent(outOfBalance),
    maxOverMean.toFixed(3),
    percent(deviation.p90),
  ];
  const ends = ['high', 'low'].flatMap((end) => [`${end}: imbalanced %`, 'max/mean', 'p90 dev %']);
  return [
    ['policy', 'steward', ...ends, 'swaps', 'traffic %'],
    ...results.map(({ policy, steward, high, low, exchanges, extraTraffic }) => [
      ...[policy, steward, ...columnsOf(high), ...columnsOf(low)],
      ...[`${exchanges}`, percent(extraTraffic)],
    ]),
  ];
}

function csvOf(
  fractions: readonly number[],
  curves: ReadonlyMap<string, readonly Balance[]>,
): string[][] {
  return [
    [
      'hour',
      'load',
      ...[...curves.keys()].flatMap((name) => [`${name}: out`, `${name}: max/mean`]),
    ],
    ...fractions.map((fraction, index) => [
      `${index * HOURS_PER_INTERVAL}`,
      fraction.toFixed(3),
      ...[...curves.values()].flatMap((intervals) => {
        const { outOfBalance, maxOverMean } = intervals[index]!;
        return [outOfBalance.toFixed(3), maxOverMean.toFixed(3)];
      }),
    ]),
  ];
}

function deviationsOf({ high, low, extraTraffic }: PolicyResult): string[] {
  const checkEnd = (end: string, { outOfBalance, maxOverMean }: Balance): [boolean, string][] => [
    [
      outOfBalance > goal.outOfBalance,
      `At ${end} load, ${percent(outOfBalance)}% of the nodes are imbalanced; expected at most ${percent(goal.outOfBalance)}%.`,
    ],
    [
      maxOverMean > goal.maxOverMean,
      `At ${end} load, the busiest node has ${maxOverMean.toFixed(2)}× the mean load; expected at most ${goal.maxOverMean}×.`,
    ],
  ];
  return failedChecks(...checkEnd('high', high), ...checkEnd('low', low), [
    extraTraffic > goal.extraTraffic,
    `Balancing adds ${percent(extraTraffic)}% more messages; expected at most ${percent(goal.extraTraffic)}%.`,
  ]);
}

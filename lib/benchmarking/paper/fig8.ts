/**
 * Figure 8 of the Dynamo paper (§6.2): the load balancing efficiency of the partitioning
 * strategies, as a function of the size of the membership metadata on each node.
 *
 * All keys are assumed to be equally popular, so the load of a node is the fraction of the hash
 * space that it stores.
 */

import { Prng } from '../../core/base/prng.ts';
import { placePartitions } from '../../simulator/internal.ts';
import { round } from '../../terminal/output.ts';
import type { Point, Series } from '../charts/line-chart.ts';
import { type ExperimentOptions, type ExperimentReport, reportProgress } from './experiment.ts';
import {
  dealOut,
  type Partitioning,
  partitionByOwners,
  partitionByTokens,
  partitionEvenly,
  storedFractions,
} from './strategies.ts';

/** The number of nodes and the replication factor, which the paper calls S and N. */
const NODE_COUNT = 30;
const REPLICATION_FACTOR = 3;

/**
 * The number of partitions (Q) of strategy 2. The paper does not give it, but with this value the
 * curve bends where the paper's curve does.
 */
const PARTITION_COUNT = 1024;

/**
 * The metadata sizes to measure, in tokens or partitions. They range from 2 to 1,024 times the
 * number of nodes.
 */
const metadataSizes = Array.from({ length: 10 }, (_, index) => 2 * NODE_COUNT * 2 ** index);

/**
 * The minimum total number of tokens in the rings of one data point. Small rings vary more, so more
 * of them are averaged.
 */
const TOKEN_COUNT_MIN = 60_000;

/**
 * The allowed difference from the paper for strategies 1 and 3. The paper's values were read from
 * its printed figure.
 */
const TOLERANCE = 0.03;

interface Strategy {
  /** The number of the strategy in the paper. */
  readonly strategy: 1 | 2 | 3 | 'ringlet';
  readonly name: string;
  readonly partition: (metadata: number, seed: number) => Partitioning;
  /**
   * The paper's efficiency for each of the {@link metadataSizes}, or `null` if the strategy is not
   * in the paper.
   */
  readonly paper: readonly number[] | null;
}

const strategies: readonly Strategy[] = [
  {
    strategy: 1,
    name: 'Strategy 1: T random tokens per node, partition by token value',
    partition: (tokenCount, seed) => partitionByTokens({ nodeCount: NODE_COUNT, tokenCount, seed }),
    paper: [0.52, 0.61, 0.69, 0.76, 0.82, 0.87, 0.91, 0.93, 0.95, 0.96],
  },
  {
    strategy: 2,
    name: `Strategy 2: T random tokens per node, ${PARTITION_COUNT} equal partitions`,
    partition: (tokenCount, seed) =>
      partitionEvenly({ nodeCount: NODE_COUNT, tokenCount, partitionCount: PARTITION_COUNT, seed }),
    paper: [0.53, 0.61, 0.7, 0.76, 0.82, 0.85, 0.88, 0.87, 0.85, 0.84],
  },
  {
    strategy: 3,
    name: 'Strategy 3: equal partitions, the same number for each node, at random',
    partition: (partitionCount, seed) =>
      partitionByOwners(dealOut(NODE_COUNT, partitionCount, new Prng(seed))),
    paper: [0.86, 0.87, 0.9, 0.92, 0.94, 0.96, 0.97, 0.98, 0.98, 0.99],
  },
  {
    strategy: 'ringlet',
    name: 'Ringlet: equal partitions, a power of two, neighbors on distinct nodes',
    partition: (metadata) =>
      partitionByOwners(
        placePartitions({
          weights: new Array<number>(NODE_COUNT).fill(1),
          partitionCount: 2 ** Math.round(Math.log2(metadata)),
          replicationFactor: REPLICATION_FACTOR,
        }),
      ),
    paper: null,
  },
];

interface Efficiency {
  readonly metadata: number;
  readonly efficiency: number;
  readonly paper: number | null;
}

interface Curve extends Pick<Strategy, 'strategy' | 'name'> {
  readonly points: readonly Efficiency[];
}

/**
 * Runs the partitioning experiment, which takes about two seconds.
 * @param ringCountMin The minimum number of random rings that are averaged for each data point.
 */
export async function fig8(
  options: ExperimentOptions,
  ringCountMin = 60,
): Promise<ExperimentReport> {
  const curves = await measure(options, ringCountMin);
  return {
    table: tableOf(curves),
    chart: {
      title: `Partitioning strategies: load balancing efficiency, ${NODE_COUNT} nodes, N=${REPLICATION_FACTOR}`,
      x: { label: 'Metadata at each node (tokens or partitions)', scale: 'logarithmic' },
      y: { label: 'Efficiency (mean load / maximum load)', scale: 'linear' },
      series: curves.map(seriesOf),
      referenceName: 'The Dynamo paper (values read from Figure 8)',
    },
    result: { nodes: NODE_COUNT, replicationFactor: REPLICATION_FACTOR, strategies: curves },
    deviations: curves.flatMap(deviationsOf),
  };
}

async function measure(options: ExperimentOptions, ringCountMin: number): Promise<Curve[]> {
  const curves: Curve[] = [];
  for (const strategy of strategies) {
    // All strategies get the same seeds, so strategies 1 and 2 have the same tokens.
    const random = new Prng(options.seed);
    const points: Efficiency[] = [];
    for (const [index, metadata] of metadataSizes.entries()) {
      // Ringlet's placement does not depend on the seed, so one ring is enough.
      const randomCount = Math.max(ringCountMin, Math.ceil(TOKEN_COUNT_MIN / metadata));
      const ringCount = strategy.strategy === 'ringlet' ? 1 : randomCount;
      let sum = 0;
      for (let ring = 0; ring < ringCount; ring++)
        sum += efficiencyOf(strategy.partition(metadata, random.uint32()));
      const efficiency = round(sum / ringCount, 3);
      points.push({ metadata, efficiency, paper: strategy.paper?.[index] ?? null });
      const doneCount = curves.length + points.length / metadataSizes.length;
      await reportProgress(options, doneCount / strategies.length);
    }
    curves.push({ strategy: strategy.strategy, name: strategy.name, points });
  }
  return curves;
}

function efficiencyOf(partitioning: Partitioning): number {
  const loads = storedFractions(partitioning, NODE_COUNT, REPLICATION_FACTOR);
  return REPLICATION_FACTOR / NODE_COUNT / Math.max(...loads);
}

function tableOf(curves: readonly Curve[]): string[][] {
  const columns = curves.flatMap(({ strategy, points }) => {
    const efficiencies = points.map(({ efficiency }) => efficiency.toFixed(3));
    if (strategy === 'ringlet') return [['ringlet', ...efficiencies]];
    const paper = points.map((point) => point.paper!.toFixed(2));
    return [
      [`strategy ${strategy}`, ...efficiencies],
      [`paper ${strategy}`, ...paper],
    ];
  });
  const rows = ['metadata', ...metadataSizes.map(String)];
  return rows.map((first, row) => [first, ...columns.map((column) => column[row]!)]);
}

function seriesOf({ name, points }: Curve): Series {
  const reference = points.flatMap(({ metadata, paper }): Point[] =>
    paper === null ? [] : [[metadata, paper]],
  );
  return {
    name,
    points: points.map(({ metadata, efficiency }) => [metadata, efficiency]),
    hasMarks: true,
    reference,
  };
}

/**
 * Compares a curve with the paper's. Strategy 2 is not checked, because it depends on a partition
 * count that the paper does not give.
 */
function deviationsOf({ strategy, points }: Curve): string[] {
  if (strategy === 2) return [];
  return points
    .filter(({ efficiency, paper }) => Math.abs(efficiency - (paper ?? efficiency)) > TOLERANCE)
    .map(
      ({ metadata, efficiency, paper }) =>
        `Strategy ${strategy} with metadata size ${metadata} has an efficiency of ${efficiency}; the paper has ${paper}.`,
    );
}

/**
 * Partition placement, which decides the node that owns each of the ring's Q equal partitions
 * (Dynamo §4.2, §4.3, §4.6, §6.2 strategy 3).
 *
 * The racks are arranged on the ring first, and then the nodes of each rack on that rack's
 * partitions. A node without a rack counts as its own rack.
 *
 * Invariants:
 * 1. Every partition has an owner. A node's number of partitions is proportional to its weight,
 *    rounded up or down.
 * 2. Any N consecutive partitions, including the wraparound, belong to N distinct nodes and N
 *    distinct racks if there are enough of them. Otherwise, as few partitions as possible violate
 *    this spacing.
 * 3. The number of partitions that change owner is close to the minimum (see
 *    `lib/core/ring/arrangement.ts`).
 * 4. The result is deterministic.
 */
import { NODE_COUNT_MAX } from '../base/address.ts';
import { assert } from '../base/assert.ts';
import { arrange, UNASSIGNED } from './arrangement.ts';
import { divide, roundShares } from './quota.ts';
import { countCrowded } from './spacing.ts';

/** The maximum number of partitions in a ring. */
export const PARTITION_COUNT_MAX = 65_536;

/** The largest weight of a node. */
const WEIGHT_MAX = 1e9;

interface PlacementOptions {
  /**
   * The weight of each node, from 0 to {@link WEIGHT_MAX}. At least one must be positive, and a
   * node with weight 0 owns nothing.
   */
  readonly weights: readonly number[];
  /** The name of each node's rack. A node with `null` or without an entry is its own rack. */
  readonly racks?: readonly (string | null)[];
  /** The number of partitions (Q), from 1 to {@link PARTITION_COUNT_MAX}. */
  readonly partitionCount: number;
  /**
   * The replication factor (N), at least 1. If it exceeds the number of nodes, the number of nodes
   * is used as the spacing instead.
   */
  readonly replicationFactor: number;
  /** The previous owner of each partition. It is absent for a new ring. */
  readonly before?: Uint16Array;
}

/** A group of nodes that may fail together, so that their partitions should be spaced apart. */
interface Rack {
  readonly nodes: readonly number[];
  readonly weight: number;
}

/**
 * Returns the owner of each partition, as the index of a node in `weights`.
 *
 * To keep its partitions spaced, a node or a rack owns at most `floor(Q / N)` of them. Any excess
 * that its weight would give it is distributed to the others by weight. If partitions remain even
 * then, all nodes own the same number, plus or minus one.
 */
export function placePartitions(options: PlacementOptions): Uint16Array {
  checkOptions(options);
  const { weights, partitionCount, replicationFactor } = options;
  const racks = racksOf(options);
  const nodeCount = weights.filter((weight) => weight > 0).length;
  const nodeDistance = Math.min(replicationFactor, nodeCount, partitionCount);
  const owners = placeInRacks(options, racks, nodeDistance);
  if (racks.length === nodeCount) return owners;
  // Keeping racks apart can put one node's partitions too close together. Replicas on distinct
  // nodes matter more than distinct racks, so racks are ignored in that case.
  const crowdedCount = crowdedCountMin(nodeCount, partitionCount, nodeDistance);
  if (countCrowded(owners, nodeDistance) <= crowdedCount) return owners;
  const { racks: _, ...rackless } = options;
  return placeInRacks(rackless, racksOf(rackless), nodeDistance);
}

/**
 * Returns the lowest number of crowded partitions that a placement can achieve. A partition is
 * crowded if its owner's next partition is fewer than `distance` steps ahead on the ring.
 */
export function crowdedCountMin(
  ownerCount: number,
  partitionCount: number,
  distance: number,
): number {
  return Math.max(0, partitionCount - ownerCount * Math.floor(partitionCount / distance));
}

function placeInRacks(
  options: PlacementOptions,
  racks: readonly Rack[],
  nodeDistance: number,
): Uint16Array {
  const { weights, partitionCount, replicationFactor, before = null } = options;
  const rackDistance = Math.min(replicationFactor, racks.length, partitionCount);
  const quotas = quotasOf(options, racks, nodeDistance, rackDistance);

  const rackOf = new Uint16Array(weights.length).fill(UNASSIGNED);
  for (const [rack, { nodes }] of racks.entries()) for (const node of nodes) rackOf[node] = rack;
  const rackOwners = arrange(
    {
      partitionCount,
      partitions: Array.from({ length: partitionCount }, (_, partition) => partition),
      quotas: racks.map(({ nodes }) => nodes.reduce((sum, node) => sum + quotas[node]!, 0)),
      distance: rackDistance,
      seatDistance: rackDistance,
    },
    before?.map((node) => rackOf[node] ?? UNASSIGNED) ?? null,
  );
  const owners = new Uint16Array(partitionCount);
  const partitions = racks.map((): number[] => []);
  for (const [partition, rack] of rackOwners.entries()) partitions[rack]!.push(partition);
  for (const [rack, { nodes }] of racks.entries()) {
    const seats = {
      partitionCount,
      partitions: partitions[rack]!,
      quotas: nodes.map((node) => quotas[node]!),
      distance: nodeDistance,
      seatDistance: Math.ceil(nodeDistance / rackDistance),
    };
    if (seats.partitions.length === 0) continue;
    const own = nodes.length === 1 ? null : arrange(seats, before && indexesIn(nodes, before));
    for (const partition of seats.partitions) owners[partition] = nodes[own?.[partition] ?? 0]!;
  }
  return owners;
}

function checkOptions({ weights, racks, ...options }: PlacementOptions): void {
  const { partitionCount, replicationFactor, before } = options;
  assert(Number.isInteger(partitionCount), 'number of partitions');
  assert(partitionCount >= 1 && partitionCount <= PARTITION_COUNT_MAX, 'number of partitions');
  assert(Number.isInteger(replicationFactor) && replicationFactor >= 1, 'replication factor');
  assert(weights.length <= NODE_COUNT_MAX, 'number of nodes');
  assert(racks === undefined || racks.length === weights.length, 'number of racks');
  assert(before === undefined || before.length === partitionCount, 'number of owners');
  assert(
    weights.every((weight) => weight >= 0 && weight <= WEIGHT_MAX),
    'weight',
  );
  assert(
    weights.some((weight) => weight > 0),
    'a ring has a node',
  );
}

/** Returns the racks that have a node with positive weight, ordered by their first such node. */
function racksOf({ weights, racks = [] }: PlacementOptions): Rack[] {
  const groups = new Map<string | number, number[]>();
  for (const [node, weight] of weights.entries()) {
    if (weight === 0) continue;
    const name = racks[node] ?? node;
    const group = groups.get(name);
    if (group === undefined) groups.set(name, [node]);
    else group.push(node);
  }
  return [...groups.values()].map((nodes) => ({
    nodes,
    weight: nodes.reduce((sum, node) => sum + weights[node]!, 0),
  }));
}

/** Returns the number of partitions for each node. The numbers sum to `partitionCount`. */
function quotasOf(
  { weights, partitionCount, before }: PlacementOptions,
  racks: readonly Rack[],
  nodeDistance: number,
  rackDistance: number,
): number[] {
  const counts = new Array<number>(weights.length).fill(0);
  for (const owner of before ?? []) if (owner < counts.length) counts[owner]!++;
  const nodeMax = Math.floor(partitionCount / nodeDistance);
  const rackMax = Math.floor(partitionCount / rackDistance);
  const rackClaims = racks.map(({ nodes, weight }) => {
    const max = nodes.length * nodeMax;
    return { weight, maxima: [Math.min(rackMax, max), max], size: nodes.length };
  });
  const rackShares = divide(partitionCount, rackClaims);
  const rackCounts = racks.map(({ nodes }) => nodes.reduce((sum, node) => sum + counts[node]!, 0));
  const rackWeights = racks.map(({ weight }) => weight);
  const rackQuotas = roundShares(rackShares, partitionCount, rackCounts, rackWeights);

  const quotas = new Array<number>(weights.length).fill(0);
  for (const [rack, { nodes }] of racks.entries()) {
    const nodeWeights = nodes.map((node) => weights[node]!);
    const claims = nodeWeights.map((weight) => ({ weight, maxima: [nodeMax], size: 1 }));
    const nodeCounts = nodes.map((node) => counts[node]!);
    const shares = divide(rackShares[rack]!, claims);
    const nodeQuotas = roundShares(shares, rackQuotas[rack]!, nodeCounts, nodeWeights);
    for (const [index, node] of nodes.entries()) quotas[node] = nodeQuotas[index]!;
  }
  return quotas;
}

/** Converts each partition's owner to its index in `nodes`. */
function indexesIn(nodes: readonly number[], owners: Uint16Array): Uint16Array {
  const indexes = new Map(nodes.map((node, index) => [node, index]));
  return owners.map((node) => indexes.get(node) ?? UNASSIGNED);
}

/**
 * `plan.preview()`: computes which replicas a ring change would move, how balanced the result would
 * be, and why a plan is invalid. These are pure functions of two rings and the nodes' sizes.
 */
import type { ActorAddress, PartitionId } from '../../core/base/address.ts';
import { zoneShares } from '../../core/config/local-quorums.ts';
import type { Replication } from '../../core/config/replication.ts';
import { zonesOf } from '../../core/config/zones.ts';
import { describeEmptyNodes } from '../../core/ring/empty-nodes.ts';
import { PreferenceLists } from '../../core/ring/preference-lists.ts';
import { type Ring, ringBalance } from '../../core/ring/ring.ts';

/** Describes one replica of a partition that moves to another node. */
export interface RingMove {
  /** The partition's number, starting at 0. */
  readonly partition: number;
  /** The id of the node that gives up the replica, or `null` if the partition gains a replica. */
  readonly from: string | null;
  /** The id of the node that receives the replica. */
  readonly to: string;
}

/**
 * A pair of values that shows how a planned membership change would affect one measurement, such as
 * the number of partitions on a node.
 */
export interface BeforeAfter {
  /**
   * The measurement for the cluster as it will be if the plan is not committed, once any membership
   * changes already in progress have finished.
   */
  readonly before: number;
  /** The measurement for the cluster as it will be after the plan has been applied. */
  readonly after: number;
}

/** The result of `plan.preview()`: what a plan would change, and whether it can be committed. */
export interface RingPreview {
  /** The number of partitions that each node replicates, before and after the plan. */
  readonly members: readonly ({
    readonly id: string;
  } & BeforeAfter)[];
  /** The partition replicas that would move. */
  readonly moves: readonly RingMove[];
  /**
   * The theoretical minimum number of partition replicas that must move to reach the planned
   * distribution. Compare it with the length of `moves` to see how efficient the plan is.
   */
  readonly moveCountMin: number;
  /** The estimated number of records that would move, based on what the nodes store now. */
  readonly recordCount: number;
  /** The estimated size of the records that would move, in bytes. */
  readonly recordBytes: number;
  /**
   * How evenly partitions are spread: the highest ratio of a node's partitions to its fair share by
   * weight. 1 is perfectly balanced.
   */
  readonly balance: BeforeAfter;
  /**
   * The fraction of partitions whose replicas are spread over as many racks as possible, from 0 to
   * 1.
   */
  readonly rackSpread: BeforeAfter;
  /**
   * The ids of members that are down. The change cannot take effect until they are up again or have
   * been removed.
   */
  readonly waitsFor: readonly string[];
  /** The reasons why the plan cannot be committed. Empty if it can be. */
  readonly problems: readonly string[];
  /**
   * Drawbacks that do not prevent the commit, with remedies: nodes that would hold no data, a single
   * node that grows without gaining replicas, or a removal that can lose writes.
   */
  readonly warnings: readonly string[];
}

interface PreviewScope {
  readonly before: Ring;
  readonly after: Ring;
  readonly replication: Replication;
  readonly nameOf: (address: ActorAddress) => string;
  /** The nodes that the plan removes. */
  readonly removed: readonly ActorAddress[];
  /**
   * The ring that is currently in effect, whose replica nodes have every acknowledged write. In
   * contrast, {@link before} includes pending changes, so its replica nodes may still be receiving
   * their data.
   */
  readonly settled: Ring;
  /** Previously removed nodes that are still replica nodes in the current ring. */
  readonly gone: readonly ActorAddress[];
  readonly waitsFor: readonly string[];
  /** The number and total size of the records on each node. */
  readonly sizes: ReadonlyMap<ActorAddress, { readonly count: number; readonly bytes: number }>;
  /** The problems that were found while the plan's steps were applied. */
  readonly problems: readonly string[];
}

export function previewOf(scope: PreviewScope): RingPreview {
  const { before, after, nameOf, sizes, replication } = scope;
  const { n } = replication;
  const [old, next] = [replicaSetsOf(before, n), replicaSetsOf(after, n)];
  const moves = movesOf(old, next);
  let [recordCount, recordBytes] = [0, 0];
  for (const { partition, from } of moves) {
    const source = from ?? old.lists[partition]![0]!;
    const size = sizes.get(source) ?? { count: 0, bytes: 0 };
    recordCount += size.count / old.countOf(source);
    recordBytes += size.bytes / old.countOf(source);
  }
  const nodes = [...new Set([...before.members, ...after.members].map((m) => m.address))];
  const members = nodes.map((node) => ({
    id: nameOf(node),
    before: old.countOf(node),
    after: next.countOf(node),
  }));
  return {
    members,
    moves: moves.map((move) => describeMove(move, nameOf)),
    moveCountMin: members.reduce((sum, m) => sum + Math.max(0, m.after - m.before), 0),
    recordCount: Math.ceil(recordCount),
    recordBytes: Math.ceil(recordBytes),
    balance: { before: ringBalance(before).maxToMean, after: ringBalance(after).maxToMean },
    rackSpread: { before: spreadOf(before, old.lists), after: spreadOf(after, next.lists) },
    waitsFor: scope.waitsFor,
    problems: [...scope.problems, ...shortages(scope), ...zoneShortages(scope), ...losses(scope)],
    warnings: [
      describeEmptyNodes(after, 'would'),
      describeSingleReplica(scope),
      describeWritesAtRisk(scope),
    ].filter((warning) => warning !== null),
  };
}

/** Returns the partition replicas that move from one ring to the other. */
export function movesBetween(
  before: Ring,
  after: Ring,
  { n }: Replication,
  nameOf: (address: ActorAddress) => string,
): RingMove[] {
  const moves = movesOf(replicaSetsOf(before, n), replicaSetsOf(after, n));
  return moves.map((move) => describeMove(move, nameOf));
}

interface Move {
  readonly partition: number;
  readonly from: ActorAddress | null;
  readonly to: ActorAddress;
}

function movesOf(old: ReplicaSets, next: ReplicaSets): Move[] {
  return next.lists.flatMap((owners, partition) => {
    const past = old.lists[partition]!;
    const lost = past.filter((node) => !owners.includes(node));
    const gained = owners.filter((node) => !past.includes(node));
    return gained.map((to) => ({ partition, from: lost.shift() ?? null, to }));
  });
}

function describeMove(
  { partition, from, to }: Move,
  nameOf: (address: ActorAddress) => string,
): RingMove {
  return { partition, from: from === null ? null : nameOf(from), to: nameOf(to) };
}

type Lists = readonly (readonly ActorAddress[])[];

interface ReplicaSets {
  readonly lists: Lists;
  readonly countOf: (node: ActorAddress) => number;
}

function replicaSetsOf(ring: Ring, n: number): ReplicaSets {
  const preferences = new PreferenceLists(ring);
  const lists = Array.from({ length: ring.partitionCount }, (_, partition) =>
    preferences.of(partition as PartitionId, n),
  );
  const counts = new Map<ActorAddress, number>();
  for (const node of lists.flat()) counts.set(node, (counts.get(node) ?? 0) + 1);
  return { lists, countOf: (node) => counts.get(node) ?? 0 };
}

function spreadOf({ members }: Ring, lists: Lists): number {
  const racks = new Map(members.map(({ address, rack }) => [address, rack ?? address]));
  const rackCount = new Set(members.filter((m) => m.weight > 0).map((m) => racks.get(m.address)))
    .size;
  const isSpread = (list: readonly ActorAddress[]) =>
    new Set(list.map((node) => racks.get(node))).size === Math.min(list.length, rackCount);
  return lists.filter(isSpread).length / lists.length;
}

function shortages({ before, after, replication: { n, r, w } }: PreviewScope): string[] {
  const [old, count] = [before, after].map(
    ({ members }) => members.filter(({ weight }) => weight > 0).length,
  ) as [number, number];
  if (count >= old) return [];
  const left = count === 1 ? 'only 1 node would remain' : `only ${count} nodes would remain`;
  const needs = Object.entries({ N: n, R: r, W: w }).filter(([, needed]) => needed > count);
  return needs.map(([name, needed]) => `${left}, which is too few for ${name}=${needed}`);
}

/** Reports the zones that could no longer meet the cluster's local quorums. */
function zoneShortages({ after, replication: { n, r, w, local } }: PreviewScope): string[] {
  if (local !== true) return [];
  if (zonesOf(after.members).size === 0) {
    return ["the cluster's local quorums require every node to be in a zone"];
  }
  return [...zoneShares(n, after.members).counts]
    .filter(([, count]) => count < Math.max(r, w))
    .map(
      ([zone, count]) =>
        `${zone} would have only ${count} of a key's ${n} replicas, which is too few for the local R=${r} and W=${w}`,
    );
}

/**
 * Reports a problem if the plan would remove the last replicas of a partition. A removed node
 * cannot hand over its data, and a future replica node may not have it yet.
 */
function losses({ settled, gone, removed, nameOf, replication }: PreviewScope): string[] {
  if (removed.length === 0) return [];
  const lost = [...gone, ...removed];
  const { lists } = replicaSetsOf(settled, replication.n);
  const isLost = (list: readonly ActorAddress[]) =>
    list.every((node) => lost.includes(node)) && list.some((node) => removed.includes(node));
  const count = lists.filter(isLost).length;
  if (count === 0) return [];
  const [who, earlier] = [lost, gone].map((nodes) => nodes.map(nameOf).join(', '));
  const advice =
    gone.length === 0
      ? 'use leave() instead of remove() for at least one of them'
      : `wait until the other nodes have rebuilt the replicas of ${earlier}`;
  return [
    `${count} partitions would be lost, because all of their replicas are on ${who} (${advice})`,
  ];
}

/** Warns if a partition would keep only a minority of its replicas, which may lack acknowledged writes. */
function describeWritesAtRisk({
  settled,
  gone,
  removed,
  nameOf,
  replication,
}: PreviewScope): string | null {
  if (removed.length === 0) return null;
  const lost = [...gone, ...removed];
  const isAtRisk = (list: readonly ActorAddress[]): boolean => {
    const count = list.filter((node) => lost.includes(node)).length;
    return (
      count > list.length / 2 && count < list.length && list.some((node) => removed.includes(node))
    );
  };
  if (!replicaSetsOf(settled, replication.n).lists.some(isAtRisk)) return null;
  return `Acknowledged writes can be lost, because some partitions have a majority of their replicas on ${lost.map(nameOf).join(', ')}. If a node can still run, use \`leave\` instead of \`remove\`.`;
}

/** Warns when a single node with N=1 gets its first peers, which usually are meant to add redundancy. */
function describeSingleReplica({ before, after, replication }: PreviewScope): string | null {
  if (replication.n > 1 || before.members.length > 1) return null;
  if (after.members.filter(({ weight }) => weight > 0).length < 2) return null;
  return 'Each key would still have one replica, because the cluster keeps its replication factor of 1. To raise it, see node_modules/ringlet/docs/export.md#copy-a-data-directory.';
}

/**
 * `plan.preview()`: what a change of the ring would do. Tells which copies move, how evenly
 * partitions are spread afterwards, and why a plan is impossible. These are pure functions of two
 * rings and of what the nodes hold.
 */
import type { ActorAddress, PartitionId } from '../../base/address.ts';
import type { Replication } from '../../config.ts';
import { PreferenceLists, type Ring, ringBalance } from '../../ring/ring.ts';

/** A copy of a partition that moves to another node. */
export interface RingMove {
  /** The partition's number, from 0. */
  readonly partition: number;
  /** The node that gives the copy up; `null` if the partition gets one more copy. */
  readonly from: string | null;
  /** The node that gets the copy. */
  readonly to: string;
}

/** A figure for the ring before and after a plan. */
export interface BeforeAfter {
  /** When the changes that are already under way are done. */
  readonly before: number;
  /** When the plan is done as well. */
  readonly after: number;
}

/** The result of `plan.preview()`. */
export interface RingPreview {
  /** For each node, the partitions of which it keeps a copy. */
  readonly members: readonly ({
    readonly id: string;
  } & BeforeAfter)[];
  /** Copies of partitions that move. */
  readonly moves: readonly RingMove[];
  /** The fewest moves that could give each node as many copies as it will have. */
  readonly moveCountMin: number;
  /** Records that move, estimated from what the nodes hold now. */
  readonly recordCount: number;
  /** Bytes of these records, estimated in the same way. */
  readonly recordBytes: number;
  /** The greatest ratio of what a node owns to its share by weight. 1 is perfect. */
  readonly balance: BeforeAfter;
  /** Share of the partitions whose copies are in as many racks as possible, from 0 to 1. */
  readonly rackSpread: BeforeAfter;
  /** Members that are down. Nothing comes into force before they have returned or are removed. */
  readonly waitsFor: readonly string[];
  /** Why the plan cannot be committed. Empty if it can. */
  readonly problems: readonly string[];
}

interface PreviewScope {
  readonly before: Ring;
  readonly after: Ring;
  readonly replication: Replication;
  readonly nameOf: (address: ActorAddress) => string;
  /** Nodes that the plan removes. */
  readonly removed: readonly ActorAddress[];
  /**
   * The ring in force. Its owners hold every acknowledged write, while those of {@link before} may
   * still be getting theirs.
   */
  readonly settled: Ring;
  /** Nodes that were removed earlier and are still owners by the ring in force. */
  readonly gone: readonly ActorAddress[];
  readonly waitsFor: readonly string[];
  /** Records and bytes that each node holds. */
  readonly sizes: ReadonlyMap<ActorAddress, { readonly count: number; readonly bytes: number }>;
  /** Problems that were found when the changes were applied one after the other. */
  readonly problems: readonly string[];
}

export function previewOf(scope: PreviewScope): RingPreview {
  const { before, after, nameOf, sizes, replication } = scope;
  const { n } = replication;
  const [old, next] = [copiesOf(before, n), copiesOf(after, n)];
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
    problems: [...scope.problems, ...shortages(scope), ...losses(scope)],
  };
}

/** The copies that move between two rings. */
export function movesBetween(
  before: Ring,
  after: Ring,
  { n }: Replication,
  nameOf: (address: ActorAddress) => string,
): RingMove[] {
  const moves = movesOf(copiesOf(before, n), copiesOf(after, n));
  return moves.map((move) => describeMove(move, nameOf));
}

interface Move {
  readonly partition: number;
  readonly from: ActorAddress | null;
  readonly to: ActorAddress;
}

function movesOf(old: Copies, next: Copies): Move[] {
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

interface Copies {
  readonly lists: Lists;
  readonly countOf: (node: ActorAddress) => number;
}

function copiesOf(ring: Ring, n: number): Copies {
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
  const left = count === 1 ? '1 node would be left' : `${count} nodes would be left`;
  const needs = Object.entries({ N: n, R: r, W: w }).filter(([, needed]) => needed > count);
  return needs.map(([name, needed]) => `${left}, too few for ${name}=${needed}`);
}

/**
 * Refuses to remove the last copies of a partition. A removed node cannot give its copies to
 * others, and a node that is yet to become an owner may not have them.
 */
function losses({ settled, gone, removed, nameOf, replication }: PreviewScope): string[] {
  if (removed.length === 0) return [];
  const lost = [...gone, ...removed];
  const { lists } = copiesOf(settled, replication.n);
  const isLost = (list: readonly ActorAddress[]) =>
    list.every((node) => lost.includes(node)) && list.some((node) => removed.includes(node));
  const count = lists.filter(isLost).length;
  if (count === 0) return [];
  const [who, earlier] = [lost, gone].map((nodes) => nodes.map(nameOf).join(', '));
  const advice =
    gone.length === 0
      ? 'let one leave instead'
      : `wait until the others have made up for ${earlier}`;
  return [`all copies of ${count} partitions are at ${who}: ${advice}`];
}

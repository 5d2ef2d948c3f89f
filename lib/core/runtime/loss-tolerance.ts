/**
 * Decides whether a cluster can continue without the data of some nodes. The real host, `ringlet
 * inspect` and the simulator all use this rule.
 *
 * A node that has lost commits cannot tell which keys they had, so it takes what the other replica nodes
 * have. The host lets it start only while the rule holds. Otherwise, the nodes would agree on old values.
 *
 * Invariant: a node that is still recovering from such a loss (amnesia) never counts as complete.
 */
import type { ActorAddress, PartitionId } from '../base/address.ts';
import type { Replication } from '../config/replication.ts';
import { diskOf, RingDisks } from '../ring/disks.ts';
import { preferenceList } from '../ring/preference-lists.ts';
import type { Ring } from '../ring/ring.ts';
import type { RedundancyState } from './disk-redundancy.ts';

/**
 * True if, in every partition, each acknowledged write must have reached one of these nodes. A write is
 * on a majority of its replica nodes, so a partition may miss only a minority. Several disks change that
 * in two ways:
 *
 * - A write is also on two disks, so a partition may miss all of its nodes on one disk.
 * - While a disk holds sole replicas, a write may have reached only two of that disk's nodes, or one if
 *   it has no other or W is 1.
 *
 * @param complete The nodes that have every commit, apart from the records in their gaps.
 * @param only The node whose partitions are judged. By default, all partitions are.
 */
export function haveAllWrites(
  complete: readonly ActorAddress[],
  ring: Ring,
  { n, w }: Pick<Replication, 'n' | 'w'>,
  { alone }: RedundancyState,
  only?: ActorAddress,
): boolean {
  const disks = new Map(ring.members.map((member) => [member.address, diskOf(member)]));
  const intact = new Set(complete);
  const hasDisks = spansDisks(ring);
  return replicaListsOf(ring, n).every((owners) => {
    if (only !== undefined && !owners.includes(only)) return true;
    const lost = owners.filter((node) => !intact.has(node));
    const isMinority = 2 * lost.length <= owners.length;
    if (!hasDisks) return isMinority;
    const countOn = (nodes: readonly ActorAddress[], disk: string): number =>
      nodes.filter((node) => disks.get(node) === disk).length;
    const mayLoseSoleReplica = alone.some(
      ({ disk }) => countOn(lost, disk) >= Math.max(1, Math.min(2, w, countOn(owners, disk))),
    );
    const isOneDisk = new Set(lost.map((node) => disks.get(node))).size === 1;
    return !mayLoseSoleReplica && (isMinority || (isOneDisk && lost.length < owners.length));
  });
}

/**
 * True if a cluster is worth opening while only these nodes are up, and the others have lost nothing.
 * Every partition needs a replica node, and some partition needs a quorum. Nodes on several disks must
 * satisfy {@link haveAllWrites} instead, because the host may exclude a failed disk from quorums.
 */
export function canServeRequests(
  up: readonly ActorAddress[],
  ring: Ring,
  { n, w }: Pick<Replication, 'n' | 'w'>,
): boolean {
  const lists = replicaListsOf(ring, n);
  const countUp = (owners: readonly ActorAddress[]): number =>
    owners.filter((node) => up.includes(node)).length;
  return (
    !spansDisks(ring) &&
    lists.every((owners) => countUp(owners) > 0) &&
    lists.some((owners) => countUp(owners) >= Math.min(w, owners.length - w + 1))
  );
}

function spansDisks({ members }: Ring): boolean {
  return RingDisks.of(members.filter(({ weight }) => weight > 0)) !== null;
}

function replicaListsOf(ring: Ring, n: number): (readonly ActorAddress[])[] {
  return Array.from({ length: ring.partitionCount }, (_, partition) =>
    preferenceList(ring, partition as PartitionId, n),
  );
}

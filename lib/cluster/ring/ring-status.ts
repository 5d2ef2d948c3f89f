/** `cluster.ring()`: describes the current ring, with its pending and past changes. */
import type { ActorAddress, PartitionId } from '../../core/base/address.ts';
import type { MembershipState } from '../../core/ring/membership.ts';
import { preferenceList } from '../../core/ring/preference-lists.ts';
import { memberAt, type Ring, type RingMember } from '../../core/ring/ring.ts';
import {
  addressIn,
  type ChangeRequest,
  joiningMembers,
  type RingChange,
} from '../../core/ring/ring-change.ts';
import type { RingHost } from '../../core/runtime/host.ts';

/** Describes one node's membership in the ring. */
export interface ClusterRingMember {
  /** The node's id. */
  readonly id: string;
  /**
   * The node's share of the partitions, relative to other nodes. It is 0 if the node is leaving.
   */
  readonly weight: number;
  /** The node's rack, or `null` if it counts as a rack of its own. A zone named `eu` is `zone:eu`. */
  readonly rack: string | null;
  /**
   * The node's membership status. It is `joining` or `leaving` until all members have agreed on the
   * change and all data has moved, and `removed` until they have agreed on the removal.
   */
  readonly status: 'joining' | 'member' | 'leaving' | 'removed';
  /** The number of partitions for which this node is first in the preference list. */
  readonly partitionCount: number;
}

/** Describes a membership change that was requested. */
export interface ClusterRingChange {
  /**
   * The kind of change. `adjust` changes a node's weight or rack. `exchange` swaps the nodes of two
   * partitions, and was requested only by earlier releases.
   */
  readonly type: ChangeRequest['type'];
  /** The id of the affected node, or `null` for an `exchange`. */
  readonly node: string | null;
  /**
   * When the change was requested, as Unix time in milliseconds on the clock of the node that
   * accepted it.
   */
  readonly issuedMs: number;
}

/**
 * The result of `cluster.ring()`: the members of the ring and how partitions are assigned to them.
 */
export interface ClusterRing {
  /** The version number of the ring. It starts at 1 and increases when the ring changes. */
  readonly epoch: number;
  /** The number of equal-sized partitions (hash ranges) in the ring. */
  readonly partitionCount: number;
  /**
   * The ids of each partition's replica nodes, in preference list order. A bucket with its own
   * replication factor uses more or fewer nodes.
   */
  readonly owners: readonly (readonly string[])[];
  /** The nodes of the ring, including those that are joining. */
  readonly members: readonly ClusterRingMember[];
  /**
   * The changes that have not yet taken effect on all members, in the order they will be applied.
   */
  readonly pending: readonly ClusterRingChange[];
  /** The last 256 changes that have taken effect. */
  readonly history: readonly ClusterRingChange[];
}

/**
 * Returns a function that maps addresses to node IDs, including nodes that appear only in the
 * history.
 */
export function nodeNames({
  founders,
  nodes,
  membership,
}: Pick<RingHost, 'founders' | 'nodes' | 'membership'>): (address: ActorAddress) => string {
  const { ring, changes, history } = membership;
  const joined = joiningMembers([...history, ...changes]);
  const names = new Map(
    [...founders, ...joined, ...nodes, ...ring.members].map(({ address, id }) => [address, id]),
  );
  return (address) => names.get(address) ?? `#${address}`;
}

export function describeRing(
  host: Pick<RingHost, 'founders' | 'nodes' | 'membership'>,
): ClusterRing {
  const { membership } = host;
  const { ring, changes, history } = membership;
  const nameOf = nodeNames(host);
  const describe = ({ request, issuedMs }: RingChange): ClusterRingChange => {
    const address = addressIn(request);
    return { type: request.type, node: address === null ? null : nameOf(address), issuedMs };
  };
  const isMember = ({ address }: RingMember) => memberAt(ring.members, address) !== undefined;
  const owned = new Map<number, number>();
  for (const owner of ring.owners) owned.set(owner, (owned.get(owner) ?? 0) + 1);
  const members = [
    ...ring.members,
    ...joiningMembers(changes).filter((member) => !isMember(member)),
  ];
  return {
    epoch: ring.epoch,
    partitionCount: ring.partitionCount,
    owners: ownersIn(ring),
    members: members.map((member) => ({
      id: member.id,
      weight: member.weight,
      rack: member.rack,
      status: statusOf(member, membership),
      partitionCount: owned.get(member.address) ?? 0,
    })),
    pending: changes.map(describe),
    history: history.map(describe),
  };
}

type Owners = ClusterRing['owners'];

/**
 * Caches each ring's replica node lists, because applications poll `cluster.ring()` and a ring can
 * have thousands of partitions.
 */
const knownOwners = new WeakMap<Ring, Owners>();

function ownersIn(ring: Ring): Owners {
  const known = knownOwners.get(ring);
  if (known !== undefined) return known;
  const names = new Map(ring.members.map(({ address, id }) => [address, id]));
  const owners = Array.from(ring.owners, (_, partition) => {
    const nodes = preferenceList(ring, partition as PartitionId, ring.replicationFactor);
    return Object.freeze(nodes.map((node) => names.get(node)!));
  });
  knownOwners.set(ring, Object.freeze(owners));
  return owners;
}

function statusOf(
  { address, weight }: RingMember,
  { ring, changes }: MembershipState,
): ClusterRingMember['status'] {
  const asked = changes.filter(({ request }) => addressIn(request) === address);
  const types = asked.map(({ request }) => request.type);
  if (types.includes('remove')) return 'removed';
  if (types.lastIndexOf('leave') > types.lastIndexOf('adjust')) return 'leaving';
  if (memberAt(ring.members, address) === undefined) return 'joining';
  return weight === 0 && !types.includes('adjust') ? 'leaving' : 'member';
}

/** True if a ring change has taken effect, and its cleanup is neither finished, paused nor blocked. */
export async function isHandingOver(host: RingHost): Promise<boolean> {
  if (host.isRingAtRest || host.areTransfersPaused || host.membership.history.length === 0)
    return false;
  return (await host.ringReports()).every(({ blocked }) => blocked.length === 0);
}

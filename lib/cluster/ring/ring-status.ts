/** `cluster.ring()`: the ring as its members know it now, with pending and past changes. */
import type { ActorAddress, PartitionId } from '../../base/address.ts';
import type { MembershipState } from '../../ring/membership.ts';
import type { Ring, RingMember } from '../../ring/ring.ts';
import { preferenceList } from '../../ring/ring.ts';
import {
  addressIn,
  type ChangeRequest,
  joiningBy,
  type RingChange,
} from '../../ring/ring-change.ts';
import type { RingHost } from '../../runtime/host.ts';

/** A node, as the ring has it. */
export interface ClusterRingMember {
  readonly id: string;
  /** The node's share of the partitions, relative to the others'; 0 if it is leaving. */
  readonly weight: number;
  /** `null` if the node counts as a rack of its own. */
  readonly rack: string | null;
  /**
   * `joining` and `leaving` until all members have agreed and all data has moved; `removed` until
   * they have agreed.
   */
  readonly status: 'joining' | 'member' | 'leaving' | 'removed';
  /** Partitions of which it is the first owner. */
  readonly partitionCount: number;
}

/** A change of the ring that was asked for. */
export interface ClusterRingChange {
  /** `adjust`: of a weight or a rack. `exchange`: of the owners of two partitions; only earlier versions asked for these. */
  readonly type: ChangeRequest['type'];
  /** The node that changes; `null` for an exchange of partitions. */
  readonly node: string | null;
  /**
   * When the change was asked for: milliseconds since 1970, by the clock of the node that took it.
   */
  readonly issuedMs: number;
}

/** The result of `cluster.ring()`. */
export interface ClusterRing {
  /** Counts the cluster's rings, from 1. */
  readonly epoch: number;
  /** Equal parts of the ring. */
  readonly partitionCount: number;
  /**
   * The nodes that keep each partition, the first owner first. Buckets with another N than the
   * cluster's have more or fewer of them.
   */
  readonly owners: readonly (readonly string[])[];
  /** The nodes that share the ring, and those that are about to. */
  readonly members: readonly ClusterRingMember[];
  /** Changes that not all members act by yet, in the order in which they will be made. */
  readonly pending: readonly ClusterRingChange[];
  /** The last 256 changes that are in force. */
  readonly history: readonly ClusterRingChange[];
}

/** Returns a function from addresses to ids. It also knows nodes that only the history mentions. */
export function nodeNames({
  founders,
  nodes,
  membership,
}: Pick<RingHost, 'founders' | 'nodes' | 'membership'>): (address: ActorAddress) => string {
  const { ring, changes, history } = membership;
  const joined = joiningBy([...history, ...changes]);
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
  const isMember = ({ address }: RingMember) => ring.members.some((m) => m.address === address);
  const owned = new Map<number, number>();
  for (const owner of ring.owners) owned.set(owner, (owned.get(owner) ?? 0) + 1);
  const members = [...ring.members, ...joiningBy(changes).filter((member) => !isMember(member))];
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

/** Kept, because programs ask again and again, and a ring may have thousands of partitions. */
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
  if (!ring.members.some((member) => member.address === address)) return 'joining';
  return weight === 0 && !types.includes('adjust') ? 'leaving' : 'member';
}

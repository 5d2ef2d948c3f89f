/**
 * Ring changes, which an administrator or a member requests, and how they are applied (Dynamo
 * §4.8.1: "the node that serves the request writes the membership change and its time of issue to
 * persistent store").
 *
 * Invariants:
 * 1. Applying the same changes to the same ring gives the same result, regardless of the order in
 *    which a member learned of them.
 * 2. A change that is invalid when it is applied has no effect. Members on different sides of a
 *    network partition may have accepted conflicting changes.
 * 3. A change is applied only at its first occurrence, even if several members accepted it. That
 *    happens when a client gets no reply and retries on another member.
 */
import type { ActorAddress, PartitionId } from '../base/address.ts';
import { unreachable } from '../base/assert.ts';
import { type Ring, type RingMember, reviseRing } from './ring.ts';
import { countNear } from './spacing.ts';

/** A change to the ring's membership, such as a node joining, leaving or getting a new weight. */
export type ChangeRequest =
  | { readonly type: 'join'; readonly member: RingMember }
  /** The member hands over all its partitions. Once it holds no data, it requests `depart`. */
  | { readonly type: 'leave'; readonly address: ActorAddress }
  | { readonly type: 'depart'; readonly address: ActorAddress }
  /** The member is permanently lost, together with all its records. */
  | { readonly type: 'remove'; readonly address: ActorAddress }
  /** The member gets a new weight or rack. If it was leaving, this cancels the leave. */
  | {
      readonly type: 'adjust';
      readonly address: ActorAddress;
      readonly weight: number;
      readonly rack: string | null;
    }
  /**
   * Two partitions swap their owners. This change is no longer issued, but stores and histories may
   * still contain it.
   */
  | { readonly type: 'exchange'; readonly partitions: readonly [PartitionId, PartitionId] };

export interface RingChange {
  /**
   * The random ID of the request, an integer from 1 to 2^52 - 1. It is the same at all members that
   * accepted the request.
   */
  readonly id: number;
  /** The member that accepted the change. */
  readonly issuer: ActorAddress;
  /**
   * The time at which the change was accepted, as Unix time in milliseconds by the issuer's clock.
   */
  readonly issuedMs: number;
  readonly request: ChangeRequest;
}

/** Compares two changes by the order in which they are applied. */
export function compareChanges(a: RingChange, b: RingChange): number {
  return a.issuedMs - b.issuedMs || a.issuer - b.issuer || a.id - b.id;
}

/** Keeps only the first occurrence of each change ID. */
export function withoutDuplicates(changes: readonly RingChange[]): readonly RingChange[] {
  const ids = new Set<number>();
  return changes.filter(({ id }) => {
    const isFirst = !ids.has(id);
    ids.add(id);
    return isFirst;
  });
}

/** Returns the members that result from applying the changes in the given order. */
export function membersAfter(
  before: readonly RingMember[],
  changes: readonly RingChange[],
): readonly RingMember[] {
  let members = before;
  for (const { request } of changes) {
    if (request.type !== 'exchange' && changeProblem(members, request) === null) {
      members = changeMembers(members, request);
    }
  }
  return members;
}

/** Returns the address of the member that a change affects, or `null` for an exchange. */
export function addressIn(request: ChangeRequest): ActorAddress | null {
  if (request.type === 'exchange') return null;
  return request.type === 'join' ? request.member.address : request.address;
}

/** Returns the members that these changes add to the ring. */
export function joiningMembers(changes: readonly RingChange[]): RingMember[] {
  return changes.flatMap(({ request }) => (request.type === 'join' ? [request.member] : []));
}

/** Returns the ring that results from applying the changes in the given order. */
export function applyChanges(ring: Ring, repeated: readonly RingChange[]): Ring {
  const changes = withoutDuplicates(repeated);
  const members = membersAfter(ring.members, changes);
  const placed = hasSamePlacement(ring.members, members)
    ? { ...ring, members, epoch: ring.epoch + 1 }
    : reviseRing(ring, members);
  const exchanges = changes.flatMap(({ request }) =>
    request.type === 'exchange' ? [request.partitions] : [],
  );
  if (exchanges.length === 0) return Object.freeze(placed);
  return Object.freeze({ ...placed, owners: exchangeOwners(placed, exchanges) });
}

/** Returns the ring that results from the pending changes, or the same ring if there are none. */
export function ringAfter(ring: Ring, changes: readonly RingChange[]): Ring {
  return changes.length === 0 ? ring : applyChanges(ring, changes);
}

/**
 * Returns the reason why a membership change is invalid, as a phrase to follow the member's name,
 * or `null` if it is valid.
 */
export function changeProblem(
  members: readonly RingMember[],
  request: Exclude<ChangeRequest, { type: 'exchange' }>,
): string | null {
  if (request.type === 'join') {
    const { address, id } = request.member;
    const isTaken = members.some((member) => member.address === address || member.id === id);
    return isTaken ? 'is already a member' : null;
  }
  const member = members.find(({ address }) => address === request.address);
  if (member === undefined) return 'is not a member';
  const isLast = !members.some(({ address, weight }) => weight > 0 && address !== member.address);
  switch (request.type) {
    case 'leave':
      if (member.weight === 0) return 'is already leaving';
      return isLast ? 'is the last remaining node' : null;
    case 'depart':
      return member.weight === 0 ? null : 'has not left';
    case 'remove':
      return isLast ? 'is the last remaining node' : null;
    case 'adjust':
      return null;
    default:
      return unreachable(request);
  }
}

/** Applies a change to the members. The change must have passed {@link changeProblem}. */
export function changeMembers(
  members: readonly RingMember[],
  request: Exclude<ChangeRequest, { type: 'exchange' }>,
): readonly RingMember[] {
  if (request.type === 'join') {
    return Object.freeze([...members, request.member].sort((a, b) => a.address - b.address));
  }
  const isOther = ({ address }: RingMember) => address !== request.address;
  if (request.type === 'depart' || request.type === 'remove') {
    return Object.freeze(members.filter(isOther));
  }
  const change =
    request.type === 'leave' ? { weight: 0 } : { weight: request.weight, rack: request.rack };
  return Object.freeze(
    members.map((member) => (isOther(member) ? member : { ...member, ...change })),
  );
}

/** Returns true if both lists of members result in the same partition placement. */
function hasSamePlacement(before: readonly RingMember[], after: readonly RingMember[]): boolean {
  const [old, now] = [before, after].map((members) => members.filter(({ weight }) => weight > 0));
  return (
    old!.length === now!.length &&
    now!.every(({ address, weight, rack }, index) => {
      const member = old![index]!;
      return member.address === address && member.weight === weight && member.rack === rack;
    })
  );
}

/**
 * Swaps the owners of pairs of partitions, skipping any swap that would worsen the spacing of a
 * node's partitions.
 */
function exchangeOwners(
  { owners: placed, members, replicationFactor, partitionCount }: Ring,
  exchanges: readonly (readonly [PartitionId, PartitionId])[],
): Uint16Array {
  const owners = placed.slice();
  const nodeCount = members.filter(({ weight }) => weight > 0).length;
  const distance = Math.min(replicationFactor, nodeCount, partitionCount);
  const near = (a: number, b: number) =>
    countNear(owners, a, owners[a]!, distance) + countNear(owners, b, owners[b]!, distance);
  for (const [a, b] of exchanges) {
    if (a >= partitionCount || b >= partitionCount) continue;
    const before = near(a, b);
    [owners[a], owners[b]] = [owners[b]!, owners[a]!];
    if (near(a, b) > before) [owners[a], owners[b]] = [owners[b]!, owners[a]!];
  }
  return owners;
}

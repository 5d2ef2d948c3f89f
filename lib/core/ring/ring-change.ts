/**
 * Changes of a ring that an administrator or a member asked for (Dynamo §4.8.1: "the node that
 * serves the request writes the membership change and its time of issue to persistent store").
 *
 * Invariants:
 * 1. Applied to the same ring, the same changes give the same ring, in whatever order a member
 *    heard of them.
 * 2. A change that is not possible when it is applied changes nothing. Two members on different
 *    sides of a cut may have taken in changes that exclude each other.
 * 3. A change counts once, where it comes first, even if several members took it in. That happens
 *    when a client has no answer and asks another member.
 */
import type { ActorAddress, PartitionId } from '../base/address.ts';
import { unreachable } from '../base/assert.ts';
import { type Ring, type RingMember, reviseRing } from './ring.ts';
import { countNear } from './spacing.ts';

/** A change to the ring's membership, such as a node joining, leaving or getting a new weight. */
export type ChangeRequest =
  | { readonly type: 'join'; readonly member: RingMember }
  /**
   * The member gives all its partitions away. When it holds nothing any more it asks to `depart`.
   */
  | { readonly type: 'leave'; readonly address: ActorAddress }
  | { readonly type: 'depart'; readonly address: ActorAddress }
  /** The member is gone for good, with all its records. */
  | { readonly type: 'remove'; readonly address: ActorAddress }
  /** The member gets another weight or rack. One that is leaving stays. */
  | {
      readonly type: 'adjust';
      readonly address: ActorAddress;
      readonly weight: number;
      readonly rack: string | null;
    }
  /**
   * Two partitions exchange their owners. Nothing asks for this any more, but stores and histories
   * may have such changes.
   */
  | { readonly type: 'exchange'; readonly partitions: readonly [PartitionId, PartitionId] };

export interface RingChange {
  /**
   * Drawn at random for what was asked: a whole number from 1 to 2^52 - 1. It is the same at all
   * members that took the change in.
   */
  readonly id: number;
  /** The member that took the change in. */
  readonly issuer: ActorAddress;
  /** Milliseconds since 1970, by the issuer's clock. */
  readonly issuedMs: number;
  readonly request: ChangeRequest;
}

/** Sorts changes into the order in which they are applied. */
export function compareChanges(a: RingChange, b: RingChange): number {
  return a.issuedMs - b.issuedMs || a.issuer - b.issuer || a.id - b.id;
}

/** Keeps each change once, where it comes first. */
export function withoutDuplicates(changes: readonly RingChange[]): readonly RingChange[] {
  const ids = new Set<number>();
  return changes.filter(({ id }) => {
    const isFirst = !ids.has(id);
    ids.add(id);
    return isFirst;
  });
}

/** The members after these changes, which are applied in this order. */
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

/** The member that a change is about; `null` for an exchange. */
export function addressIn(request: ChangeRequest): ActorAddress | null {
  if (request.type === 'exchange') return null;
  return request.type === 'join' ? request.member.address : request.address;
}

/** The members that join by these changes. */
export function joiningMembers(changes: readonly RingChange[]): RingMember[] {
  return changes.flatMap(({ request }) => (request.type === 'join' ? [request.member] : []));
}

/** The ring after these changes, which are applied in this order. */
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

/** The ring after the changes that are under way; the same ring if there are none. */
export function ringAfter(ring: Ring, changes: readonly RingChange[]): Ring {
  return changes.length === 0 ? ring : applyChanges(ring, changes);
}

/**
 * Why a change of members is not possible, in words that follow the member's name; `null` if it is
 * possible.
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

/** Applies a change that is possible: see {@link changeProblem}. */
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

/** True if both lists of members get the same partitions. */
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

/** Leaves out exchanges that would bring two partitions of a node too near to each other. */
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

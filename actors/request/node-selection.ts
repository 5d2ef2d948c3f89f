/**
 * Chooses the nodes that a coordinator contacts, and maps them to the slots of the request's quorum
 * tally. Healthy nodes are preferred to slow ones.
 *
 * Invariant: no request is sent to a node that the failure detector considers down. Writes to a
 * second disk are the exception (see `writes/second-disk.ts`).
 */
import type { ActorAddress } from '../../lib/core/base/address.ts';
import { ReplyState, type Tally } from '../../lib/core/protocol/quorum.ts';
import type { FailureDetector } from '../replica/failure-detector.ts';
import type { RequestServices } from './request-services.ts';

/** The nodes of a request, in the order in which its quorum tally numbers them (their slots). */
export interface RequestNodes {
  readonly owners: readonly ActorAddress[];
  /** The fallback nodes that were contacted. */
  readonly fallbacks: readonly ActorAddress[];
}

/** Returns how many of these nodes are not marked down. */
export function countUp(peers: FailureDetector, nodes: readonly ActorAddress[]): number {
  let count = 0;
  for (let index = 0; index < nodes.length; index++) if (!peers.isDown(nodes[index]!)) count++;
  return count;
}

/**
 * Returns the best replica nodes that were not queried yet. Nodes in nearer zones come first,
 * unless they are slower than a round trip to the next zone.
 * @param queriesAll True to also consider the nodes that cannot help to meet a local quorum.
 */
export function unqueriedOwners(
  services: RequestServices,
  owners: readonly ActorAddress[],
  tally: Tally,
  nowMs: number,
  queriesAll: boolean,
): readonly ActorAddress[] {
  const { self, peers, zones } = services;
  const up: ActorAddress[] = [];
  const needsVoter = !queriesAll && tally.primariesSucceeded < tally.primariesNeeded;
  const count = needsVoter ? tally.voterCount : owners.length;
  for (let owner = 0; owner < count; owner++) {
    const node = owners[owner]!;
    if (tally.states[owner] !== ReplyState.unsent || node === self) continue;
    if (!peers.isDown(node)) up.push(node);
  }
  if (zones.isUneven) {
    const roundTrips = new Set(up.map((node) => zones.roundTripTo(node)));
    const sorted = [...roundTrips].sort((one, other) => one - other);
    for (let next = 1; next < sorted.length; next++) {
      const near = up.filter(
        (node) => zones.roundTripTo(node) + peers.penaltyMs(node, nowMs) < sorted[next]!,
      );
      if (near.length > 0) return near;
    }
  } else if (zones.neighbors.size > 1) {
    const near = up.filter(
      (node) => zones.neighbors.has(node) && peers.penaltyMs(node, nowMs) <= zones.roundTripMs,
    );
    if (near.length > 0) return near;
  }
  return up;
}

/**
 * Returns the first unused fallback node that is healthy, or else the first slow one, or `null` if
 * all are down.
 * @param mayBeUnreachable True to return an unreachable node as the last resort.
 */
export function nextFallback(
  peers: FailureDetector,
  fallbacks: readonly ActorAddress[],
  used: readonly ActorAddress[],
  mayBeUnreachable: boolean,
): ActorAddress | null {
  let slow: ActorAddress | null = null;
  let unreachable: ActorAddress | null = null;
  for (const node of fallbacks) {
    const health = peers.healthOf(node);
    if (health === 'down' || used.includes(node)) continue;
    if (peers.unreachable.has(node)) unreachable ??= node;
    else if (health === 'up') return node;
    else slow ??= node;
  }
  return slow ?? (mayBeUnreachable ? unreachable : null);
}

/** Returns the number of matching nodes whose reply a request is waiting for. */
export function countInFlight(
  nodes: RequestNodes,
  { states }: Tally,
  matches: (node: ActorAddress, slot: number) => boolean,
): number {
  let count = 0;
  for (let slot = 0; slot < states.length; slot++) {
    if (states[slot] === ReplyState.inFlight && matches(nodeAt(nodes, slot), slot)) count++;
  }
  return count;
}

/** True if a request will miss its quorum unless an unreachable node replies, or it contacts more nodes. */
export function lacksReachableNodes(
  { unreachable }: FailureDetector,
  nodes: RequestNodes,
  tally: Tally,
): boolean {
  const expectedCount = countInFlight(nodes, tally, (node) => !unreachable.has(node));
  return tally.succeeded + expectedCount < tally.needed;
}

/**
 * Returns the node at an index (slot) of a request's quorum tally. Replica nodes come first, then
 * fallback nodes.
 */
export function nodeAt({ owners, fallbacks }: RequestNodes, slot: number): ActorAddress {
  return slot < owners.length ? owners[slot]! : fallbacks[slot - owners.length]!;
}

/**
 * Returns a node's index (slot) in a request's quorum tally, or -1 if the request does not involve
 * the node.
 */
export function slotOf({ owners, fallbacks }: RequestNodes, node: ActorAddress): number {
  const owner = owners.indexOf(node);
  if (owner >= 0) return owner;
  const fallback = fallbacks.indexOf(node);
  return fallback < 0 ? -1 : owners.length + fallback;
}

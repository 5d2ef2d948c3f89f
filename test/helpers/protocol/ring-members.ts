/** Builds ring members for tests that depend only on the members' number or weights. */
import type { ActorAddress } from '../../../lib/core/base/address.ts';
import { createMembers, type Ring, type RingMember } from '../../../lib/core/ring/ring.ts';
import { RingCache } from '../../../lib/core/ring/ring-cache.ts';
import { RingView } from '../../../lib/core/ring/ring-view.ts';

/** Returns members with these weights, at the addresses 0, 1, 2 and so on. */
export function weightedMembers(weights: readonly number[]): readonly RingMember[] {
  return createMembers(weights.map((weight, index) => ({ id: `n${index}`, weight, rack: null })));
}

/** Returns `count` members of weight 1. */
export function equalMembers(count: number): readonly RingMember[] {
  return weightedMembers(new Array<number>(count).fill(1));
}

/** Returns a node's view of a ring that has no membership change in progress. */
export function viewOf(ring: Ring): RingView {
  const view = { settled: ring, planned: null, isReading: false, removed: new Set<ActorAddress>() };
  return new RingView(view, new RingCache());
}

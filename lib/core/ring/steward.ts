/**
 * Selects the steward, which is the member that immediately broadcasts a ring change to all others.
 * Gossip alone would take seconds.
 *
 * Invariant: the steward has no authority. Nothing waits for it, and two stewards do no harm, so
 * each member selects it locally without an election.
 */
import type { ActorAddress } from '../base/address.ts';
import type { RingMember } from './ring.ts';

/**
 * Selects the steward, the node that immediately broadcasts ring changes to all other nodes.
 *
 * - `auto`: The first node that is up.
 * - `pinned`: Always the first node, even while it is down.
 * - `off`: No node. Ring changes spread only by gossip.
 */
export type Steward = 'off' | 'auto' | 'pinned';

export function stewardOf(
  members: readonly RingMember[],
  steward: Steward,
  isUp: (member: ActorAddress) => boolean,
): ActorAddress | null {
  if (steward === 'off') return null;
  const member = members.find(({ address }) => steward === 'pinned' || isUp(address));
  return member?.address ?? null;
}

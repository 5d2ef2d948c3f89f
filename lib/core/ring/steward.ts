/**
 * The steward: the one member that tells all others of a changed ring at once. Gossip alone would
 * take seconds.
 *
 * Invariant: the steward is a role without authority. Nothing waits for the steward, and two of
 * them do no harm, so each member decides for itself which member it is.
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

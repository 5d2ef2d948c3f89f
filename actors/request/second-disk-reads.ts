/**
 * The second-disk rule for strict gets and for scans. The nodes of one disk can form a read quorum,
 * and can be rolled back together without noticing it. A quorum read therefore also waits for a
 * replica node on another disk, as a write does (`writes/second-disk.ts`).
 *
 * Invariant: the rule delays a read but never fails it. The wait ends when the other nodes are
 * marked down, or after half of the timeout.
 */
import type { ActorAddress } from '../../lib/core/base/address.ts';
import { ReplyState, type Tally } from '../../lib/core/protocol/quorum.ts';
import type { Context } from '../../lib/core/runtime/actor.ts';
import type { WaitingRead } from './request-policy.ts';
import type { RequestServices } from './request-services.ts';

/** Restricts the candidates to nodes on another disk, until one such node has been queried. */
export function preferSecondDisk(
  { self, ring: { disks } }: RequestServices,
  owners: readonly ActorAddress[],
  tally: Tally,
  candidates: readonly ActorAddress[],
): readonly ActorAddress[] {
  if (disks === null) return candidates;
  const isQueried = owners.some(
    (owner, slot) => disks.areApart(self, owner) && tally.states[slot] !== ReplyState.unsent,
  );
  const apart = isQueried ? [] : candidates.filter((node) => disks.areApart(self, node));
  return apart.length > 0 ? apart : candidates;
}

/** True if all replies of a quorum come from one disk, and a node on another disk may still reply. */
export function needsSecondDisk(
  { peers, ring: { disks } }: RequestServices,
  { nowMs }: Context,
  { owners, startedMs, message }: Omit<WaitingRead, 'tally'>,
  { needed, states }: Tally,
): boolean {
  if (disks === null || needed < 2 || nowMs - startedMs >= message.timeoutMs / 2) return false;
  const first = owners[states.indexOf(ReplyState.succeeded)]!;
  let mayReply = false;
  for (const [slot, owner] of owners.entries()) {
    if (!disks.areApart(first, owner)) continue;
    const state = states[slot];
    if (state === ReplyState.succeeded) return false;
    if (state === ReplyState.unsent || state === ReplyState.inFlight)
      mayReply ||= !peers.isDown(owner);
  }
  return mayReply;
}

/**
 * The rules for strict gets and for scans in a cluster on several disks. The nodes of one disk can
 * form a read quorum, and can be rolled back together without noticing it. A quorum read therefore
 * also waits for a replica node on another disk, as a write does (`writes/second-disk.ts`).
 *
 * Invariant: that wait delays a read but never fails it. It ends when the other nodes are marked
 * down, or after half of the timeout.
 */
import type { ActorAddress } from '../../../lib/core/base/address.ts';
import { ReplyState } from '../../../lib/core/protocol/quorum.ts';
import type { Context } from '../../../lib/core/runtime/actor.ts';
import type { RequestServices } from '../request-services.ts';
import { type CoordinatedRead, isReliable } from './coordinated-read.ts';

/** Restricts the candidates to nodes on another disk, until one such node has been queried. */
export function preferSecondDisk(
  { self, ring: { disks } }: RequestServices,
  { owners, isStrict, core: { tally } }: CoordinatedRead,
  candidates: readonly ActorAddress[],
): readonly ActorAddress[] {
  if (disks === null || !isStrict) return candidates;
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
  { owners, isStrict, startedMs, message, core }: CoordinatedRead,
): boolean {
  if (disks === null || !isStrict) return false;
  const { needed, states } = core.tally;
  if (needed < 2 || nowMs - startedMs >= message.timeoutMs / 2) return false;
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

/**
 * True if a read must fail because it may have missed writes that only one of two disks has. The host
 * may have excluded the other disk from quorums (`lib/core/runtime/disk-redundancy.ts`). Unlike a data
 * loss, an exclusion preserves all guarantees, provided that a read fails if both conditions hold:
 * - The quorum is unreliable, because it includes nodes that may have lost data.
 * - On each disk, some replica node has not replied or may have lost data.
 */
export function mayMissSoleReplicas(
  { ring: { disks } }: RequestServices,
  { owners, mayBeStale, core }: CoordinatedRead,
): boolean {
  if (disks?.count !== 2 || mayBeStale || isReliable(core)) return false;
  const { tally, behind } = core;
  const lacking = owners.filter(
    (_, slot) => tally.states[slot] !== ReplyState.succeeded || behind.includes(slot),
  );
  return owners.every((owner) => lacking.some((other) => !disks.areApart(owner, other)));
}

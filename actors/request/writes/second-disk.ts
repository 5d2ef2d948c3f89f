/**
 * The second-disk rule for clusters on several disks: regardless of W, a write is acknowledged only
 * after a node on a disk other than the coordinator's has fsynced it, as long as such a node is
 * available. A higher W would not work, because it would block all writes while a disk is down.
 *
 * Invariant: a write ends up on only one disk only if the host can know that
 * (`lib/core/runtime/disk-redundancy.ts`). Every replica node on another disk must then be
 * confirmed down, or have been full for just as long. The write waits for a node that is merely
 * unresponsive or overloaded.
 */
import type { ActorAddress } from '../../../lib/core/base/address.ts';
import { ReplyState } from '../../../lib/core/protocol/quorum.ts';
import type { RingDisks } from '../../../lib/core/ring/disks.ts';
import type { Context } from '../../../lib/core/runtime/actor.ts';
import type { FailureDetector } from '../../replica/failure-detector.ts';
import { nodeAt } from '../node-selection.ts';
import type { CoordinatedPut } from './coordinated-put.ts';
import { ownerOf } from './put-core.ts';

/**
 * Whether a write has reached a second disk. `none` means that no node on another disk has stored
 * the write, and no such node is expected to.
 */
type SecondDisk = 'stored' | 'awaited' | 'none';

export function secondDiskOf(
  { self, nowMs }: Context,
  disks: RingDisks,
  peers: FailureDetector,
  request: CoordinatedPut,
): SecondDisk {
  const { states } = request.core.tally;
  // During a ring change, the write must reach a second disk under both the old and the new ring.
  // Ring changes are rare, so it simply waits for all replica nodes.
  if (request.view.planned !== null) {
    const isAwaited = (owner: ActorAddress, slot: number) =>
      states[slot] === ReplyState.inFlight && !peers.isConfirmedDown(owner, nowMs);
    if (request.owners.some(isAwaited)) return 'awaited';
  }
  let found: SecondDisk = 'none';
  for (let slot = 0; slot < states.length; slot++) {
    const node = nodeAt(request, slot);
    // A fallback node keeps its hint only until it hands the hint to the replica node. It therefore
    // counts as a second disk only if both nodes are on a different disk than this node.
    const owner = request.owners[ownerOf(request.core, slot)]!;
    if (!disks.areApart(self, node) || !disks.areApart(self, owner)) continue;
    if (states[slot] === ReplyState.succeeded) return 'stored';
    if (node !== owner && peers.unreachable.has(node)) continue;
    if (states[slot] === ReplyState.inFlight && !peers.isConfirmedDown(node, nowMs))
      found = 'awaited';
  }
  return found;
}

/** Reorders the fallback nodes so that those on disks without a replica of the write come first. */
export function preferEmptyDisks(
  disks: RingDisks,
  request: CoordinatedPut,
  fallbacks: readonly ActorAddress[],
): ActorAddress[] {
  const holders = request.core.tally.states.flatMap((state, slot) =>
    state === ReplyState.succeeded ? [nodeAt(request, slot)] : [],
  );
  const isEmpty = (node: ActorAddress) => holders.every((holder) => disks.areApart(holder, node));
  return [...fallbacks.filter(isEmpty), ...fallbacks.filter((node) => !isEmpty(node))];
}

/**
 * A write goes to all of its replica nodes at once. If the others form a quorum, one of them defers
 * its fsync (the acknowledgment mode `late`), and shares it with later writes. A lone writer then
 * causes about two fsyncs for each write instead of three.
 *
 * The choice affects only latency, because a deferred acknowledgment also follows its fsync.
 */
import type { ActorAddress } from '../base/address.ts';
import type { RingDisks } from '../ring/disks.ts';

/**
 * Returns the replica node that may defer its fsync, or `null` if the write needs all of them. A slow
 * node is preferred, and then the highest address, so that consecutive writes choose the same node.
 *
 * @param disks If given, the other nodes must be on at least two of these disks.
 * @param coordinator This node is never chosen, because its response waits for its own fsync.
 */
export function deferredReplicaOf(
  owners: readonly ActorAddress[],
  quorum: number,
  disks: RingDisks | null,
  isSlow: (node: ActorAddress) => boolean,
  coordinator?: ActorAddress,
): ActorAddress | null {
  let slow: ActorAddress | null = null;
  let last: ActorAddress | null = null;
  let fastCount = owners.length;
  for (let slot = 0; slot < owners.length; slot++) {
    const node = owners[slot]!;
    if (node === coordinator) continue;
    const isFast = !isSlow(node);
    if (!isFast) fastCount--;
    if (disks !== null && isOnlySecondDisk(node, owners, disks)) continue;
    if (!isFast) slow = node;
    else if (last === null || node > last) last = node;
  }
  if (slow !== null) return fastCount >= quorum ? slow : null;
  return owners.length > quorum ? last : null;
}

/** Returns true if all other replica nodes share one disk, and this node is on another. */
function isOnlySecondDisk(
  node: ActorAddress,
  owners: readonly ActorAddress[],
  disks: RingDisks,
): boolean {
  const first = owners.find((other) => other !== node) ?? node;
  return owners.every((other) => disks.areApart(first, other) === (other === node));
}

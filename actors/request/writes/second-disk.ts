/**
 * The rule for rings on several disks: whatever its W, a write is acknowledged only when a node on
 * another disk than the coordinator's has synced it, as long as one can take it. A greater W would not
 * do: it would stop all writes while a disk is away.
 *
 * Invariant: a write ends on one disk only if the host can know that (`lib/core/runtime/disk-redundancy.ts`).
 * Each owner on another disk is then away, or has been full for as long. An owner that is merely silent
 * or overloaded is waited for.
 */
import type { ActorAddress } from '../../../lib/core/base/address.ts';
import type { CopyStatus } from '../../../lib/core/protocol/messages.ts';
import type { RingDisks } from '../../../lib/core/ring/disks.ts';
import type { Context } from '../../../lib/core/runtime/actor.ts';
import { CONFIRMED_DOWN_MS, type FailureDetector } from '../../replica/failure-detector.ts';
import { ReplyState } from '../quorum.ts';
import { nodeAt } from '../request-services.ts';
import type { CoordinatedPut } from './coordinated-put.ts';
import { ownerOf } from './put-core.ts';

/** How far a write is with its copy on another disk. `none`: no node there is asked that may still answer. */
type SecondDisk = 'stored' | 'awaited' | 'none';

export function secondDiskOf(
  { self, nowMs }: Context,
  disks: RingDisks,
  peers: FailureDetector,
  request: CoordinatedPut,
): SecondDisk {
  const { states } = request.core.tally;
  // Each disk must have the write by both rings. The ring seldom changes, so all owners are waited for.
  if (request.view.planned !== null) {
    const isAwaited = (owner: ActorAddress, slot: number) =>
      states[slot] === ReplyState.inFlight && !peers.isConfirmedDown(owner, nowMs);
    if (request.owners.some(isAwaited)) return 'awaited';
  }
  let found: SecondDisk = 'none';
  for (let slot = 0; slot < states.length; slot++) {
    const node = nodeAt(request, slot);
    // A fallback gives its copy to the owner that it stands in for, which may be on this node's disk.
    const owner = request.owners[ownerOf(request.core, slot)]!;
    if (!disks.areApart(self, node) || !disks.areApart(self, owner)) continue;
    if (states[slot] === ReplyState.succeeded) return 'stored';
    if (states[slot] === ReplyState.inFlight && !peers.isConfirmedDown(node, nowMs))
      found = 'awaited';
  }
  return found;
}

/** The same fallbacks, those first whose disk has no copy of the write yet. */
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

/** Remembers since when nodes refuse copies because their disk is full. */
export class FullNodes {
  private readonly sinceMs = new Map<ActorAddress, number>();

  /** Notes a node's answer. @returns `true` if it has been full for so long that the host knows */
  onResponse(node: ActorAddress, status: CopyStatus, nowMs: number): boolean {
    if (status === 'stored' && this.sinceMs.size > 0) this.sinceMs.delete(node);
    if (status !== 'disk-full') return false;
    const sinceMs = this.sinceMs.get(node) ?? nowMs;
    this.sinceMs.set(node, sinceMs);
    return nowMs - sinceMs >= CONFIRMED_DOWN_MS;
  }
}

/**
 * Detects nodes whose disk stays full. A write normally waits for a replica on a second disk. It
 * stops waiting only after that disk has been full for {@link CONFIRMED_DOWN_MS}. By then, the
 * cluster's main thread has noticed the full disk too (see `second-disk.ts`). Until then, a rejected
 * write is retried.
 */
import type { ActorAddress } from '../../../lib/core/base/address.ts';
import type { ReplicaWriteStatus } from '../../../lib/core/protocol/messages.ts';
import { CONFIRMED_DOWN_MS } from '../../replica/failure-detector.ts';

/** Tracks since when each node has been rejecting writes because its disk is full. */
export class FullNodes {
  private readonly sinceMs = new Map<ActorAddress, number>();

  /**
   * Records a node's reply to a replicated write.
   * @returns `true` if the node's disk has been full for long enough that the host knows
   */
  onResponse(node: ActorAddress, status: ReplicaWriteStatus, nowMs: number): boolean {
    if (status === 'stored' && this.sinceMs.size > 0) this.sinceMs.delete(node);
    if (status !== 'disk-full') return false;
    const sinceMs = this.sinceMs.get(node) ?? nowMs;
    this.sinceMs.set(node, sinceMs);
    return nowMs - sinceMs >= CONFIRMED_DOWN_MS;
  }
}

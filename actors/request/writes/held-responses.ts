/**
 * The successful writes whose responses still wait in the outbox for this node's fsync. If the disk
 * hangs, their clients can take them to another coordinator.
 */
import type { ActorAddress, RequestId } from '../../../lib/core/base/address.ts';
import type { RequestServices } from '../request-services.ts';
import type { CoordinatedPut } from './coordinated-put.ts';

export class HeldResponses {
  private readonly store: RequestServices['store'];
  /** The writes in the order of their responses. The limit on the outbox also bounds this queue. */
  private readonly writes: CoordinatedPut[] = [];

  constructor(store: RequestServices['store']) {
    this.store = store;
  }

  /** Adds a write whose response the running handler has sent. */
  add(write: CoordinatedPut): void {
    this.removeSent();
    if (this.isHeld(write)) this.writes.push(write);
  }

  find(client: ActorAddress, requestId: RequestId): CoordinatedPut | undefined {
    this.removeSent();
    return this.writes.find(
      (write) =>
        write.client === client && write.clientRequestId === requestId && this.isHeld(write),
    );
  }

  private removeSent(): void {
    const { writes } = this;
    while (writes.length > 0 && !this.isHeld(writes[0]!)) writes.shift();
  }

  private isHeld({ ownCommit }: CoordinatedPut): boolean {
    return ownCommit > this.store.durableNumber;
  }
}

/**
 * The copies that clients may read from a node without a message: records that it was lately asked
 * for, in memory that all threads share. The read gate tells clients whether R such copies are as
 * good as a quorum (see `lib/core/runtime/read-gate.ts`). The node does not publish what it writes: that
 * costs every write more than it gains for reads.
 *
 * Invariants:
 * 1. A copy is withdrawn in the turn that changes the record, and so before any node or client
 *    hears of the change.
 * 2. The gate is closed from the turn in which the node gets a hint or hears of another ring. It
 *    opens when the node has no hints and knows only one ring.
 */
import type { ActorAddress, PartitionId, RecordKey } from '../../lib/core/base/address.ts';
import type { ReadGate } from '../../lib/core/runtime/read-gate.ts';
import type { SharedCopies } from '../../lib/core/runtime/shared-copies.ts';
import type { PartitionStore } from '../../lib/core/store/contract.ts';

/** The shared memory of a node. */
export interface NodeMemory {
  readonly gate: ReadGate;
  readonly copies: SharedCopies;
}

interface ReadCachePublisherOptions extends NodeMemory {
  readonly self: ActorAddress;
  readonly store: PartitionStore;
}

export class ReadCachePublisher {
  private readonly options: ReadCachePublisherOptions;
  private isOpen = false;

  constructor(options: ReadCachePublisherOptions) {
    this.options = options;
    options.gate.close(options.self);
    options.gate.setPaused(options.self, false);
    options.copies.clear();
  }

  /** Closes the gate: some writes can now be found only by a quorum. */
  close(): void {
    if (this.isOpen) this.options.gate.close(this.options.self);
    this.isOpen = false;
  }

  /** Opens the gate: R copies again tell what a quorum would. */
  open(ringEpoch: number): void {
    if (!this.isOpen) this.options.gate.open(this.options.self, ringEpoch);
    this.isOpen = true;
  }

  /** The node was asked for a key and has this record. */
  onRead(partition: PartitionId, key: RecordKey, record: Uint8Array): void {
    const { store, copies } = this.options;
    const { commitNumber } = store;
    // While a sync is under way the record may depend on a commit that is not durable yet.
    if (this.isOpen && store.durableNumber === commitNumber) {
      copies.offer(partition, key, record, commitNumber);
    }
  }
}

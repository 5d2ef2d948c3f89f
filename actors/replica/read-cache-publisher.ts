/**
 * Publishes a node's recently read records to the shared-memory read cache, where clients can read
 * them without a message. The read gate tells clients whether R cached records are equivalent to a
 * quorum read (see `lib/core/runtime/read-gate.ts`). Writes are not published, because that costs
 * each write more than it saves for reads.
 *
 * Invariants:
 * 1. A cached record is invalidated in the turn that changes it, and therefore before any node or
 *    client learns of the change.
 * 2. The gate closes in the turn in which the node stores a hint or learns of a ring change. It
 *    opens when the node has no hints and no ring change is in progress.
 */
import type { ActorAddress, PartitionId, RecordKey } from '../../lib/core/base/address.ts';
import type { CacheEntry, ReadCache } from '../../lib/core/runtime/read-cache.ts';
import type { ReadGate } from '../../lib/core/runtime/read-gate.ts';
import type { PartitionStore } from '../../lib/core/store/partition-store.ts';

/** The memory that a node shares with all threads: the read gate and its read cache, if any. */
export interface NodeMemory {
  readonly gate: ReadGate;
  readonly copies: ReadCache | null;
}

interface ReadCachePublisherOptions extends NodeMemory {
  readonly copies: ReadCache;
  /** False to keep the cache empty. The gate still opens, because direct writes depend on it. */
  readonly isEnabled: boolean;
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

  /**
   * Stops clients from using the read cache, because some writes can now be found only by a quorum
   * read.
   */
  close(): void {
    if (this.isOpen) this.options.gate.close(this.options.self);
    this.isOpen = false;
  }

  /**
   * Allows clients to use the read cache again, because R cached records are again equivalent to a
   * quorum read.
   */
  open(ringEpoch: number): void {
    if (!this.isOpen) this.options.gate.open(this.options.self, ringEpoch);
    this.isOpen = true;
  }

  /** Offers a record or digest that was just read to the read cache. */
  onRead(partition: PartitionId, key: RecordKey, entry: CacheEntry): void {
    const { store, copies, isEnabled } = this.options;
    if (!isEnabled) return;
    if (this.isOpen) copies.offer(partition, key, entry, store);
  }
}

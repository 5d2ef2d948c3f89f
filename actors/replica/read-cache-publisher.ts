/**
 * Publishes a node's recently read records to the shared-memory read cache, where clients can read
 * them without a message. A write to a bucket is published only if its key is already cached, because
 * other keys may never be read. Map items are published only once a client needs them, because the
 * sequencer has its own cache. It also publishes the node's state to the read gate
 * (`lib/core/runtime/read-gate.ts`).
 *
 * Invariants:
 * 1. A cached record is invalidated or replaced before the node acknowledges a change of it, or
 *    returns that change to a read.
 * 2. The gate shows a hint or a ring change from the turn in which the node stores or learns it, and
 *    therefore before the node acknowledges it.
 */
import {
  type ActorAddress,
  isBucketKey,
  type PartitionId,
  type RecordKey,
} from '../../lib/core/base/address.ts';
import type { CacheEntry, ReadCache } from '../../lib/core/runtime/read-cache.ts';
import { hintGroupOf, type ReadGate } from '../../lib/core/runtime/read-gate.ts';
import { type Gap, isSingleKey } from '../../lib/core/store/gaps.ts';
import type { PartitionStore, StoredRecord } from '../../lib/core/store/partition-store.ts';
import type { PartitionMetadata } from './partition-metadata.ts';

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
  /** A key that is behind is not cached, because its record may be older than one that the node has acknowledged. */
  readonly metadata: Pick<PartitionMetadata, 'isBehindAt'>;
  /** True if the store has lost data since the node last ran. @default false */
  readonly hasLostData?: boolean;
}

export class ReadCachePublisher {
  private readonly options: ReadCachePublisherOptions;
  private isOpen = false;
  /** The number of partitions with hints in each of the gate's hint groups. */
  private readonly hintedCounts = new Map<number, number>();

  constructor(options: ReadCachePublisherOptions) {
    this.options = options;
    options.gate.reset(options.self);
    options.copies.clear();
    if (options.hasLostData === true) this.onRepair();
  }

  /** Tells clients that the node serves requests, and from which ring it reads. */
  open(ringEpoch: number, isSettled: boolean): void {
    this.options.gate.open(this.options.self, ringEpoch, isSettled);
    this.isOpen = true;
  }

  onRingChanged(ringEpoch: number): void {
    if (this.isOpen) this.open(ringEpoch, false);
  }

  /** Withdraws the cached records, which may be stale, and closes the gate for the rejoin check. */
  onAmnesia(): void {
    const { gate, copies, self } = this.options;
    gate.close(self);
    this.onRepair();
    if (this.isOpen) copies.clear();
    this.isOpen = false;
  }

  /** Withdraws the cached records of a new gap. */
  onGap(gap: Gap): void {
    const { copies } = this.options;
    if (isSingleKey(gap)) this.evict(gap.partition, gap.from);
    else copies.clear();
    this.onRepair();
  }

  /** Tells the sequencer that a quorum may now return other records than it has cached. */
  onRepair(): void {
    this.options.gate.countRepair();
  }

  /** Records that a partition has received its first hint, or has lost its last one. */
  onHintsChanged(partition: PartitionId, hasHints: boolean): void {
    const group = hintGroupOf(partition);
    const count = (this.hintedCounts.get(group) ?? 0) + (hasHints ? 1 : -1);
    this.hintedCounts.set(group, count);
    this.options.gate.setHints(this.options.self, group, count > 0);
  }

  /** Checks the gate for a client in another process. Unlike a scan, a get can find any node's hints. */
  allowsDirectRead(ringEpoch: number, partition: PartitionId, isGet: boolean): boolean {
    const { gate, self } = this.options;
    if (gate.hasInjectedFaults || gate.isObserved || !gate.isSettledAt(self, ringEpoch))
      return false;
    return !isGet || !gate.hasHints(partition, null);
  }

  /** Offers a record or digest that was just read to the read cache. */
  onRead(partition: PartitionId, key: RecordKey, entry: CacheEntry): void {
    const { gate, store, copies, metadata, isEnabled } = this.options;
    if (!isEnabled || !(gate.sharesItems || isBucketKey(key))) return;
    if (this.isOpen && !metadata.isBehindAt(partition, key))
      copies.offer(partition, key, entry, store);
  }

  /** Handles a change of one of the node's own records in the current turn. */
  onChange(
    partition: PartitionId,
    key: RecordKey,
    before: StoredRecord,
    after: Uint8Array | null,
  ): void {
    const { store, copies, metadata } = this.options;
    // The replacement of a lost or corrupt record may be older than that record.
    const isNewer = before instanceof Uint8Array && after !== null;
    if (isNewer && isBucketKey(key) && !metadata.isBehindAt(partition, key))
      copies.supersede(partition, key, after, store.commitNumber);
    else this.evict(partition, key);
  }

  private evict(partition: PartitionId, key: RecordKey): void {
    this.options.copies.invalidate(partition, key, this.options.store.commitNumber);
  }

  /** Publishes the changes that have become durable. */
  publishDurable(): void {
    this.options.copies.publishDurable(this.options.store.durableNumber);
  }

  /** Withdraws the old records of all changes that are not durable, because some are acknowledged early. */
  onEarlyAcknowledgment(): void {
    this.options.copies.removeSuperseded();
  }
}

/**
 * Publishes a node's recently read records to the shared-memory read cache, where clients can read
 * them without a message. Writes are not published, because that costs each write more than it
 * saves for reads. Map items are published only once a client needs them, because the sequencer has
 * its own cache. It also publishes the node's state to the read gate
 * (`lib/core/runtime/read-gate.ts`).
 *
 * Invariants:
 * 1. A cached record is invalidated in the turn that changes it, and therefore before any node or
 *    client learns of the change.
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
    const { copies, store } = this.options;
    if (isSingleKey(gap)) copies.invalidate(gap.partition, gap.from, store.commitNumber);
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
    const { gate, store, copies, isEnabled } = this.options;
    if (!isEnabled || !(gate.sharesItems || isBucketKey(key))) return;
    if (this.isOpen) copies.offer(partition, key, entry, store);
  }
}

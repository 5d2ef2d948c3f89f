/**
 * A short-lived cache of the records that this node recently removed in tombstone garbage
 * collection (GC). Repair may still send such a record from a replica node that has not removed it
 * yet. Accepting it would require another GC round, and if GC is slower than repair, the tombstone
 * would never disappear.
 *
 * Invariants:
 * 1. No node needs these records (see `actors/maintenance/collector.ts`), so any entry may be
 *    evicted at any time.
 * 2. An entry expires after {@link KEEP_MS}. A node that still has the record by then can collect
 *    it only if the other replica nodes accept and confirm it again.
 */
import type { PartitionId, RecordKey } from '../../lib/core/base/address.ts';
import { type Digest, isEqualDigest, recordDigest } from '../../lib/core/store/digest.ts';

/** How long a collected record is remembered. A GC round takes no longer than this. */
export const KEEP_MS = 5000;
/** The maximum number of entries. Beyond it, the oldest entry is evicted. */
const COUNT_MAX = 1024;

interface Collected {
  readonly partition: PartitionId;
  readonly digest: Digest;
  readonly collectedMs: number;
}

export class CollectedRecords {
  private readonly records = new Map<RecordKey, Collected>();
  /** The time at which the newest entry expires. */
  private untilMs = Number.NEGATIVE_INFINITY;

  add(partition: PartitionId, key: RecordKey, digest: Digest, collectedMs: number): void {
    this.untilMs = collectedMs + KEEP_MS;
    this.records.delete(key);
    this.records.set(key, { partition, digest, collectedMs });
    if (this.records.size <= COUNT_MAX) return;
    const [oldest] = this.records.keys();
    this.records.delete(oldest!);
  }

  /** Returns true if all entries have expired, so that writes can skip the lookup. */
  isEmptyAt(nowMs: number): boolean {
    return nowMs >= this.untilMs;
  }

  has(partition: PartitionId, key: RecordKey, record: Uint8Array, nowMs: number): boolean {
    const collected = this.records.get(key);
    if (collected?.partition !== partition || nowMs - collected.collectedMs >= KEEP_MS)
      return false;
    return isEqualDigest(collected.digest, recordDigest(key, record));
  }
}

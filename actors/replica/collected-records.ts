/**
 * The records that this node has lately removed for good, after a collection. Repair may still send
 * the node a copy of one, from an owner that has not removed its own yet. If the node took that
 * copy, the collection would have to begin again; and if collecting takes longer than repair, it
 * would never end.
 *
 * Invariants:
 * 1. No node needs these records: see `actors/maintenance/collector.ts`. So this list may forget any of
 *    them at any time.
 * 2. It forgets a record after {@link KEEP_MS}. An owner that still has its copy by then can
 *    collect it only if other owners take the copy too and confirm it.
 */
import type { PartitionId, RecordKey } from '../../lib/core/base/address.ts';
import { type Digest, isEqualDigest, recordDigest } from '../../lib/core/store/digest.ts';

/** A collection takes no longer than this. */
export const KEEP_MS = 5000;
/** Above this number the oldest record is forgotten. */
const COUNT_MAX = 1024;

interface Collected {
  readonly digest: Digest;
  readonly collectedMs: number;
}

export class CollectedRecords {
  private readonly records = new Map<string, Collected>();
  /** Nothing is in the list. */
  isEmpty = true;

  add(partition: PartitionId, key: RecordKey, record: Uint8Array, collectedMs: number): void {
    const name = nameOf(partition, key);
    this.isEmpty = false;
    this.records.delete(name);
    this.records.set(name, { digest: recordDigest(key, record), collectedMs });
    if (this.records.size <= COUNT_MAX) return;
    const [oldest] = this.records.keys();
    this.records.delete(oldest!);
  }

  has(partition: PartitionId, key: RecordKey, record: Uint8Array, nowMs: number): boolean {
    const collected = this.records.get(nameOf(partition, key));
    if (collected === undefined || nowMs - collected.collectedMs >= KEEP_MS) return false;
    return isEqualDigest(collected.digest, recordDigest(key, record));
  }
}

function nameOf(partition: PartitionId, key: RecordKey): string {
  return `${partition} ${key}`;
}

/**
 * Decides when a read for a listing must be repeated on all replica nodes. A majority has every
 * acknowledged write of a map only if none of its nodes has lost records. Gets of map items follow
 * the same rule (`lib/api/map/item-requests.ts`).
 */
import { isBucketKey, type RecordKey } from '../../core/base/address.ts';
import { ALL_REPLICAS, MAJORITY, quorumSize } from '../../core/base/quorum-size.ts';
import type { Replication } from '../../core/config/replication.ts';
import type { Ring } from '../../core/ring/ring.ts';

/**
 * Returns the quorums for repeating a read whose nodes may have lost records, or `null` if its
 * result stands. Reads of buckets, and reads of less than a majority, are allowed to be stale.
 */
export function quorumsAfterLoss(
  key: RecordKey,
  replication: Replication,
  { members }: Ring,
): Replication | null {
  const ownerCount = Math.min(replication.n, members.length);
  const { r } = replication;
  const size = quorumSize(r, ownerCount);
  const isPartialMajority = r === MAJORITY || (2 * size > ownerCount && size < ownerCount);
  if (isBucketKey(key) || !isPartialMajority) return null;
  return { ...replication, r: ALL_REPLICAS };
}

/** Lists the replicas in a store. */
import { decodeHint } from '../../actors/replica/hint-table.ts';
import type { PartitionId, RecordKey } from '../../lib/core/base/address.ts';
import { replicationFactorOf } from '../../lib/core/clock/version-set.ts';
import type { ListedSpace, ReplicaPage, StoredReplica } from '../../lib/core/runtime/host.ts';
import { recordDigest } from '../../lib/core/store/digest.ts';
import {
  CORRUPT,
  type PartitionStore,
  type StoreEntry,
} from '../../lib/core/store/partition-store.ts';

/** Rows of a page. The thread does nothing else while it reads them. */
const PAGE_COUNT_MAX = 64;

/**
 * Reads a page of a store's records or hints, so that the copies of several nodes can be compared.
 */
export function listReplicas(
  store: PartitionStore,
  space: ListedSpace,
  partition: PartitionId,
  after: RecordKey | null,
): ReplicaPage {
  const rows = space === 'hints' ? store.hints : store;
  const entries = rows.entries(partition, after, PAGE_COUNT_MAX);
  return {
    copies: entries.map((entry) => replicaOf(entry, space)),
    hasMore: entries.length === PAGE_COUNT_MAX,
    nextPartition: rows.nextPartition(partition),
  };
}

function replicaOf({ key, record: row }: StoreEntry, space: ListedSpace): StoredReplica {
  if (row === CORRUPT) return { key, content: null };
  const record = space === 'hints' ? decodeHint(row).record : row;
  const content = {
    digest: recordDigest(key, record),
    replicationFactor: replicationFactorOf(record),
  };
  return { key, content };
}

/**
 * Lists the replicas in a node's store as digests, so that the host can compare them across nodes.
 */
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

/** The maximum number of rows in a page of a listing. Reading a page blocks the thread. */
const PAGE_COUNT_MAX = 64;

/** Reads one page of a store's records or hints, and returns the key and digest of each. */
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

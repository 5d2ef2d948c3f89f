/**
 * Lists the replicas in a node's store as digests, so that the host can compare them across nodes.
 */
import { decodeHint } from '../../actors/replica/hint-table.ts';
import type { PartitionId, RecordKey } from '../../lib/core/base/address.ts';
import { hasNoValue } from '../../lib/core/clock/item-tag.ts';
import {
  decodeVersionSet,
  encodeVersionSet,
  replicationFactorOf,
  unusedEntryCount,
  withoutUnusedEntries,
} from '../../lib/core/clock/version-set.ts';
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
  wallMs: number,
): ReplicaPage {
  const rows = space === 'hints' ? store.hints : store;
  const entries = rows.entries(partition, after, PAGE_COUNT_MAX);
  return {
    copies: entries.map((entry) => replicaOf(entry, space, wallMs)),
    hasMore: entries.length === PAGE_COUNT_MAX,
    nextPartition: rows.nextPartition(partition),
  };
}

function replicaOf(
  { key, record: row }: StoreEntry,
  space: ListedSpace,
  wallMs: number,
): StoredReplica {
  if (row === CORRUPT) return { key, content: null };
  const record = space === 'hints' ? decodeHint(row).record : row;
  const content = {
    digest: recordDigest(key, record),
    replicationFactor: replicationFactorOf(record),
  };
  if (hasNoValue(key, record, wallMs))
    return { key, content: { ...content, collectedDigest: null } };
  const set = decodeVersionSet(record);
  if (unusedEntryCount(set) === 0) return { key, content };
  const collectedDigest = recordDigest(key, encodeVersionSet(withoutUnusedEntries(set)));
  return { key, content: { ...content, collectedDigest } };
}

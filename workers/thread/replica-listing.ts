/**
 * Lists the replicas in a node's store as digests, so that the host can compare them across nodes.
 */
import { decodeHint } from '../../actors/replica/hint-table.ts';
import { RecordWalk } from '../../actors/replica/record-walk.ts';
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
  type PartitionEntry,
  type PartitionStore,
} from '../../lib/core/store/partition-store.ts';

/** The maximum number of rows in a page of a listing. Reading a page blocks the thread. */
const PAGE_COUNT_MAX = 64;

/** Reads one page of a store's records or hints, and returns the key and digest of each. */
export function listReplicas(
  store: PartitionStore,
  space: ListedSpace,
  partitions: readonly PartitionId[],
  after: RecordKey | null,
  wallMs: number,
): ReplicaPage {
  if (space === 'hints') return listHints(store, partitions[0]!, after, wallMs);
  const copies: StoredReplica[] = [];
  const walk = new RecordWalk(store, 'records');
  const through = walk.walk(partitions, { after, through: null }, PAGE_COUNT_MAX, (entry) => {
    copies.push(replicaOf(entry, space, wallMs));
    return true;
  });
  return { copies, through, nextPartition: null };
}

function listHints(
  { hints }: PartitionStore,
  partition: PartitionId,
  after: RecordKey | null,
  wallMs: number,
): ReplicaPage {
  const entries = hints.entries(partition, after, PAGE_COUNT_MAX);
  return {
    copies: entries.map((entry) => replicaOf({ ...entry, partition }, 'hints', wallMs)),
    through: entries[PAGE_COUNT_MAX - 1]?.key ?? null,
    nextPartition: hints.nextPartition(partition),
  };
}

function replicaOf(
  { partition, key, record: row }: PartitionEntry,
  space: ListedSpace,
  wallMs: number,
): StoredReplica {
  if (row === CORRUPT) return { partition, key, content: null };
  const record = space === 'hints' ? decodeHint(row).record : row;
  const content = {
    digest: recordDigest(key, record),
    replicationFactor: replicationFactorOf(record),
  };
  if (hasNoValue(key, record, wallMs))
    return { partition, key, content: { ...content, collectedDigest: null } };
  const set = decodeVersionSet(record);
  if (unusedEntryCount(set) === 0) return { partition, key, content };
  const collectedDigest = recordDigest(key, encodeVersionSet(withoutUnusedEntries(set)));
  return { partition, key, content: { ...content, collectedDigest } };
}

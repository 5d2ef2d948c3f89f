/**
 * Keyspace IDs. A keyspace is one partition of one of a store's logical tables. Its ID is a single
 * number, so that write buffers, the write-ahead log and checksums do not have to distinguish
 * tables. For example, partition 5 has the ID 5 in `records` and 65,541 in `hints`.
 *
 * Invariant: the ID is 65,536 × table number + partition. Files contain these IDs, so they must
 * never change.
 */
import type { PartitionId } from '../base/address.ts';

/**
 * The logical tables of a store: replicas, hints and node metadata (`notes`). The index is the
 * table's number in a {@link KeyspaceId}.
 */
export const spaceNames = ['records', 'hints', 'notes'] as const;

export type SpaceName = (typeof spaceNames)[number];

/** Calls `create` for each table, and returns the results by table name. */
export function bySpace<T>(create: (space: SpaceName) => T): Readonly<Record<SpaceName, T>> {
  return { records: create('records'), hints: create('hints'), notes: create('notes') };
}

/**
 * A table and a partition, combined into one number. In the `records` table, it equals the
 * partition ID.
 */
export type KeyspaceId = PartitionId | (number & { readonly brand: 'KeyspaceId' });

export const PARTITION_COUNT_MAX = 65_536;

export const KEYSPACE_COUNT = spaceNames.length * PARTITION_COUNT_MAX;

export function keyspaceIdOf(space: SpaceName, partition: PartitionId): KeyspaceId {
  return (spaceNames.indexOf(space) * PARTITION_COUNT_MAX + partition) as KeyspaceId;
}

export function spaceOf(keyspaceId: KeyspaceId): SpaceName {
  return spaceNames[Math.floor(keyspaceId / PARTITION_COUNT_MAX)]!;
}

export function partitionOfKeyspace(keyspaceId: KeyspaceId): PartitionId {
  return (keyspaceId % PARTITION_COUNT_MAX) as PartitionId;
}

/**
 * Returns the lowest partition number above `after` among the given keyspaces, or `null` if there
 * is none. Only keyspaces of the table `space` count. Pass `null` as `after` to get the lowest of
 * all.
 */
export function nextPartitionOf(
  keyspaceIds: Iterable<KeyspaceId>,
  space: SpaceName,
  after: PartitionId | null,
): PartitionId | null {
  let next: PartitionId | null = null;
  for (const keyspaceId of keyspaceIds) {
    if (spaceOf(keyspaceId) !== space) continue;
    const partition = partitionOfKeyspace(keyspaceId);
    if (partition > (after ?? -1) && (next === null || partition < next)) next = partition;
  }
  return next;
}

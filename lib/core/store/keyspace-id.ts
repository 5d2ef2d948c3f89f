/**
 * Places. A place is one number that names a table of a store and a partition in it, so that
 * buffers, journals and checksums need not tell tables apart. Example: partition 5 is place 5 in
 * `records` and place 65,541 in `hints`.
 *
 * Invariant: place = 65,536 × table number + partition. Files contain these numbers, so they must
 * never change.
 */
import type { PartitionId } from '../base/address.ts';

/** The tables of a store. The index is the table's number in a {@link KeyspaceId}. */
export const spaceNames = ['records', 'hints', 'notes'] as const;

export type SpaceName = (typeof spaceNames)[number];

/** Creates something for each table. */
export function bySpace<T>(create: (space: SpaceName) => T): Readonly<Record<SpaceName, T>> {
  return { records: create('records'), hints: create('hints'), notes: create('notes') };
}

/** A table and a partition in one number. For a node's own records that is the partition's number. */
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
 * The least partition above `after` that has a place in `space`; `null` if there is none. `after`
 * is `null` for the least of all.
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

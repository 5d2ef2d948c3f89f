/**
 * Places. A place is one number that names a table of a store and a partition in it, so that
 * buffers, journals and checksums need not tell tables apart. Example: partition 5 is place 5 in
 * `records` and place 65,541 in `hints`.
 *
 * Invariant: place = 65,536 × table number + partition. Files contain these numbers, so they must
 * never change.
 */
import type { PartitionId } from '../base/address.ts';

/** The tables of a store. The index is the table's number in a {@link Place}. */
export const spaceNames = ['records', 'hints', 'notes'] as const;

export type SpaceName = (typeof spaceNames)[number];

/** Creates something for each table. */
export function bySpace<T>(create: (space: SpaceName) => T): Readonly<Record<SpaceName, T>> {
  return { records: create('records'), hints: create('hints'), notes: create('notes') };
}

/** A table and a partition in one number. For a node's own records that is the partition's number. */
export type Place = PartitionId | (number & { readonly brand: 'Place' });

export const PARTITION_COUNT_MAX = 65_536;

export const PLACE_COUNT = spaceNames.length * PARTITION_COUNT_MAX;

export function placeOf(space: SpaceName, partition: PartitionId): Place {
  return (spaceNames.indexOf(space) * PARTITION_COUNT_MAX + partition) as Place;
}

export function spaceOf(place: Place): SpaceName {
  return spaceNames[Math.floor(place / PARTITION_COUNT_MAX)]!;
}

export function partitionOfPlace(place: Place): PartitionId {
  return (place % PARTITION_COUNT_MAX) as PartitionId;
}

/**
 * The least partition above `after` that has a place in `space`; `null` if there is none. `after`
 * is `null` for the least of all.
 */
export function nextPartitionOf(
  places: Iterable<Place>,
  space: SpaceName,
  after: PartitionId | null,
): PartitionId | null {
  let next: PartitionId | null = null;
  for (const place of places) {
    if (spaceOf(place) !== space) continue;
    const partition = partitionOfPlace(place);
    if (partition > (after ?? -1) && (next === null || partition < next)) next = partition;
  }
  return next;
}

/**
 * Places. A place is one number that names a table of a store and a partition in it, so that
 * buffers, journals and checksums need not tell tables apart. Example: partition 5 is place 5 in
 * `records` and place 65,541 in `hints`.
 *
 * Invariant: place = 65,536 × table number + partition. Files contain these numbers, so they must
 * never change.
 */
import type { KeyOrder, PartitionId, RecordKey } from '../base/address.ts';
import type { PartitionStore, RecordSpace, StoredRecord, StoreEntry } from './contract.ts';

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

/** Which entries of a place are wanted: see `RecordSpace.entries`. */
type PageBounds = [after: RecordKey | null, countMax: number, order?: KeyOrder];

/** Base class for stores: a call on the table `hints` or `notes` becomes one with a place. */
export abstract class PlacedStore implements RecordSpace, Pick<PartitionStore, 'hints' | 'notes'> {
  readonly hints: RecordSpace = new Space(this, 'hints');
  readonly notes: RecordSpace = new Space(this, 'notes');

  abstract get(place: Place, key: RecordKey): StoredRecord;
  abstract put(place: Place, key: RecordKey, record: Uint8Array): boolean;
  abstract remove(place: Place, key: RecordKey): boolean;
  abstract entries(place: Place, ...page: PageBounds): StoreEntry[];
  abstract nextPartitionIn(space: SpaceName, after: PartitionId | null): PartitionId | null;

  nextPartition(after: PartitionId | null): PartitionId | null {
    return this.nextPartitionIn('records', after);
  }

  /** Overridden by stores that have a file. */
  checkRows(_rowCountMax: number): boolean {
    return false;
  }
}

/** The table `hints` or `notes` of a store. */
class Space implements RecordSpace {
  private readonly store: PlacedStore;
  private readonly name: SpaceName;

  constructor(store: PlacedStore, name: SpaceName) {
    this.store = store;
    this.name = name;
  }

  get(partition: PartitionId, key: RecordKey): StoredRecord {
    return this.store.get(placeOf(this.name, partition), key);
  }

  put(partition: PartitionId, key: RecordKey, record: Uint8Array): boolean {
    return this.store.put(placeOf(this.name, partition), key, record);
  }

  remove(partition: PartitionId, key: RecordKey): boolean {
    return this.store.remove(placeOf(this.name, partition), key);
  }

  entries(partition: PartitionId, ...page: PageBounds): StoreEntry[] {
    return this.store.entries(placeOf(this.name, partition), ...page);
  }

  nextPartition(after: PartitionId | null): PartitionId | null {
    return this.store.nextPartitionIn(this.name, after);
  }
}

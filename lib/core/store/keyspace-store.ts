/**
 * The base class of stores. It maps the three logical tables of a store onto keyspace IDs, so that a
 * subclass implements each operation only once.
 */
import type { KeyOrder, PartitionId, RecordKey } from '../base/address.ts';
import type { PartitionStore, RecordSpace, StoredRecord, StoreEntry } from './contract.ts';
import { type Place, placeOf, type SpaceName } from './place.ts';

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

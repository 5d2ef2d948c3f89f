/**
 * The base class of stores. It maps the three logical tables of a store onto keyspace IDs, so that a
 * subclass implements each operation only once.
 */
import type { KeyOrder, PartitionId, RecordKey } from '../base/address.ts';
import { type KeyspaceId, keyspaceIdOf, type SpaceName } from './keyspace-id.ts';
import type { PartitionStore, RecordSpace, StoredRecord, StoreEntry } from './partition-store.ts';

/** Which entries of a place are wanted: see `RecordSpace.entries`. */
type PageBounds = [after: RecordKey | null, countMax: number, order?: KeyOrder];

/** Base class for stores: a call on the table `hints` or `notes` becomes one with a place. */
export abstract class KeyspaceStore
  implements RecordSpace, Pick<PartitionStore, 'hints' | 'notes'>
{
  readonly hints: RecordSpace = new Space(this, 'hints');
  readonly notes: RecordSpace = new Space(this, 'notes');

  abstract get(keyspaceId: KeyspaceId, key: RecordKey): StoredRecord;
  abstract put(keyspaceId: KeyspaceId, key: RecordKey, record: Uint8Array): boolean;
  abstract remove(keyspaceId: KeyspaceId, key: RecordKey): boolean;
  abstract entries(keyspaceId: KeyspaceId, ...page: PageBounds): StoreEntry[];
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
  private readonly store: KeyspaceStore;
  private readonly name: SpaceName;

  constructor(store: KeyspaceStore, name: SpaceName) {
    this.store = store;
    this.name = name;
  }

  get(partition: PartitionId, key: RecordKey): StoredRecord {
    return this.store.get(keyspaceIdOf(this.name, partition), key);
  }

  put(partition: PartitionId, key: RecordKey, record: Uint8Array): boolean {
    return this.store.put(keyspaceIdOf(this.name, partition), key, record);
  }

  remove(partition: PartitionId, key: RecordKey): boolean {
    return this.store.remove(keyspaceIdOf(this.name, partition), key);
  }

  entries(partition: PartitionId, ...page: PageBounds): StoreEntry[] {
    return this.store.entries(keyspaceIdOf(this.name, partition), ...page);
  }

  nextPartition(after: PartitionId | null): PartitionId | null {
    return this.store.nextPartitionIn(this.name, after);
  }
}

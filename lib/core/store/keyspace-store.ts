/**
 * The base class of stores. It maps the three logical tables of a store onto keyspace IDs, so that a
 * subclass implements each operation only once.
 */
import type { KeyOrder, PartitionId, RecordKey } from '../base/address.ts';
import { type KeyspaceId, keyspaceIdOf, type SpaceName } from './keyspace-id.ts';
import { inPartition } from './merged-scan.ts';
import type {
  BatchReader,
  OutlineEntry,
  OutlineSource,
  PartitionEntry,
  PartitionKey,
  PartitionStore,
  RecordSpace,
  StoredRecord,
  StoreEntry,
  StoreScan,
} from './partition-store.ts';

/** The paging parameters of `RecordSpace.entries`. */
export type PageBounds = [
  after: RecordKey | null,
  countMax: number,
  order?: KeyOrder,
  through?: RecordKey | null,
];

/**
 * The base class of stores. It translates calls on the `hints` and `notes` tables into calls with a
 * keyspace ID.
 */
export abstract class KeyspaceStore
  implements RecordSpace, BatchReader, Pick<PartitionStore, 'hints' | 'notes'>
{
  readonly hints: RecordSpace = new Space(this, 'hints');
  readonly notes: RecordSpace = new Space(this, 'notes');
  readonly outlines: OutlineSource = {
    get: (partition, key) => this.getOutline(partition, key),
    entries: (...page) => this.listOutlines(...page),
  };

  abstract get(keyspaceId: KeyspaceId, key: RecordKey): StoredRecord;
  abstract put(keyspaceId: KeyspaceId, key: RecordKey, record: Uint8Array): boolean;
  abstract remove(keyspaceId: KeyspaceId, key: RecordKey): boolean;
  abstract entries(keyspaceId: KeyspaceId, ...page: PageBounds): StoreEntry[];
  abstract scanOutlines(scan: StoreScan): PartitionEntry[];
  abstract nextPartitionIn(space: SpaceName, after: PartitionId | null): PartitionId | null;

  nextPartition(after: PartitionId | null): PartitionId | null {
    return this.nextPartitionIn('records', after);
  }

  getOutlines(keys: readonly PartitionKey[]): (PartitionEntry | null)[] {
    return keys.map(({ partition, key }) => {
      const entry = this.getOutline(partition, key);
      return entry && inPartition(partition, entry);
    });
  }

  readRecords(entries: readonly PartitionEntry[]): StoreEntry['record'][] {
    return entries.map(({ partition, key, record, complete }) =>
      complete === undefined ? record : this.get(partition, key)!,
    );
  }

  /** Returns the complete record by default. Stores that keep values apart override this method. */
  protected getOutline(keyspaceId: KeyspaceId, key: RecordKey): OutlineEntry | null {
    const record = this.get(keyspaceId, key);
    return record === null ? null : { key, record };
  }

  protected listOutlines(keyspaceId: KeyspaceId, ...page: PageBounds): OutlineEntry[] {
    return this.entries(keyspaceId, ...page);
  }
}

/** A view of a store's `hints` or `notes` table. */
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

/** How maps list and read the items of their store, be it nodes or a table. */
import type { PartitionId, RecordKey } from '../../core/base/address.ts';
import type { Scan } from '../bucket/scan.ts';
import type { RequestSettings } from '../client/client.ts';
import type { Item } from './item.ts';
import type { ItemLocation } from './item-requests.ts';
import type { CopyChoice } from './single-replica-reads.ts';

export interface ItemReads {
  /** The settings of a request without options. */
  readonly settings: RequestSettings;
  /**
   * @param copy Reads single copies, which may be old.
   */
  readerOf(copy: CopyChoice | undefined, settings: RequestSettings): ItemReader;
}

/** The keys of a list, and how many of them in which order. */
export type ItemScan = Omit<Scan, 'keysOnly'>;

/** Reads items, and entries of indexes. Lists have those that exist, in the order of their keys. */
export interface ItemReader {
  list(scan: ItemScan): AsyncIterable<ListedRecord>;
  /** Lists without values. */
  keys(scan: ItemScan): AsyncIterable<ListedKey>;
  read(location: ItemLocation): Promise<Item>;
  /**
   * Reads items, each as of its own moment.
   *
   * @param name Of the list, for an error that is about one of them; `null` if the application has no list.
   */
  readMany(locations: readonly ItemLocation[], name: string | null): Promise<Item[]>;
  /** It reads single copies, which may be old. */
  readonly mayBeStale: boolean;
}

export interface ListedRecord {
  readonly key: RecordKey;
  readonly item: Item;
}

export interface ListedKey {
  readonly key: RecordKey;
  readonly partition: PartitionId;
  /** If false, only a read tells whether the item exists. */
  readonly isKnownToExist: boolean;
}

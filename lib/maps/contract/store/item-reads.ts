/**
 * The interfaces through which maps scan and read their store, which is a cluster or a DynamoDB
 * table.
 */

import type { RequestSettings } from '../../../client/client.ts';
import type { Scan } from '../../../client/scans/scan.ts';
import type { RecordKey } from '../../../core/base/address.ts';
import type { Batches } from '../../../core/base/batches.ts';
import type { Item, ItemLocation, ItemState } from '../format/item.ts';
import type { KeyRange } from '../format/key-ranges.ts';
import type { ListedKey, ListRequest, ListResult } from './listing.ts';

export interface ItemReads {
  /** Throws if ranges cannot be read. An index query calls it before it waits for its index. */
  checkRanges?(): void;
  /** The default settings of a request. */
  readonly settings: RequestSettings;
  /** Returns a reader. If `copy` is set, it reads single replicas, which may be stale. */
  readerOf(copy: CopyChoice | undefined, settings: RequestSettings): ItemReader;
  /** Counts the existing items in the range of an ascending scan that has no limit. */
  count(scan: ItemScan, settings: RequestSettings): Promise<number>;
}

/** The key range, order and limit of a scan. */
export interface ItemScan extends Omit<Scan, 'keysOnly'> {
  /** In a scan of an index, this function returns the entries that an item has in that index. */
  readonly entriesOf?: (key: RecordKey, item: Item) => readonly ItemLocation[];
}

/** The rows that the caller of a short listing needs, which can be more than it has requested. */
export type WantedRows = Pick<ItemScan, 'limit' | 'entriesOf'>;

/** Reads items and index entries. Scans yield the existing ones in key order. */
export interface ItemReader {
  list(scan: ItemScan): Batches<ListedRecord>;
  /** Scans only the keys, without their values. */
  keys(scan: ItemScan): Batches<ListedKey>;
  /** Lets the sequencer read a short listing. A reader that would not gain from it has no such method. */
  readonly listAtOnce?:
    | ((request: ListRequest, wanted: WantedRows) => Promise<ListResult>)
    | undefined;
  /** Reads the first row of a listing. Only the reader of a transaction with writes has this method. */
  readonly first?: (<Found>(read: FirstRead<Found>) => Promise<Found | undefined>) | undefined;
  /** Returns rows whose iteration fails once the reader's snapshot or transaction has ended. */
  whileActive?<Found>(rows: readonly Found[]): Iterable<Found>;
  read(location: ItemLocation): Promise<Item>;
  /**
   * Reads several items independently, so the result is not a snapshot.
   *
   * @param name The name of the application's array of keys, for error messages, or `null` if the
   * keys come from a listing.
   */
  readMany(locations: readonly ItemLocation[], name: string | null): Promise<Item[]>;
  /** True if the reader uses eventually consistent reads, whose results may be stale. */
  readonly mayBeStale: boolean;
  /** The Unix time as of which items count as expired, if the reader belongs to a pinned listing. */
  readonly asOfMs?: number | undefined;
  /** Only the reader of a cluster's snapshot has this. */
  readonly snapshot?: SnapshotReads | undefined;
}

/** The read of the first row of a listing without an offset. */
export interface FirstRead<Found> {
  /** Identifies the listing's ranges, positions and order. */
  readonly name: string;
  readonly source: {
    readonly order: ItemScan['order'];
    readonly items: KeyRange;
    positionOf(found: Found): string;
    rowsOf(location: ItemLocation, item: Item): readonly Found[];
  };
  readonly read: (after: string | null) => Promise<Found | undefined>;
}

/** Relates a snapshot to the store's current state. */
export interface SnapshotReads {
  /** The Unix time as of which items count as expired. */
  readonly wallMs: number;

  /** See `IsolationAccess.replacedIn`. */
  differencesIn(scanned: readonly KeyRange[]): Promise<readonly ItemState[]>;
  /** Derives a count from that of the current state. Returns `null` if the caller must list the rows. */
  count(count: SnapshotCount): Promise<number | null>;
}

export interface SnapshotCount {
  /** The counted items or index entries, and the items that they can belong to. */
  readonly scanned: readonly KeyRange[];
  readonly items: KeyRange;
  /** Counts the rows of the snapshot in one call, or returns `null`. */
  countAtOnce(session: number): Promise<number | null>;
  /** Counts the committed rows that are live at the time of the snapshot, or returns `null`. */
  countCurrent(): Promise<number | null>;
  /** Returns the number of rows that an existing item has. */
  rowCountOf(key: RecordKey, item: Item): number;
}

export interface ListedRecord {
  readonly key: RecordKey;
  readonly item: Item;
  /** The item's value, if an index query has already decoded it with the map's codec. */
  readonly decoded?: { readonly value: unknown } | null;
}

/**
 * Selects the replica for an eventually consistent map read. `any` reads a random replica. `oldest`
 * queries all replicas and returns the most outdated one.
 */
export type CopyChoice = 'any' | 'oldest';

export type ListedRow = ListedRecord & ListedKey;

/** The interface through which maps manage and query their secondary indexes and their key type. A *fill* is a backfill. */
import type { RequestSettings } from '../../../client/request.ts';
import type { ItemLocation } from '../format/item.ts';
import type { EntryRange } from '../format/key-ranges.ts';
import type { KeySignature } from '../format/key-type.ts';
import type { Duplicate, MapIndex, WantedIndex } from '../format/map-index.ts';
import type { Indexer } from '../format/value-indexer.ts';
import type { ScannedItem } from './item-change.ts';

/**
 * The index operations of a store. `map` is always a map's name as it is encoded in record keys.
 */
export interface IndexAccess {
  /**
   * Adds indexes to a map, unless it already has them.
   *
   * @param asked The only index that the caller needs. If it is complete, the result may come from
   * a cache that is a few seconds old.
   * @returns All indexes of the map, including the failed ones.
   * @throws {RingletError} RINGLET_OPTION_INVALID if an index of the same name has other fields.
   */
  define(
    map: string,
    wanted: readonly WantedIndex[],
    settings: RequestSettings,
    asked?: string,
  ): Promise<readonly MapIndex[]>;
  /**
   * Drops an index, or all indexes and the key type if `name` is `null`. Returns the matching dropped indexes whose
   * entries still have to be deleted.
   */
  drop(map: string, name: string | null, settings: RequestSettings): Promise<readonly MapIndex[]>;
  /** Returns the key type that is recorded for a map (`key-type-guard.ts`). */
  keyTypeOf(map: string, settings: RequestSettings): Promise<KeySignature | null>;
  /** Replaces that type, whatever keys the map has. Only the tools that copy maps need this. */
  setKeyType(map: string, keyType: KeySignature | null, settings: RequestSettings): Promise<void>;
  /** Waits briefly for the key types that are being stored in the background. A table stores none that way. */
  flushKeyTypes?(settings: RequestSettings): Promise<void>;
  /** Declares a failed or imported index again, unless it has already been rebuilt or removed. */
  rebuild(map: string, id: number, settings: RequestSettings): Promise<void>;
  /** Removes the definition of a dropped index after all of its entries have been deleted. */
  forget(map: string, id: number, settings: RequestSettings): Promise<void>;
  /**
   * Takes or renews the lease on a map's backfill. If another client holds it, the result has the ID 0 and
   * that client's progress. A store without this method lets every client build.
   */
  leaseFill?(map: string, own: FillLease, settings: RequestSettings): Promise<FillLease>;
  releaseFill?(map: string, id: number, settings: RequestSettings): Promise<void>;
  /**
   * Starts a backfill. Call it before scanning the items that may be missing entries.
   *
   * @returns The state to pass to {@link endFill}, or `null` if all indexes of the map are
   * complete.
   */
  beginFill(map: string, settings: RequestSettings): Promise<IndexBackfill | null>;
  /**
   * Backfills the missing index entries of one item, and fails the indexes that cannot store it.
   *
   * @param scanned The item, which is not read again if it is still current.
   * @returns The IDs of the indexes that needed a backfill when the call started.
   */
  fill(
    item: ItemLocation,
    indexer: Indexer,
    settings: RequestSettings,
    scanned?: ScannedItem,
  ): Promise<readonly number[]>;
  /**
   * Marks the backfilled indexes as complete, unless an item was written without entries during the
   * backfill. The unique indexes that have duplicates fail instead.
   */
  endFill(
    map: string,
    fill: IndexBackfill,
    duplicates: readonly Duplicate[],
    settings: RequestSettings,
  ): Promise<void>;
  /**
   * Returns true if a live item has these encoded values in a unique index. It deletes the item if that
   * has expired, so that setting the clock back cannot make it a duplicate.
   */
  holds(
    item: ItemLocation,
    id: number,
    values: string,
    indexer: Indexer,
    settings: RequestSettings,
  ): Promise<boolean>;
  /**
   * Deletes an index entry if it is stale, which means that its item no longer has the indexed
   * values.
   */
  check(
    item: ItemLocation,
    entry: ItemLocation,
    indexer: Indexer,
    settings: RequestSettings,
  ): Promise<void>;
  /** Tries to count entries without reading their items. */
  count(
    selection: EntrySelection,
    indexer: Indexer,
    settings: RequestSettings,
  ): Promise<EntryCount>;
  /**
   * Returns a version if all selected entries are known to match their items, and otherwise `null`.
   * If two calls return the same version, no entry has changed between them.
   */
  exactVersion(selection: EntrySelection, settings: RequestSettings): Promise<string | null>;
}

/** A lease on a backfill expires unless it is renewed within this time. */
export const FILL_LEASE_MS = 2000;

export interface FillLease {
  /** It is 0 if the client has no lease. */
  readonly id: number;
  /** The number of items that the builder has indexed in its current pass. */
  readonly completedCount: number;
}

/** A backfill in progress, with the IDs of the indexes that it builds. */
export interface IndexBackfill {
  readonly ids: readonly number[];
  /** Those of the indexes that the backfill must check for duplicates. */
  readonly uniqueIndexes: readonly MapIndex[];
  /** The dropped predecessors of these indexes, whose entries the backfill deletes first. */
  readonly replacedIds: readonly number[];
  /**
   * How often items may have appeared without index entries, or an index has needed another check for
   * duplicates, before the backfill started. If the count has grown by the end, the backfill must be repeated.
   */
  readonly unknownCount: number;
}

/** The entries that a query selects. */
export interface EntrySelection {
  readonly map: string;
  /** The ID of the index. */
  readonly id: number;
  readonly ranges: readonly EntryRange[];
  /** True if the ranges belong to several alternatives, and an item that matches several counts once. */
  readonly isMerged?: boolean | undefined;
  /** The Unix time as of which entries count as expired. @default now */
  readonly asOfMs?: number | undefined;
}

/** A number, `'retry'` if another attempt may succeed, or `null` if the caller must read the items. */
export type EntryCount = number | 'retry' | null;

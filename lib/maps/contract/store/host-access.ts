/** Synchronous access to the sequencer's caches, which only its own thread has. */

import type { RequestSettings } from '../../../client/request.ts';
import type { ScannedRecord } from '../../../client/scans/live-records.ts';
import type { Scan } from '../../../client/scans/scan.ts';
import type { PartitionId, RecordKey } from '../../../core/base/address.ts';
import type { Batches } from '../../../core/base/batches.ts';
import type { Item, ItemLocation } from '../format/item.ts';
import type { MapIndex } from '../format/map-index.ts';
import type { EntrySelection } from './index-access.ts';
import type { CountedRange } from './isolation-access.ts';
import type { ScanTracker } from './item-change.ts';
import type { ListedRow } from './item-reads.ts';
import type { ListRequest, ShortListing } from './listing.ts';

export interface HostAccess {
  /** It is `undefined` if the sequencer's client cannot check the nodes' health. */
  readonly cached: CacheReads | undefined;
  /**
   * Returns what `IndexAccess.define` would, or `null` if that call could wait or fail, or if the
   * sequencer's caches may not be read now.
   */
  indexesOf(map: string, settings: RequestSettings): readonly MapIndex[] | null;
  /** Works like `IsolationAccess.list` if all rows are cached. The caller must pass the result to {@link onListed}. */
  listCached(request: ListRequest, settings: RequestSettings): ShortListing | null;
  /** True if a count of some items or index entries needs no message. */
  hasCount(counted: CountedRange | EntrySelection, settings: RequestSettings): boolean;
  /** Counts a listing that needed no message. Returns a promise if other work must run first. */
  onListed(request: ListRequest, listing: ShortListing): Promise<void> | null;
  /**
   * Prepares a scan whose items will be changed or indexed. The caller must close the result, which is
   * `null` while in-doubt writes can exist.
   */
  trackScan(prefix: string, settings: RequestSettings): Promise<ScanTracker | null>;
}

/** The reads of the row cache, which `cached-reads.ts` describes. */
export interface CacheReads {
  readonly allowanceBytes: number;
  accepts(partition: PartitionId | null, settings: RequestSettings): boolean;
  onHit(kind: 'get' | 'scan', rowCount: number, key: RecordKey): Promise<void> | null;
  getMany(locations: readonly ItemLocation[], lookup: 'read' | 'stream'): (Item | null)[];

  loadGroups(missed: readonly ItemLocation[], settings: RequestSettings): Promise<unknown> | null;
  openEntries(asOfMs?: number): CachedEntries;
  scan<Found>(
    scan: Scan,
    settings: RequestSettings,
    readNodes: (scan: Scan) => Batches<ScannedRecord>,
    convert: (found: Omit<ScannedRecord, 'coordinator'>) => Found,
  ): Batches<Found | ListedRow>;
}

/** The position of a scan in the row cache, which `row-cursor.ts` describes. */
export interface CacheCursor {
  readonly isComplete: boolean;
  readonly unknown: ItemLocation | null;
  next(time: { readonly wallMs: number }): ListedRow | null;
}

/** The index entries of the row cache at one moment. */
export interface CachedEntries {
  /** Returns true for a key to leave out, even if its write is pending. */
  readonly skips?: (key: RecordKey) => boolean;
  readonly time: { readonly wallMs: number };
  readonly rows: {
    openCursor(scan: Pick<Scan, 'from' | 'to' | 'order' | 'keysOnly'>): CacheCursor;
  };
}

/** More keys than this are looked up one at a time, so that they cannot block the event loop. */
export const LOOKUP_COUNT_MAX = 1024;

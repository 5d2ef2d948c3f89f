/** A snapshot as a store provides it. */
import type { RequestSettings } from '../../../client/request.ts';
import type { Item, ItemLocation, ItemState } from '../format/item.ts';
import type { KeyRange } from '../format/key-ranges.ts';
import type { ExpiringRange, SnapshotRequest } from './isolation-access.ts';
import type { ListRequest, ListResult } from './listing.ts';
import type { PlannedWrite } from './many-writes.ts';

export interface SnapshotSource {
  /** The Unix time as of which the items of a range count as expired. */
  readonly wallMs: number;
  /** The snapshot's session on the sequencer. A table has none. */
  readonly session?: number;
  list?(request: ListRequest, settings: RequestSettings): Promise<ListResult>;
  /** @throws {RingletError} RINGLET_SNAPSHOT_EXPIRED, and the errors of a get */
  read(locations: readonly ItemLocation[], settings: RequestSettings): Promise<readonly Item[]>;
  /**
   * Call this after a scan of the store's current state. It returns the items of those ranges that may
   * differ in the snapshot, and adds the ranges to what a transaction has read. A store that cannot read
   * ranges in a snapshot omits this method.
   */
  replacedIn?(
    scanned: readonly KeyRange[],
    settings: RequestSettings,
  ): Promise<readonly ItemState[]>;
  /**
   * Writes items atomically, unless something that was read has changed.
   *
   * @param expiring The ranges in which the transaction has seen items that expire.
   * @throws {RingletError} RINGLET_CONTEXT_STALE or RINGLET_SNAPSHOT_EXPIRED if the transaction must run
   * again, and the errors of a transaction
   */
  commit(
    writes: readonly PlannedWrite[],
    expiring: readonly ExpiringRange[],
    settings: RequestSettings,
  ): Promise<void>;
  /** Waits before the next attempt of a transaction. A store that queues retries by reservation omits this method. */
  backOff?(retryCount: number, waitMsMax: number): Promise<void>;
  /** Works like {@link close}, and returns the ranges that the next attempt should reserve. It never fails. */
  takeConflicts(): Promise<readonly KeyRange[]>;
  close(): void;
}

export type OpenSnapshot = (
  request: SnapshotRequest,
  settings: RequestSettings,
) => Promise<SnapshotSource>;

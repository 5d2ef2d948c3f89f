/**
 * The remote calls for map items between a client in another thread or process (`remote-items.ts`)
 * and the cluster's thread (`item-server.ts`). `item-formats.ts` defines their encoding.
 */

import type { WaitCause } from '../../lib/client/call-origin.ts';
import type { Constraint, RemovalCause } from '../../lib/client/request.ts';
import type { PartitionId, RecordKey } from '../../lib/core/base/address.ts';
import type { Replication } from '../../lib/core/config/replication.ts';
import type { Item } from '../../lib/maps/contract/format/item.ts';
import type { MapIndex } from '../../lib/maps/contract/format/map-index.ts';
import type { ItemEntries } from '../../lib/maps/contract/format/value-indexer.ts';
import type { StoredChange, WatchRequest } from '../../lib/maps/contract/store/change-source.ts';
import type { NewValue } from '../../lib/maps/contract/store/item-change.ts';

/** A request to the sequencer. The type of `body` depends on the method. */
export interface ItemRequest<Body = unknown> {
  /** The name of the map operation, for error messages. */
  readonly operation: string;

  readonly replication: Replication;
  readonly timeoutMs: number;
  /** The time at which the timeout started, by the client's clock. */
  readonly sentMs: number;
  readonly coordinator: string | undefined;
  /** The zone or node at which the client is located. */
  readonly clientLocation: string | undefined;
  /**
   * The ID under which the client has registered the request's callbacks. The
   * sequencer passes it to the {@link ClientMethods}.
   */
  readonly callbacks: number;
  /** The ID of the client's trace that records this request, or 0 if it is not traced. */
  readonly trace: number;
  /** True if a read is one of many, which the host then batches. */
  readonly isBatched: boolean;
  /** True if the request has a `RequestSettings.origin`. */
  readonly hasOrigin: boolean;
  readonly followsWrites: boolean;
  /** See `RequestSettings.enclosing`. It is 0 if there is no such session. */
  readonly enclosing: number;
  readonly constraints: readonly Pick<Constraint, 'map' | 'index'>[];
  readonly body: Body;
}

export interface ItemResponse<Result> {
  readonly result: Result;
  /**
   * True once the in-doubt writes of an earlier process are resolved, so the client may read from
   * the nodes directly.
   */
  readonly isSettled: boolean;
}

/** A {@link NewValue} whose `indexer` function is replaced by its number within the request. */
export interface SentValue extends Omit<NewValue, 'indexer'> {
  readonly indexer: number | undefined;
}

/** The new value for each item of a change, or `null` to leave that item unchanged. */
export type SentDecision = readonly (SentValue | null)[];

/**
 * The result of running a change's callback on a cached item. The sequencer applies it if the item
 * is still the same, and otherwise asks the client again while it holds the item's lock.
 */
export interface Proposal {
  /** The version of the item that the callback received. */
  readonly itemVersion: number;
  /** True if that item had a value. An item keeps its version when it expires. */
  readonly hadValue: boolean;
  readonly next: SentValue | null;
}

/**
 * The operations whose changes may be sent as a {@link Proposal}. Each changes a single item with a
 * synchronous callback. Transactions are not among them, because they are documented to have
 * exclusive access to their items.
 */
export const optimisticOperations: ReadonlySet<string> = new Set([
  'update',
  'add',
  'delete',
  'set',
]);

/** An item that the host puts into a client's cache. It is valid while its slot has its stamp. */
export interface CachedItem {
  readonly type: 'cache';
  readonly key: RecordKey;
  readonly slot: number;
  readonly stamp: number;
  readonly item: Item;
}

/** A message from the host to a client's cache. It has no response. */
export type CacheUpdate = CachedItem | { readonly type: 'clear' };

export interface WatchStart {
  /** The ID that the client has assigned to the watch. */
  readonly watch: number;
  readonly wanted: WatchRequest;
}

/** The group and the method of a call in `item-calls.ts`. */
export type CallName = `${string}.${string}`;

/** All methods that the cluster's thread offers. */
export interface ServerMethods {
  [name: CallName]: (request: ItemRequest<readonly unknown[]>) => Promise<ItemResponse<unknown>>;
  /** Starts collecting changes for one of the client's watches. */
  watch(request: ItemRequest<WatchStart>): Promise<void>;
  /** Waits for the next changes of a watch, and returns `null` once the watch is closed. */
  takeChanges(watch: number): Promise<readonly StoredChange[] | null>;
  endWatch(watch: number): Promise<void>;
  /** Creates the stamp file for the client's cache. Returns its ID, or `null` if that failed. */
  createStampFile(request: null): Promise<string | null>;
  /** Starts filling the client's cache if the client could open the stamp file. */
  startCache(isFileOpen: boolean): Promise<void>;
  /** Returns the number of busy clients, including this one (`host-share.ts`). */
  reportBusy(request: null): Promise<number>;
  /** Shows that the host responds (`call-deadlines.ts`). */
  ping(request: null): Promise<void>;
}

/** The callbacks that a client offers to the cluster's thread. */
export interface ClientMethods {
  /**
   * Computes the new values for the items of a change. No other write can change those items in
   * the meantime.
   */
  decide(request: {
    readonly callbacks: number;
    readonly items: readonly Item[];
  }): Promise<SentDecision>;
  /**
   * Computes the new values for consecutive changes of one item, each from the result of the one
   * before. It returns a value for at least the first change.
   */
  decideChain(request: {
    readonly callbacks: readonly number[];
    readonly item: Item;
  }): Promise<SentDecision>;
  /** Reports that the unique index of one of the request's constraints is missing. */
  reportMissing(request: {
    readonly callbacks: number;
    readonly at: number;
    readonly cause: RemovalCause;
  }): Promise<void>;
  /** Reports that a request has begun to wait. It has no response. */
  reportWait(request: { readonly callbacks: number; readonly cause: WaitCause }): Promise<void>;
  /** Reports that the partition for which a request has waited has a quorum again. It has no response. */
  reportAvailable(request: {
    readonly callbacks: number;
    readonly partition: PartitionId;
  }): Promise<void>;
  /** Reports a change of the host's `Client.slowDiskMs`. It has no response. */
  reportSlowDisks(delayMs: number): Promise<void>;
  /** Extracts the index entries from a value, using one of the request's indexer functions. */
  readIndexed(request: {
    readonly callbacks: number;
    readonly indexer: number;
    readonly value: Uint8Array;
    readonly indexes: readonly MapIndex[];
  }): Promise<ItemEntries | null>;
}

/** The longest delay of a timer. Only a call of a service may have no timeout. */
export const TIMEOUT_MS_MAX = 2 ** 31 - 1;

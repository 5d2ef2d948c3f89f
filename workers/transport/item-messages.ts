/**
 * The RPC messages for map items between a remote client (`remote-items.ts`) and the cluster's
 * thread (`item-server.ts`). They also travel between processes, so their field and method names
 * must not change.
 */

import type { IndexAccess } from '../../lib/api/map/index/index-access.ts';
import type { ItemEntries } from '../../lib/api/map/index/item-indexes.ts';
import type { MapIndex } from '../../lib/api/map/index/map-index.ts';
import type { Item } from '../../lib/api/map/item.ts';
import type { NewValue } from '../../lib/api/map/item-change.ts';
import type { ItemLocation } from '../../lib/api/map/item-requests.ts';
import type { StoredChange } from '../../lib/api/map/watch/change-feed.ts';
import type { WatchRequest } from '../../lib/api/map/watch/change-source.ts';
import { withOwnBuffer } from '../../lib/core/base/bytes.ts';
import type { Replication } from '../../lib/core/config/replication.ts';
import type { ErrorData } from '../../lib/core/error-serialization.ts';

export interface ItemRequest {
  /** The name of the map operation, for error messages. */
  readonly operation: string;
  readonly locations: readonly ItemLocation[];
  readonly replication: Replication;
  readonly timeoutMs: number;
  /**
   * The time at which the timeout started, by the client's clock. Client processes with earlier
   * releases omit it.
   */
  readonly sentMs?: number;
  readonly coordinator: string | undefined;
}

/**
 * A {@link NewValue} as it is sent to the cluster's thread, with its `indexer` function replaced by
 * an ID.
 */
export interface SentValue extends Omit<NewValue, 'indexer'> {
  readonly indexer: number | undefined;
}

export interface SetRequest extends ItemRequest {
  readonly next: SentValue;
}

export interface SetManyRequest extends ItemRequest {
  /** The new value for each item that the request names. */
  readonly next: readonly SentValue[];
  /**
   * The index of this message's first write within the whole `setMany` call, for error messages.
   */
  readonly firstIndex: number;
}

export interface ChangeRequest extends ItemRequest {
  /**
   * The client's ID for this update. The sequencer passes it back when it asks the client for the
   * new values ({@link ClientMethods.decide}).
   */
  readonly change: number;
}

export interface ReadManyRequest extends ItemRequest {
  /** The client's ID for this batch, which is passed back to {@link ClientMethods.endReads}. */
  readonly batch: number;
}

/** The results of some or all reads of a batch, in the compact encoding of `read-batches.ts`. */
export interface ReadResults {
  readonly numbers: readonly number[];
  /** The concatenated values of the items. */
  readonly values: Uint8Array;
  readonly failures: readonly { readonly index: number; readonly error: ErrorData }[];
}

export interface ItemResponse<Result> {
  readonly result: Result;
  /**
   * True once the in-doubt writes of an earlier process are resolved, so the client may read from
   * the nodes directly.
   */
  readonly isSettled: boolean;
}

/**
 * The item methods that the cluster's thread offers. Writes return the sequence numbers of their
 * items.
 */
export interface ItemMethods {
  read(request: ItemRequest): Promise<ItemResponse<Item>>;
  readMany(request: ReadManyRequest): Promise<ItemResponse<ReadResults>>;
  set(request: SetRequest): Promise<ItemResponse<number>>;
  setMany(request: SetManyRequest): Promise<ItemResponse<void>>;
  change(request: ChangeRequest): Promise<ItemResponse<readonly number[]>>;
  ready(request: ItemRequest): Promise<ItemResponse<boolean>>;
  index(request: IndexRequest): Promise<ItemResponse<unknown>>;
  /** Marks or unmarks an item as ephemeral, and returns the sequencer's epoch. */
  tie(request: TieRequest): Promise<ItemResponse<number>>;
}

export interface TieRequest extends ItemRequest {
  readonly isTied: boolean;
}

/** A remote call of a method of {@link IndexAccess}. */
export interface IndexRequest extends ItemRequest {
  readonly method: keyof IndexAccess;
  readonly parameters: readonly unknown[];
  /** The ID of the client's indexer function, or `null` if the method takes none. */
  readonly indexer: number | null;
}

/** The watch methods that the cluster's thread offers. The client assigns an ID to each watch. */
export interface WatchMethods {
  /** Starts collecting changes for one of the client's watches. */
  watch(
    request: ItemRequest & { readonly watch: number; readonly wanted: WatchRequest },
  ): Promise<void>;
  /** Waits for the next changes of a watch, and returns `null` once the watch is closed. */
  takeChanges(watch: number): Promise<readonly StoredChange[] | null>;
  endWatch(watch: number): Promise<void>;
}

/** The callbacks that a client offers to the cluster's thread. */
export interface ClientMethods {
  /**
   * Computes the new values for the items of an update. No other write can change those items in
   * the meantime.
   */
  decide(request: {
    readonly change: number;
    readonly items: readonly Item[];
  }): Promise<readonly (SentValue | null)[]>;
  /** Extracts the index entries from a value, using the client's indexer function. */
  readIndexed(request: {
    readonly indexer: number;
    readonly value: Uint8Array;
    readonly indexes: readonly MapIndex[];
  }): Promise<ItemEntries | null>;
  /** Receives the results of reads that have completed before the rest of their batch. */
  endReads(request: { readonly batch: number; readonly ends: ReadResults }): Promise<null>;
}

/**
 * Gives a value its own buffer before it is sent, because small values are views of a larger shared
 * buffer.
 */
export function sendable<Value extends { readonly value: Uint8Array | null }>(held: Value): Value {
  if (held.value === null) return held;
  const value = withOwnBuffer(held.value);
  return value === held.value ? held : { ...held, value };
}

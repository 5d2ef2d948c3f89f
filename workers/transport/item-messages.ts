/**
 * The messages between a client in another thread and the cluster's thread about items of maps: see
 * `remote-items.ts` and `item-server.ts`.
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
  /** Names the request in errors. */
  readonly operation: string;
  readonly locations: readonly ItemLocation[];
  readonly replication: Replication;
  readonly timeoutMs: number;
  /** When that time began, by the client's clock. Clients in processes with earlier builds do not say it. */
  readonly sentMs?: number;
  readonly coordinator: string | undefined;
}

/** As {@link NewValue}. `indexer` is the number of a function of the client. */
export interface SentValue extends Omit<NewValue, 'indexer'> {
  readonly indexer: number | undefined;
}

export interface SetRequest extends ItemRequest {
  readonly next: SentValue;
}

export interface SetManyRequest extends ItemRequest {
  /** For each of the locations its value. */
  readonly next: readonly SentValue[];
  /** The number of the first one, for errors. */
  readonly firstIndex: number;
}

export interface ChangeRequest extends ItemRequest {
  /** The client's number of the change, which {@link ClientMethods.decide} is given. */
  readonly change: number;
}

export interface ReadManyRequest extends ItemRequest {
  /** The client's number of the batch, which {@link ClientMethods.endReads} is given. */
  readonly batch: number;
}

/** How reads of a batch have ended: see `read-batches.ts`. */
export interface ReadResults {
  readonly numbers: readonly number[];
  /** The values of the items, one after the other. */
  readonly values: Uint8Array;
  readonly failures: readonly { readonly index: number; readonly error: ErrorData }[];
}

export interface ItemResponse<Result> {
  readonly result: Result;
  /** From now on nodes can be asked for items: see `OwnItems`. */
  readonly isSettled: boolean;
}

/** Methods of the cluster's thread. Changes return the tickets of their items. */
export interface ItemMethods {
  read(request: ItemRequest): Promise<ItemResponse<Item>>;
  readMany(request: ReadManyRequest): Promise<ItemResponse<ReadResults>>;
  set(request: SetRequest): Promise<ItemResponse<number>>;
  setMany(request: SetManyRequest): Promise<ItemResponse<void>>;
  change(request: ChangeRequest): Promise<ItemResponse<readonly number[]>>;
  ready(request: ItemRequest): Promise<ItemResponse<boolean>>;
  index(request: IndexRequest): Promise<ItemResponse<unknown>>;
  /** Returns the keeper's term. */
  tie(request: TieRequest): Promise<ItemResponse<number>>;
}

export interface TieRequest extends ItemRequest {
  readonly isTied: boolean;
}

/** A call of {@link IndexAccess}. */
export interface IndexRequest extends ItemRequest {
  readonly method: keyof IndexAccess;
  readonly parameters: readonly unknown[];
  /** The number of a function of the client, if the method takes one. */
  readonly indexer: number | null;
}

/** The same for changes: see `ChangeSource`. Each watch has a number of the client's. */
export interface WatchMethods {
  /** Begins to collect changes for the client. */
  watch(
    request: ItemRequest & { readonly watch: number; readonly wanted: WatchRequest },
  ): Promise<void>;
  /** Waits for changes: see `ChangeSource`. */
  takeChanges(watch: number): Promise<readonly StoredChange[] | null>;
  endWatch(watch: number): Promise<void>;
}

/** Methods of the client. */
export interface ClientMethods {
  /** Decides what becomes of the items of a change. Nobody else changes them meanwhile. */
  decide(request: {
    readonly change: number;
    readonly items: readonly Item[];
  }): Promise<readonly (SentValue | null)[]>;
  /** Reads what indexes want of a value: see `Indexer`. */
  readIndexed(request: {
    readonly indexer: number;
    readonly value: Uint8Array;
    readonly indexes: readonly MapIndex[];
  }): Promise<ItemEntries | null>;
  /** Takes reads that have ended before the others of their batch. */
  endReads(request: { readonly batch: number; readonly ends: ReadResults }): Promise<null>;
}

/** As {@link withOwnBuffer}: small values share their buffers. */
export function sendable<Value extends { readonly value: Uint8Array | null }>(held: Value): Value {
  if (held.value === null) return held;
  const value = withOwnBuffer(held.value);
  return value === held.value ? held : { ...held, value };
}

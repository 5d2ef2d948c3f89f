/** The objects that the callbacks of `snapshot()` and `transaction()` receive. */

import { invalidOption, show } from '../../../core/base/check.ts';
import type { ItemKey, MapKey } from '../../../core/base/key.ts';
import { RingletError } from '../../../core/errors.ts';
import type { StoreEnvironment } from '../../contract/store/map-environment.ts';
import type { MapParts } from '../calls/map-parts.ts';
import type { IndexConditions } from '../options/options.ts';
import { ClusterMap, partsOf } from '../public/cluster-map.ts';
import { viewItemsOf } from './view-items.ts';
import { ViewMap } from './view-map.ts';
import { ViewReads } from './view-reader.ts';
import type { ViewState } from './view-state.ts';

/** A map as of a snapshot. It has the read methods of {@link ClusterMap}, without the option `copy`. */
export type SnapshotMap<
  T,
  K extends MapKey = ItemKey,
  I extends string = string,
  Q extends IndexConditions = never,
> = Pick<
  ClusterMap<T, K, I, Q>,
  | 'name'
  | 'get'
  | 'getMany'
  | 'has'
  | 'entry'
  | 'entries'
  | 'items'
  | 'keys'
  | 'values'
  | 'first'
  | 'page'
  | 'count'
>;

/**
 * A map inside a transaction. Its reads see the transaction's own writes, which take effect at the commit.
 * A listing sees only the writes that precede its first step, so a loop never meets its own writes.
 * The version of an item that the transaction has written is valid only inside the transaction.
 * A bulk write that fails midway aborts the transaction, even if you catch its error.
 */
export type TransactionMap<
  T,
  K extends MapKey = ItemKey,
  I extends string = string,
  Q extends IndexConditions = never,
> = SnapshotMap<T, K, I, Q> &
  Pick<
    ClusterMap<T, K, I, Q>,
    'set' | 'setMany' | 'add' | 'update' | 'updateMany' | 'delete' | 'clear'
  >;

/** All maps as of one moment. It can be used only until the callback of `snapshot()` has ended. */
export interface Snapshot {
  /** Returns a read-only view of a map, with the map's codec, key type and indexes. */
  map<T, K extends MapKey, I extends string, Q extends IndexConditions>(
    map: ClusterMap<T, K, I, Q>,
  ): SnapshotMap<T, K, I, Q>;
}

/** One attempt of a transaction. It can be used only until its callback and the calls that it has started have ended. */
export interface Transaction {
  /** Returns a map whose reads and writes are part of the transaction. */
  map<T, K extends MapKey, I extends string, Q extends IndexConditions>(
    map: ClusterMap<T, K, I, Q>,
  ): TransactionMap<T, K, I, Q>;
}

const statesByView = new WeakMap<Transaction, ViewState>();

/** Implements both {@link Snapshot} and {@link Transaction}. */
export function viewOf(state: ViewState, store: StoreEnvironment): Transaction {
  const items = viewItemsOf(state, store.items);
  const views = new Map<object, unknown>();
  const view: Transaction = {
    map<T, K extends MapKey, I extends string, Q extends IndexConditions>(
      map: ClusterMap<T, K, I, Q>,
    ) {
      state.checkActive();
      if (!views.has(map)) {
        const parts = checkedPartsOf(map, state, store);
        const reads = new ViewReads(state, parts.reads.store, store.items);
        const own = parts.inView({ ...parts.environment, items, reads });
        views.set(map, new ViewMap(own, state, parts.reads));
      }
      return views.get(map) as TransactionMap<T, K, I, Q>;
    },
  };
  statesByView.set(view, state);
  return view;
}

/** Works like `tx.map()`, but returns a type that the functions of `internal.ts` accept. */
export type OpenInTransaction = <T>(map: ClusterMap<T>) => ClusterMap<T>;

/**
 * Runs a write that has the option `transaction`. As for the writes of `tx.map()`, the transaction waits
 * for it, even if its callback does not.
 */
export function writeInTransaction<Result>(
  tx: Transaction,
  write: (open: OpenInTransaction) => Promise<Result>,
): Promise<Result> {
  const state = statesByView.get(tx);
  if (state?.kind === 'transaction')
    return state.runWrite(() => write(tx.map as OpenInTransaction));
  const expected =
    'the `tx` that the callback of `cluster.transaction(async (tx) => ...)` receives';
  return Promise.reject(invalidOption('transaction', tx, expected));
}

/** @throws {RingletError} RINGLET_OPTION_INVALID */
function checkedPartsOf<T, K extends MapKey>(
  map: ClusterMap<T, K>,
  state: ViewState,
  store: StoreEnvironment,
): MapParts<T> {
  if (!(map instanceof ClusterMap))
    throw invalidOption('map', map, 'a map object, as `cluster.map(name)` returns it');
  const parts = partsOf(map as ClusterMap<T>);
  const { kind } = state;
  if (parts.environment.items !== store.items) {
    throw new RingletError(
      'RINGLET_OPTION_INVALID',
      `${kind}(): the map ${show(map.name)} belongs to another cluster or client`,
      {
        advice: `Open all maps of a ${kind} on the object that you call ${kind}() on.`,
      },
    );
  }
  const { settings } = parts.reads.store;
  state.settings ??= settings;
  if (state.settings.location === settings.location) return parts;
  throw new RingletError(
    'RINGLET_OPTION_INVALID',
    `${kind}(): the map ${show(map.name)} has another location than the first one`,
    {
      advice: `Open all maps of a ${kind} with the same \`location\`.`,
    },
  );
}

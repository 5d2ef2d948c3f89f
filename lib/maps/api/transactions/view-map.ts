/**
 * A map in a snapshot or a transaction. It runs the same functions as `ClusterMap`, on parts whose store
 * is the view. It lacks the methods that cannot be part of a transaction, such as `drop()` and `watch()`.
 */

import { recordRead } from '../../../client/nested-writes.ts';
import { noOptions } from '../../../core/base/check.ts';
import type { MapKey } from '../../../core/base/key.ts';
import { clear } from '../bulk/clear.ts';
import { setMany } from '../bulk/set-many.ts';
import { BulkUpdate } from '../bulk/update-many.ts';
import { addItem, deleteItem, setItem, updateItem } from '../calls/item-writes.ts';
import type { MapParts } from '../calls/map-parts.ts';
import { ClusterMap } from '../public/cluster-map.ts';
import type { MapReads } from '../reads/map-reads.ts';
import type { ViewState } from './view-state.ts';

/** These methods use only the `parts` of their map. */
const READ_METHODS = ['get', 'getMany', 'has', 'entry'] as const;
const LISTING_METHODS = ['first', 'page', 'count'] as const;
const ITERATOR_METHODS = ['entries', 'items', 'keys', 'values'] as const;

export class ViewMap<T> {
  readonly name: string;
  private readonly parts: MapParts<T>;
  private readonly state: ViewState;
  /** The reads of the same map outside the view. */
  private readonly origin: MapReads;

  static {
    const define = <Result>(
      names: readonly (keyof ClusterMap<unknown>)[],
      run: (state: ViewState, start: () => Result) => Result,
    ): void => {
      for (const name of names) {
        const method = ClusterMap.prototype[name] as (...args: unknown[]) => Result;
        Object.defineProperty(ViewMap.prototype, name, {
          value(this: ViewMap<unknown>, ...args: unknown[]): Result {
            const { state } = this;
            // A transaction does not validate what its callback reads from a snapshot.
            if (state.kind === 'snapshot') recordRead(this.origin);
            return state.tracksReads
              ? run(state, () => method.apply(this, args))
              : method.apply(this, args);
          },
        });
      }
    };
    define<Promise<unknown>>(READ_METHODS, (state, start) => state.runRead(start()));
    define(LISTING_METHODS, runListing);
    define(ITERATOR_METHODS, iterate);
  }

  constructor(parts: MapParts<T>, state: ViewState, origin: MapReads) {
    this.name = parts.name;
    this.parts = parts;
    this.state = state;
    this.origin = origin;
  }

  set(key: MapKey, value: T, options = noOptions): Promise<unknown> {
    return this.state.runWrite(() => setItem(this.parts, key, value, options));
  }

  setMany(entries: Iterable<readonly [MapKey, T]>, options = noOptions): Promise<unknown> {
    return this.state.runWrite(() => setMany(this.parts, entries, options), true);
  }

  add(key: MapKey, value: T, options = noOptions): Promise<unknown> {
    return this.state.runWrite(() => addItem(this.parts, key, value, options));
  }

  update(key: MapKey, change: (value: T | undefined) => T, options = noOptions): Promise<unknown> {
    return this.state.runWrite(() => updateItem(this.parts, key, change, options));
  }

  updateMany(change: (value: T) => T, options = noOptions): Promise<unknown> {
    return this.runRangeWrite(() => new BulkUpdate(this.parts, change, options).run());
  }

  delete(key: MapKey, options = noOptions): Promise<unknown> {
    return this.state.runWrite(() => deleteItem(this.parts, key, options));
  }

  clear(options = noOptions): Promise<unknown> {
    return this.runRangeWrite(() => clear(this.parts, options));
  }

  private runRangeWrite(start: () => Promise<unknown>): Promise<unknown> {
    return this.state.runWrite(() => {
      this.state.checkRanges();
      return start();
    }, true);
  }
}

function runListing(state: ViewState, start: () => Promise<unknown>): Promise<unknown> {
  let read!: Promise<unknown>;
  const mark = state.beginListing(() => {
    read = start();
  });
  return state.runRead(read.finally(() => state.endListing(mark)));
}

async function* iterate(
  state: ViewState,
  start: () => AsyncGenerator<unknown, void, void>,
): AsyncGenerator<unknown, void, void> {
  const rows = start();
  let first!: Promise<IteratorResult<unknown>>;
  const mark = state.beginListing(() => {
    first = rows.next();
  });
  try {
    for (
      let next = await state.runRead(first);
      next.done !== true;
      next = await state.runRead(rows.next())
    )
      yield next.value;
  } finally {
    state.endListing(mark);
    await rows.return();
  }
}

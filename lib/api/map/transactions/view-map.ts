/**
 * A map in a snapshot or a transaction. It runs the same functions as `ClusterMap`, on parts whose store
 * is the view. It lacks the methods that cannot be part of a transaction, such as `drop()` and `watch()`.
 */
import { noOptions } from '../../../core/base/check.ts';
import type { ItemKey } from '../../../core/base/key.ts';
import { clear } from '../bulk/clear.ts';
import { setMany } from '../bulk/set-many.ts';
import { BulkUpdate } from '../bulk/update-many.ts';
import { addItem, deleteItem, setItem, updateItem } from '../calls/item-writes.ts';
import type { MapParts } from '../calls/map-parts.ts';
import { ClusterMap } from '../public/cluster-map.ts';
import type { ViewState } from './view-state.ts';

/** These methods use only the `parts` of their map. */
const READ_METHODS = ['get', 'getMany', 'has', 'entry', 'first', 'page', 'count'] as const;
const ITERATOR_METHODS = ['entries', 'items', 'keys', 'values'] as const;

export class ViewMap<T> {
  readonly name: string;
  private readonly parts: MapParts<T>;
  private readonly state: ViewState;

  static {
    for (const method of ITERATOR_METHODS)
      Object.defineProperty(ViewMap.prototype, method, { value: ClusterMap.prototype[method] });
    for (const method of READ_METHODS) {
      const read = ClusterMap.prototype[method] as (...args: unknown[]) => Promise<unknown>;
      Object.defineProperty(ViewMap.prototype, method, {
        async value(this: ViewMap<unknown>, ...args: unknown[]) {
          this.state.runningReadCount++;
          try {
            return await read.apply(this, args);
          } finally {
            this.state.runningReadCount--;
          }
        },
      });
    }
  }

  constructor(parts: MapParts<T>, state: ViewState) {
    this.name = parts.name;
    this.parts = parts;
    this.state = state;
  }

  set(key: ItemKey, value: T, options = noOptions): Promise<unknown> {
    return this.state.runWrite(() => setItem(this.parts, key, value, options));
  }

  setMany(entries: Iterable<readonly [ItemKey, T]>, options = noOptions): Promise<unknown> {
    return this.state.runWrite(() => setMany(this.parts, entries, options), true);
  }

  add(key: ItemKey, value: T, options = noOptions): Promise<unknown> {
    return this.state.runWrite(() => addItem(this.parts, key, value, options));
  }

  update(key: ItemKey, change: (value: T | undefined) => T, options = noOptions): Promise<unknown> {
    return this.state.runWrite(() => updateItem(this.parts, key, change, options));
  }

  updateMany(change: (value: T) => T, options = noOptions): Promise<unknown> {
    return this.runRangeWrite(() => new BulkUpdate(this.parts, change, options).run());
  }

  delete(key: ItemKey, options = noOptions): Promise<unknown> {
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

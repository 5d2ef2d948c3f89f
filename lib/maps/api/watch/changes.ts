/** The async iterator that `map.watch()` returns, and its public types. */
import { addAbortListener, removeAbortListener } from '../../../core/base/abort-listeners.ts';
import type { ItemKey, MapKey } from '../../../core/base/key.ts';
import type { HostTime } from '../../../core/base/time.ts';
import { withYield } from '../../../core/base/yielding-calls.ts';
import { checkAborted } from '../../../core/errors.ts';
import type { ChangeSource, StoredChange } from '../../contract/store/change-source.ts';
import type { ItemEntry } from '../options/options.ts';

/**
 * A change to a map item, as yielded by `map.watch()`. `value`, `version` and `expiresMs` describe
 * the item after the change, so `value` is `undefined` if it was deleted or has expired.
 */
export interface ItemChange<T, K extends MapKey = ItemKey> extends ItemEntry<T> {
  /** The key of the item that changed. */
  readonly key: K;
  /**
   * The item's previous value. It is `undefined` if the item did not exist, if that value was lost to
   * corruption or garbage-collected after its expiry, or if the write was already in flight when the
   * watch started.
   */
  readonly before: T | undefined;
  /**
   * Whether this is an existing item that was yielded because of `initial: true`, and not a change.
   */
  readonly isInitial: boolean;
}

/**
 * An async iterator of a map's changes, as returned by `map.watch()`. It ends when the cluster
 * closes, when you exit the loop over it, or when you call `return()`.
 */
export interface ItemChanges<T, K extends MapKey = ItemKey>
  extends AsyncIteratorObject<ItemChange<T, K>, void, void> {
  /**
   * Resolves once the watch is sure to report all later writes of all clients. Await it before you
   * tell another thread or process to write. Calls on the watched items through the same client need no
   * wait, because they run after the watch has started, except for reads with `copy`.
   *
   * It never rejects and has no timeout. If the watch ends or fails before it starts, the promise
   * resolves, and the iterator reports the outcome. `watch()` always provides it, but your own
   * implementations of this interface may omit it.
   */
  readonly ready?: Promise<void>;
  /** Stops watching and ends the iteration. */
  return(): Promise<IteratorReturnResult<void>>;
  /** Returns this iterator, so that it works with `for await`. */
  [Symbol.asyncIterator](): ItemChanges<T, K>;
}

const END: IteratorReturnResult<void> = Object.freeze({ done: true, value: undefined });

/**
 * Turns the batches of a change source into an iterator of single changes.
 *
 * @param signal Aborts the iteration with RINGLET_ABORTED.
 * @param decode Decodes each change at the time that the application reads it.
 */
export function readChanges<T, K extends MapKey>(
  source: ChangeSource,
  time: HostTime,
  signal: AbortSignal | null,
  decode: (change: StoredChange) => ItemChange<T, K>,
): ItemChanges<T, K> {
  let part: readonly StoredChange[] | null = [];
  let index = 0;
  /** The pending request for the next batch, which concurrent `next()` calls share. */
  let taking: Promise<void> | null = null;
  const take = async () => {
    part = await source.take();
    index = 0;
    taking = null;
  };
  const ready = Promise.withResolvers<void>();
  void Promise.resolve(source.started).then(ready.resolve);
  const close = () => {
    ready.resolve();
    source.close();
  };
  const end = async () => {
    part = null;
    removeAbortListener(signal, close);
    close();
    return END;
  };
  if (signal?.aborted === true) close();
  addAbortListener(signal, close);
  const next = async (): Promise<IteratorResult<ItemChange<T, K>, void>> => {
    while (part !== null && index === part.length) {
      taking ??= take();
      try {
        await taking;
        checkAborted('watch()', signal);
      } catch (error) {
        await end();
        throw error;
      }
    }
    return part === null ? END : { done: false, value: decode(part[index++]!) };
  };
  const changes: ItemChanges<T, K> = {
    ready: withYield(time, ready.promise),
    next: () => withYield(time, next()),
    return: () => withYield(time, end()),
    [Symbol.asyncIterator]: () => changes,
    [Symbol.asyncDispose]: async () => void (await withYield(time, end())),
  };
  return changes;
}

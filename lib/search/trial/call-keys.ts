/**
 * Finds the keys that a call touches, in its arguments, its callbacks and its result.
 *
 * Invariant: the module and Ringlet see the same values and promises as without a recording.
 */
import { types } from 'node:util';
import { JobQueue } from '../../adapters/jobs.ts';
import { Bucket, Counters } from '../../index.ts';
import { resultOf, shown } from './value-text.ts';

export interface Collection {
  readonly kind: 'map' | 'bucket' | 'queue' | 'redis' | 'table' | 'http';
  readonly name: string;
}

/** A key of a map or bucket, or the ID of a job. */
export interface ItemKey extends Collection {
  readonly key: unknown;
  /** The name and the key, as in `accounts 'ann'`. */
  readonly subject: string;
}

/** The use of one key by a call. */
export interface Touch extends ItemKey {
  readonly isWrite: boolean;
  /** This describes the call's use of the key, such as `read 5`. It is empty if the text of the call shows that. */
  detail: string;
}

export interface Touched {
  readonly touches: Touch[];
  /** The collections in which the call can have used keys that it does not reveal, as `count` and `clear` do. */
  readonly ranges: Collection[];
}

type Callable = (...args: unknown[]) => unknown;
type OnReturned = (returned: unknown) => void;

const SINGLE_READS = ['get', 'entry', 'has', 'result'];
const SINGLE_WRITES = ['set', 'put', 'add', 'update', 'delete', 'repeat', 'revive'];
const LISTINGS = ['entries', 'items', 'keys', 'page', 'first', 'list'];
const RANGE_CALLS = ['values', 'count', 'clear', 'drop', 'updateMany', 'counts', 'stats', 'drain'];
const JOB_SELECTIONS = ['retry', 'cancel', 'remove'];
const VIEW_METHODS = [
  ...[...SINGLE_READS, ...SINGLE_WRITES, ...LISTINGS, ...RANGE_CALLS],
  ...['getMany', 'setMany'],
];

const KEY_LENGTH_MAX = 200;

/** A call with more keys counts as one on its whole collection. */
const TOUCH_COUNT_MAX = 1000;

export function collectionOf(object: object): Collection {
  if (object instanceof Counters) return collectionOf(Reflect.get(object, 'bucket'));
  const kind = object instanceof Bucket ? 'bucket' : object instanceof JobQueue ? 'queue' : 'map';
  return { kind, name: Reflect.get(object, 'name') ?? 'cluster' };
}

export function itemKeyOf({ kind, name }: Collection, key: unknown): ItemKey {
  return { kind, name, key, subject: `${name} ${shown(key, KEY_LENGTH_MAX)}` };
}

/** Calls `onResult` with the value of a promise, which does not count as awaiting it. */
function whenFulfilled(returned: unknown, onResult: (result: never) => void): void {
  if (!types.isPromise(returned)) return;
  const recorded = Promise.prototype.then.call(returned, onResult as Callable);
  // A failed call has no result, and an unexpected result must not fail the run.
  recorded.catch(() => {});
}

/** Records the keys of a call, and returns a function that needs its return value. It may replace arguments. */
export function followKeys(
  touched: Touched,
  collection: Collection,
  method: string,
  args: unknown[],
  isInTransaction = false,
): OnReturned {
  const add = (key: unknown, isWrite: boolean, detail = ''): Touch => {
    const touch = { ...itemKeyOf(collection, key), isWrite, detail };
    if (touched.touches.length < TOUCH_COUNT_MAX) touched.touches.push(touch);
    else if (!touched.ranges.includes(collection)) touched.ranges.push(collection);
    return touch;
  };
  const [first, second] = args;
  if (method === 'transaction') followTransaction(touched, args);
  else if (collection.kind === 'queue' && (method === 'add' || method === 'enqueue')) {
    const { id } = Object(second);
    if (id !== undefined) add(id, true);
    else return (returned) => whenFulfilled(returned, ({ id }) => id && add(id, true));
  } else if (SINGLE_READS.includes(method)) {
    const touch = add(first, false, isInTransaction ? method : '');
    if (isInTransaction)
      return (returned) =>
        whenFulfilled(returned, (value) => (touch.detail = `${method} returned ${shown(value)}`));
  } else if (SINGLE_WRITES.includes(method)) {
    const hasValue = method === 'set' || method === 'add';
    const touch = add(
      first,
      true,
      isInTransaction ? `${method}${hasValue ? ` ${shown(second)}` : ''}` : '',
    );
    if (isInTransaction && method === 'update')
      return (returned) =>
        whenFulfilled(returned, (value) => (touch.detail = `updated to ${shown(value)}`));
  } else if (method === 'getMany' && Array.isArray(first)) {
    const touches = first.map((key) => add(key, false, 'read'));
    return (returned) =>
      whenFulfilled(returned, (values: unknown[]) => {
        for (const [index, touch] of touches.entries())
          touch.detail = `read ${resultOf(values[index], 'get')}`;
      });
  } else if (method === 'setMany' && Symbol.iterator in Object(first)) {
    args[0] = tapped(first as Iterable<unknown>, (entry) => {
      if (Array.isArray(entry)) add(entry[0], true, `set ${shown(entry[1])}`);
    });
  } else if (method === 'batch' && Array.isArray(first)) {
    for (const { key, type, value } of first.map(Object))
      add(key, true, value === undefined ? String(type) : `${type} ${shown(value)}`);
  } else if (JOB_SELECTIONS.includes(method) && Object(first).id !== undefined) {
    add(Object(first).id, true);
  } else if (LISTINGS.includes(method)) {
    // A listing without options also shows that a key was absent.
    if (first === undefined) touched.ranges.push(collection);
    return (returned) =>
      followListing(returned, (item) => {
        if (method === 'keys') return void add(item, false, 'listed');
        const {
          key,
          id,
          value = item,
        } = Array.isArray(item) ? { key: item[0], value: item[1] } : Object(item);
        add(key ?? id, false, `listed ${resultOf(value, 'get')}`);
      });
  } else touched.ranges.push(collection);
  return () => {};
}

/** Shows each entry to `onEntry`. An iterable that may be read only once is replaced with one that does so as it is read. */
function tapped(entries: Iterable<unknown>, onEntry: (entry: unknown) => void): Iterable<unknown> {
  if (Array.isArray(entries) || types.isMap(entries)) {
    for (const entry of entries) onEntry(entry);
    return entries;
  }
  return (function* () {
    for (const entry of entries) {
      onEntry(entry);
      yield entry;
    }
  })();
}

function followListing(returned: unknown, onItem: (item: unknown) => void): void {
  if (types.isPromise(returned)) {
    whenFulfilled(returned, (result: { items?: unknown[] } | undefined) => {
      for (const item of result === undefined ? [] : (result.items ?? [result])) onItem(item);
    });
    return;
  }
  const items = returned as AsyncGenerator<unknown>;
  const next = items.next.bind(items);
  items.next = () => {
    const step = next();
    whenFulfilled(step, ({ done, value }: IteratorResult<unknown>) => done || onItem(value));
    return step;
  };
}

/** The details are those of the callback's last run. Keys that only an earlier run has used remain. */
function followTransaction(touched: Touched, args: unknown[]): void {
  const [first, second] = args;
  if (typeof first === 'function') {
    const followed = new WeakSet<object>();
    args[0] = new Proxy(first, {
      apply(callback, self, given) {
        const earlier = new Map(touched.touches.splice(0).map((one) => [one.subject, one]));
        for (const one of earlier.values())
          touched.touches.push({ ...one, isWrite: false, detail: '' });
        followViews(touched, given[0], followed);
        return Reflect.apply(callback, self, given);
      },
    });
  } else if (Array.isArray(first) && first.every(Array.isArray) && typeof second === 'function') {
    const touches = first.map(
      ([map, key]): Touch => ({
        ...itemKeyOf(collectionOf(Object(map)), key),
        isWrite: true,
        detail: '',
      }),
    );
    touched.touches.push(...touches);
    args[1] = new Proxy(second, {
      apply(callback, self, given) {
        for (const [index, touch] of touches.entries())
          touch.detail = `read ${shown(given[0]?.[index])}`;
        const values: unknown = Reflect.apply(callback, self, given);
        for (const [index, touch] of Array.isArray(values) ? touches.entries() : [])
          touch.detail += `, wrote ${shown((values as unknown[])[index])}`;
        return values;
      },
    });
  }
}

/** Ringlet recognizes a transaction and its maps by their identity, so their methods are replaced in place. */
function followViews(touched: Touched, tx: { map: Callable }, followed: WeakSet<object>): void {
  if (followed.has(tx)) return;
  followed.add(tx);
  const open = tx.map;
  tx.map = (...given) => {
    const view = open(...given) as Record<string, Callable>;
    if (followed.has(view)) return view;
    followed.add(view);
    for (const name of VIEW_METHODS.filter((one) => one in view)) {
      const method = view[name]!;
      const value: Callable = (...args) => {
        const onReturned = followKeys(touched, collectionOf(view), name, args, true);
        const returned = method.apply(view, args);
        onReturned(returned);
        return returned;
      };
      Object.defineProperty(view, name, { value });
    }
    return view;
  };
}

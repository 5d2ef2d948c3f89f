/**
 * The interface through which the Keys panel accesses any kind of store, and helpers that its
 * adapters share.
 */
import { isRingletError, RingletError } from '../../../core/errors.ts';
import type {
  ItemKeyJson,
  ItemPage,
  ItemSummary,
  ItemView,
  KeyTypes,
  ValueText,
  WantedByIndex,
} from './item-view.ts';

/**
 * The read consistency: `'any'` reads a single, possibly stale replica, and `undefined` reads a
 * quorum.
 */
export type ReadMode = 'any' | undefined;

export interface ItemWrite {
  /** The version of the item that the browser read, or `null` if the item must not exist. */
  readonly version: string | null;
  readonly value: ValueText;
  /** The TTL in milliseconds, or `undefined` to keep the current expiry time. */
  readonly ttlMs: number | undefined;
  /** True to save the value even if its encoding or its key type differs from that of the existing items. */
  readonly isConfirmed?: boolean;
}

/**
 * An adapter for a bucket, a map, a DynamoDB table or a Redis database.
 *
 * Invariant: every change is a compare-and-set. It fails with RINGLET_CONTEXT_STALE if the item has
 * changed since the browser read it.
 */
export interface Store {
  /** Returns one page of items. {@link ListRequest} describes the parameters. */
  list(filter: readonly string[], after: unknown, index?: WantedByIndex): Promise<ItemPage>;
  /** Returns the type that a new key must have. Only maps have this method. */
  keyTypes?(): Promise<KeyTypes>;
  /** Returns an item, or `null` if it does not exist. */
  read(key: ItemKeyJson): Promise<ItemView | null>;
  save(key: ItemKeyJson, write: ItemWrite): Promise<void>;
  /**
   * Deletes an item. Returns a function that restores it unless the key has been written again
   * since.
   */
  remove(key: ItemKeyJson, version: string): Promise<() => Promise<void>>;
}

/** The number of items in a page. */
export const PAGE_COUNT = 50;

/** Collects one page of items from a listing. The page's cursor is its last key. */
export async function takePage<T>(
  found: AsyncIterable<T>,
  summaryOf: (one: T) => ItemSummary,
  keyNames: readonly string[],
): Promise<ItemPage> {
  const items: ItemSummary[] = [];
  for await (const one of found) {
    if (items.length === PAGE_COUNT) return { items, next: items.at(-1)!.key, keyNames };
    items.push(summaryOf(one));
  }
  return { items, next: null, keyNames };
}

export async function first<T>(found: AsyncIterable<T>): Promise<T | null> {
  for await (const one of found) return one;
  return null;
}

/**
 * Awaits a conditional write, and replaces a version conflict with an error that is worded for the
 * web UI.
 */
export async function unlessChanged<T>(write: Promise<T>): Promise<T> {
  try {
    return await write;
  } catch (error) {
    throw isRingletError(error, 'RINGLET_CONTEXT_STALE') ? stale('changed') : error;
  }
}

/** The error message for each kind of write conflict. */
export const conflictMessages = {
  changed: 'The item has changed since you opened it. Reload it and repeat your change.',
  deleted: 'The item has been deleted since you opened it. Add it again if you still need it.',
  exists: 'An item with this key already exists. Edit that item instead.',
} as const;

export function stale(reason: keyof typeof conflictMessages): RingletError {
  return new RingletError('RINGLET_CONTEXT_STALE', conflictMessages[reason]);
}

/** Creates the error for invalid input from the browser or another HTTP client. */
export function invalidInput(problem: string, advice?: string): RingletError {
  return new RingletError('RINGLET_OPTION_INVALID', problem, { advice });
}

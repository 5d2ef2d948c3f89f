/** The calls of the page to any store, and the code that all stores share. */
import { isRingletError, RingletError } from '../../core/errors.ts';
import type {
  ItemKeyJson,
  ItemPage,
  ItemSummary,
  ItemView,
  ValueText,
  WantedByIndex,
} from './item-view.ts';

/** The copies that a store lists and reads; `undefined`: as many as tell the last write. */
export type ShownCopy = 'any' | undefined;

export interface ItemWrite {
  /** The version of the item that the page has seen; `null` if the item must not exist. */
  readonly version: string | null;
  readonly value: ValueText;
  /** Milliseconds until it expires. `undefined`: it keeps its end. */
  readonly ttlMs: number | undefined;
}

/**
 * A bucket, a map, a table, or the keys of Redis.
 *
 * Invariant: a change is refused with RINGLET_CONTEXT_STALE if the item is not as the page has seen it.
 */
export interface Store {
  /** @param filter See {@link ListRequest}. */
  list(filter: readonly string[], after: unknown, index?: WantedByIndex): Promise<ItemPage>;
  /** `null` if there is no such item. */
  read(key: ItemKeyJson): Promise<ItemView | null>;
  save(key: ItemKeyJson, write: ItemWrite): Promise<void>;
  /** @returns a function that brings the item back, unless somebody has written it since */
  remove(key: ItemKeyJson, version: string): Promise<() => Promise<void>>;
}

/** Items that are shown at once. */
export const PAGE_COUNT = 50;

/** Takes a page of a list. It goes on after the last key that is in it. */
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

/** Waits for a write that is refused if its key was changed. */
export async function unlessChanged<T>(write: Promise<T>): Promise<T> {
  try {
    return await write;
  } catch (error) {
    throw isRingletError(error, 'RINGLET_CONTEXT_STALE') ? stale('changed') : error;
  }
}

/** Why a change is refused. */
export const refusals = {
  changed: 'The item has changed since you opened it. Reload it and repeat your change.',
  deleted: 'The item has been deleted since you opened it. Add it again if you still need it.',
  exists: 'An item with this key already exists. Edit that item instead.',
} as const;

export function stale(reason: keyof typeof refusals): RingletError {
  return new RingletError('RINGLET_CONTEXT_STALE', refusals[reason]);
}

/** The error for input that cannot be used, from a person or a program. */
export function mistake(problem: string, advice?: string): RingletError {
  return new RingletError('RINGLET_OPTION_INVALID', problem, { advice });
}

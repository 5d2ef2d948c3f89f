/**
 * A merge join of one map in two stores. Both sides are scanned in key order, so neither has to fit
 * in memory.
 */

import { equalBytes } from '../../core/base/bytes.ts';
import type { MapKey } from '../../core/base/key.ts';
import type { ClusterMap, ListedItem } from '../../index.ts';
import { keyTextsOf } from '../../maps/api/internal.ts';
import type { Sides } from './comparison.ts';

export type ByteMap = ClusterMap<Uint8Array, MapKey>;
export type ByteItem = ListedItem<Uint8Array, MapKey>;

/** A key's item in the source and in the target. A side is `null` if it has no such item. */
export interface ItemPair extends Sides<ByteItem | null> {
  readonly key: MapKey;
  /** The key as a string that sorts in scan order (see `keyTextsOf`). */
  readonly text: string;
}

/**
 * Yields a pair for every key that exists on either side, in key order.
 *
 * @throws {RingletError} Any error of `map.items`.
 */
export async function* listPairs(maps: Sides<ByteMap>): AsyncGenerator<ItemPair, void, void> {
  const textOf = keyTextsOf(maps.from);
  const lists = { from: maps.from.items(), to: maps.to.items() };
  const next = async (side: keyof Sides<unknown>) => {
    const { value: item } = await lists[side].next();
    return item ? { item, text: textOf(item.key) } : null;
  };
  let [from, to] = await Promise.all([next('from'), next('to')]);
  while (from !== null || to !== null) {
    const first = from === null || (to !== null && to.text < from.text) ? to! : from;
    const { text } = first;
    const [isHere, isThere] = [from?.text === text, to?.text === text];
    const { key } = first.item;
    yield { key, text, from: isHere ? from!.item : null, to: isThere ? to!.item : null };
    if (isHere) from = await next('from');
    if (isThere) to = await next('to');
  }
}

export function isEqual({ from, to }: ItemPair): boolean {
  if (from === null || to === null) return from === to;
  return from.expiresMs === to.expiresMs && equalBytes(from.value, to.value);
}

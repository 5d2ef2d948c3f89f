/**
 * Checks that the keys of an import have the type of the maps into which they are written. A number among
 * strings, for example, would make the application's listings fail.
 */

import { showKey } from '../client/bucket/value-format.ts';
import { isPlainKey, partsOfKey } from '../core/base/item-key.ts';
import type { MapKey } from '../core/base/key.ts';
import { runUncounted } from '../core/base/work-counts.ts';
import { isRingletError } from '../core/errors.ts';
import type { ItemListOptions } from '../maps/api/options/options.ts';
import type { ClusterMap } from '../maps/api/public/cluster-map.ts';

/** Returns a sentence about a key whose type differs from that of its map's keys, or else `null`. */
export type KeyCheck = (key: MapKey) => string | null;

/** Reads the first and the last key of a map. If they have different types, every key is accepted. */
export async function keyCheckOf(
  map: ClusterMap<Uint8Array, MapKey>,
  options: Pick<ItemListOptions, 'copy' | 'timeoutMs' | 'signal'>,
): Promise<KeyCheck> {
  const read = (reverse: boolean) => runUncounted(() => map.first({ ...options, reverse }));
  try {
    const first = await read(false);
    const last = first && (await read(true));
    if (!first || !last || shapeOf(first.key) !== shapeOf(last.key)) return () => null;
    const expected = shapeOf(first.key);
    return (key) =>
      shapeOf(key) === expected
        ? null
        : `The key ${showKey(key)} has another type than the existing key ${showKey(first.key)}`;
  } catch (error) {
    if (!isRingletError(error)) throw error;
    return () => null;
  }
}

/** A map without a `keyType` accepts all plain keys, so they count as one type. */
function shapeOf(key: MapKey): string {
  return isPlainKey(key) ? '' : String(partsOfKey(key).map((part) => typeof part === 'number'));
}

/**
 * Lets tools check that a key has the type of a map's existing keys. A number among strings, for example,
 * would make the application's listings fail.
 */

import { showKey } from '../../../client/bucket/value-format.ts';
import { isPlainKey, partsOfKey } from '../../../core/base/item-key.ts';
import type { MapKey } from '../../../core/base/key.ts';
import { runUncounted } from '../../../core/base/work-counts.ts';
import { isRingletError } from '../../../core/errors.ts';
import type { ItemListOptions } from '../options/options.ts';
import type { ClusterMap } from './cluster-map.ts';

/**
 * Returns the first key of a map if the last one has the same type. Returns `null` if it does not, or if the
 * map cannot be read, and `undefined` if the map is empty.
 */
export async function sampleKey(
  map: ClusterMap<Uint8Array, MapKey>,
  options: Pick<ItemListOptions, 'copy' | 'timeoutMs' | 'signal'>,
): Promise<MapKey | null | undefined> {
  const read = (reverse: boolean) => runUncounted(() => map.first({ ...options, reverse }));
  try {
    const first = await read(false);
    const last = first && (await read(true));
    if (first === undefined || last === undefined) return undefined;
    return shapeOf(first.key) === shapeOf(last.key) ? first.key : null;
  } catch (error) {
    if (!isRingletError(error)) throw error;
    return null;
  }
}

/** Returns a sentence that describes the difference between the types of two keys, or `null`. */
export function findKeyMismatch(sample: MapKey | null | undefined, key: MapKey): string | null {
  if (sample === null || sample === undefined || shapeOf(key) === shapeOf(sample)) return null;
  return `The key ${showKey(key)} has another type than the key ${showKey(sample)} of the same map`;
}

/** A map without a `keyType` accepts all plain keys, so they count as one type. */
function shapeOf(key: MapKey): string {
  return isPlainKey(key) ? '' : String(partsOfKey(key).map((part) => typeof part === 'number'));
}

/** Creates the secondary indexes of a source map on the target map. */

import { declareIndexes, indexesOf, type WantedIndex } from '../../api/map/internal.ts';
import { json, type MapStore } from '../../index.ts';
import type { Sides } from './comparison.ts';

/**
 * The only codec whose indexes the migration can create, because every store can decode JSON. Other
 * codecs belong to the application.
 */
const KNOWN_CODEC = json().name;

/**
 * Creates the missing indexes, and returns descriptions of those that it could not create. Call it
 * before the first item is copied, so that the indexes need no backfill.
 *
 * @throws {RingletError} Any error of `map.indexNames`.
 */
export async function copyIndexes(stores: Sides<MapStore>, map: string): Promise<string[]> {
  const wanted = await indexesOf(stores.from.map(map));
  if (wanted.length === 0) return [];
  const present = await indexesOf(stores.to.map(map));
  const added: WantedIndex[] = [];
  const missing: string[] = [];
  for (const { name, fields, codec, failure } of wanted) {
    if (failure !== undefined) {
      // On the empty target, this index would reject the items that made it fail.
      missing.push(`the index ${name}, which has failed: query it in the source to see why`);
      continue;
    }
    const other = present.find((one) => one.name === name || one.codec !== codec);
    if (other === undefined && codec === KNOWN_CODEC) {
      added.push({ name, fields, codec, isImported: true });
    } else if (other === undefined) {
      const fix = 'it is built when the application opens the map with that codec and index';
      missing.push(`the index ${name}, which needs the codec ${codec}: ${fix}`);
    } else if (other.codec !== codec || JSON.stringify(other.fields) !== JSON.stringify(fields)) {
      const fix = 'remove that index from the target with `removeIndex()`';
      missing.push(
        `the index ${name}, which conflicts with the target's index ${other.name}: ${fix}`,
      );
    }
  }
  if (added.length > 0) await declareIndexes(stores.to.map(map), added);
  return missing;
}

/** Header. */

import { indexesOf } from '../api/map/internal.ts';
import { json, type MapStore } from '../index.ts';
import type { Sides } from './comparison.ts';

/** Every store reads the values of this codec, whichever codec writes them. Others are the program's own. */
const KNOWN_CODEC = json().name;

/**
 * Call this before the first item is copied: the indexes are then whole at once.
 *
 * @returns the indexes that the target still lacks, in words
 * @throws {RingletError} as `map.indexNames`
 */
export async function copyIndexes(stores: Sides<MapStore>, map: string): Promise<string[]> {
  const wanted = await indexesOf(stores.from.map(map));
  if (wanted.length === 0) return [];
  const present = await indexesOf(stores.to.map(map));
  const added: [string, readonly string[]][] = [];
  const missing: string[] = [];
  for (const { name, fields, codec } of wanted) {
    const other = present.find((one) => one.name === name || one.codec !== codec);
    if (other === undefined && codec === KNOWN_CODEC) added.push([name, fields]);
    else if (other === undefined) {
      const cure = 'it is built when the application opens the map with that codec and index';
      missing.push(`the index ${name}, which needs the codec ${codec}: ${cure}`);
    } else if (other.codec !== codec || JSON.stringify(other.fields) !== JSON.stringify(fields)) {
      const cure = 'remove that index from the target with `removeIndex()`';
      missing.push(
        `the index ${name}, which conflicts with the target's index ${other.name}: ${cure}`,
      );
    }
  }
  if (added.length > 0) {
    await stores.to.map(map, { indexes: Object.fromEntries(added) }).indexNames();
  }
  return missing;
}

/** Creates the secondary indexes and the key type of a source map on the target map. */

import { isRingletError, problemOf } from '../../core/errors.ts';
import { type ClusterMap, json, type MapKey, type MapStore } from '../../index.ts';
import {
  declarationOf,
  declareIndexes,
  definedMapsOf,
  indexesOf,
  isSameDefinition,
  type MapIndex,
  recordedKeyTypeOf,
  recordKeyType,
  type WantedIndex,
} from '../../maps/api/internal.ts';
import type { Sides } from './comparison.ts';

/**
 * The only codec whose indexes the migration can create, because every store can decode JSON. Other
 * codecs belong to the application.
 */
const KNOWN_CODEC = json().name;

export interface CopiedIndexes {
  /** Descriptions of the source's indexes that the target does not have. */
  readonly missingSettings: readonly string[];
  /** The names of the source's unique indexes that the target does not enforce. */
  readonly missingConstraints: readonly string[];
}

/** Returns the names of the maps that have items, a key type or a unique index. */
export async function mapsToCopy(source: MapStore): Promise<string[]> {
  const names = new Set(await source.maps());
  for await (const name of definedMapsOf(source.map('any'))) {
    if (names.has(name)) continue;
    const map = source.map(name);
    if (
      (await recordedKeyTypeOf(map)) !== null ||
      (await indexesOf(map)).some(({ unique }) => unique)
    )
      names.add(name);
  }
  return [...names];
}

/** Gives the target the key type of the source, or none if the source has none. */
export async function copyKeyType({
  from,
  to,
}: Sides<ClusterMap<Uint8Array, MapKey>>): Promise<void> {
  const [wanted, present] = await Promise.all([recordedKeyTypeOf(from), recordedKeyTypeOf(to)]);
  if (wanted !== null || present !== null) await recordKeyType(to, wanted);
}

/**
 * Creates the missing indexes. Call it before the first item is copied, so that they need no backfill,
 * and again once all items are copied.
 *
 * @param areItemsCopied True to also create the unique indexes that are incomplete or have failed in the
 * source. They could reject some of its items.
 * @throws {RingletError} Any error of `map.indexNames`.
 */
export async function copyIndexes(
  stores: Sides<MapStore>,
  map: string,
  areItemsCopied = false,
): Promise<CopiedIndexes> {
  const all = await indexesOf(stores.from.map(map));
  const wanted = all.filter(({ unique, isWhole }) => areItemsCopied || isWhole || !unique);
  if (wanted.length === 0) return { missingSettings: [], missingConstraints: [] };
  const target = stores.to.map(map, { keyType: 'any' });
  const present = await indexesOf(target);
  const added: WantedIndex[] = [];
  const problems = new Map<string, string>();
  for (const index of wanted) {
    const { name, codec, unique } = index;
    const other = present.find((one) => one.name === name || one.codec !== codec);
    const problem = obstacleOf(index, other);
    if (problem !== null) problems.set(name, problem);
    else if (other === undefined || (unique && !other.unique))
      added.push({ ...declarationOf(index), isImported: true });
  }
  try {
    if (added.length > 0) await declareIndexes(target, added);
  } catch (error) {
    if (!isRingletError(error, 'RINGLET_UNSUPPORTED')) throw error;
    for (const { name, unique } of added)
      if (unique) problems.set(name, `the target does not support: ${problemOf(error)}`);
    const others = added.filter(({ unique }) => !unique);
    if (others.length > 0) await declareIndexes(target, others);
  }
  const missingConstraints: string[] = [];
  for (const { name, codec } of wanted.filter(({ unique }) => unique)) {
    if (problems.has(name)) missingConstraints.push(name);
    else if (codec === KNOWN_CODEC) await awaitBackfill(target, name);
  }
  const missingSettings = [...problems].map(
    ([name, problem]) =>
      `the ${missingConstraints.includes(name) ? 'unique ' : ''}index ${name}, which ${problem}`,
  );
  return { missingSettings, missingConstraints };
}

/**
 * Returns the reason why the target cannot get an index, or `null` if it can or already has it.
 *
 * @param other An index of the target that has the same name or another codec.
 */
function obstacleOf(index: MapIndex, other: MapIndex | undefined): string | null {
  const { codec, unique, failure } = index;
  // On the empty target, a failed index would reject the items that made it fail.
  if (failure !== undefined && !unique) return 'has failed: query it in the source to see why';
  if (other !== undefined) {
    if (!isSameDefinition(other, index))
      return `conflicts with the target's index ${other.name}: remove that index from the target with \`removeIndex()\``;
    if (other.unique || !unique) return null;
  }
  if (codec === KNOWN_CODEC) return null;
  const fix = unique
    ? 'open the map in the target with that codec and index, and query the index once'
    : 'it is built when the application opens the map with that codec and index';
  return `needs the codec ${codec}: ${fix}`;
}

/** Waits until a unique index is complete or has failed. Until then, each write has to scan the map. */
async function awaitBackfill(map: ClusterMap<unknown, MapKey>, index: string): Promise<void> {
  try {
    for await (const _ of map.keys({ index, limit: 1 }));
  } catch (error) {
    // A failed unique index still rejects new duplicates.
    if (!isRingletError(error) || !/^RINGLET_(?:UNIQUE|KEY|VALUE)_/.test(error.code)) throw error;
  }
}

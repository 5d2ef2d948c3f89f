/**
 * The keys of the range and isolation workloads. The checkers know a key by its name. A run stores the names either
 * as plain keys or as pairs of numbers, which have the same order and the same groups.
 */

import type { KeyPart, MapKey } from '../../../lib/core/base/key.ts';
import { type ClusterMap, partsOf } from '../../../lib/maps/api/public/cluster-map.ts';

/** The keys in ascending order. A slash separates a group from its key. */
export const KEYS: readonly string[] = 'a b c/1 c/2 c/3 c/4 d e f g/1 g/2 g/3 h i'.split(' ');
export const GROUPS: readonly string[] = ['c', 'g'];
export const UNGROUPED_KEYS: readonly string[] = KEYS.filter((key) => !key.includes('/'));

export const NUMBER_PAIRS = ['number', 'number'] as const;

/** The letters map to negative and fractional numbers, and to numbers whose text has another order. */
const ZERO_CODE = 'c'.charCodeAt(0);
const STEP = 2.5;

/** @param map A map, or its view in a snapshot or a transaction. */
function hasNumbers(map: object): boolean {
  return partsOf(map as ClusterMap<unknown>).format.keys.signature !== undefined;
}

function numberOf(letter: string): number {
  return STEP * (letter.charCodeAt(0) - ZERO_CODE);
}

/** The result has the type that the workloads declare for all of their maps. */
export function itemKeyOf(map: object, name: string): string {
  const [group, own] = name.split('/') as [string, string?];
  if (hasNumbers(map)) return [numberOf(group), Number(own ?? 0)] as never;
  return (own === undefined ? group : [group, own]) as never;
}

export function nameOfKey(key: MapKey): string {
  const [group, own] = [key].flat() as KeyPart[];
  const letter = typeof group === 'number' ? String.fromCharCode(ZERO_CODE + group / STEP) : group;
  return own ? `${letter}/${own}` : `${letter}`;
}

/** Converts the names in the options of a listing to the keys of a map. */
export function optionsFor(map: object, options: object): object {
  const { group, gte, lt } = options as Partial<Record<'group' | 'gte' | 'lt', string>>;
  if (!hasNumbers(map)) return options;
  if (group !== undefined) return { ...options, group: numberOf(group) };
  return gte && lt ? { ...options, gte: [numberOf(gte)], lt: [numberOf(lt)] } : options;
}

/**
 * Varies the reads of the range and isolation workloads with `anyOf`, `filter`, `offset` and `first()`. The choices
 * have their own random stream, and only runs with an even seed make them. Half of those runs have numbers in their keys.
 */
import type { Prng } from '../../../lib/core/base/prng.ts';
import { KEYS, NUMBER_PAIRS } from './range-keys.ts';
import {
  COLOR_COUNT,
  firstOf,
  listOf,
  type RangeQuery,
  type RangeValue,
  type Selection,
} from './range-queries.ts';

export function variantsOf(seed: number, random: Prng): Prng | null {
  return seed % 2 === 0 ? random.split('query variants') : null;
}

export function keyTypeOfSeed(seed: number): typeof NUMBER_PAIRS | undefined {
  return seed % 4 === 0 ? NUMBER_PAIRS : undefined;
}

/** Adds a filter to some selections. It is independent of the color, so an item can also leave the result in place. */
export function withFilter(selection: Selection, variants: Prng | null): Selection {
  if (variants === null || variants.chance(0.6)) return selection;
  const [divisor, isMultiple] = [variants.pick([3, 5]), variants.chance(0.4)];
  const accepts = (id: number) => (id % divisor === 0) === isMultiple;
  const toJSON = () => `${isMultiple ? 'only' : 'no'} multiples of ${divisor}`;
  const filter = Object.assign(({ id }: RangeValue) => accepts(id), { toJSON });
  const selects = (id: number) => selection.selects(id) && accepts(id);
  return { ...selection, options: { ...selection.options, filter }, selects };
}

/** Replaces some queries of one color by a query of several, which may be repeated, unused or none. */
export function withAlternatives(selection: Selection, variants: Prng | null): Selection {
  if (variants === null || !('index' in selection.options) || variants.chance(0.3))
    return selection;
  const length = variants.pick([0, 1, 2, 3, 3, 4, 4]);
  const anyOf = Array.from({ length }, () => variants.int(COLOR_COUNT + 1));
  const selects = (id: number) => anyOf.includes(id % COLOR_COUNT);
  return { options: { index: 'byColor', anyOf }, keys: KEYS, selects };
}

export function drawOffset(variants: Prng | null): number {
  return variants?.pick([0, 0, 1, 2, 5]) ?? 0;
}

/** Works like `listOf`, but may add an offset or call `first()`. */
export function variedListOf(
  variants: Prng | null,
  selection: Selection,
  limit: number | undefined,
  reverse: boolean,
  keysOnly: boolean,
): RangeQuery {
  const offset = drawOffset(variants);
  if (limit === 1 && variants?.chance(0.7)) return firstOf(selection, reverse, offset);
  return listOf(selection, limit, reverse, keysOnly, offset);
}

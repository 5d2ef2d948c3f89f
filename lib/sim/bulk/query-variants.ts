/**
 * Varies the reads of the range and isolation workloads with `anyOf`, `offset` and `first()`. The choices
 * have their own random stream, and only runs with an even seed make them.
 */
import type { Prng } from '../../core/base/prng.ts';
import {
  COLOR_COUNT,
  firstOf,
  KEYS,
  listOf,
  type RangeQuery,
  type Selection,
} from './range-queries.ts';

export function variantsOf(seed: number, random: Prng): Prng | null {
  return seed % 2 === 0 ? random.split('query variants') : null;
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

/**
 * A fast-check arbitrary for any Unicode character. The built-in unit `binary` is equivalent, but
 * takes seconds to enumerate all characters.
 */
import { fc } from '@fast-check/ava';

const SURROGATE_MIN = 0xd800;
const SURROGATE_COUNT = 0x800;
const CODE_POINT_MAX = 0x10ffff;

/** Generates one code point that is not a surrogate. */
export const anyCharacter = fc
  .integer({ min: 0, max: CODE_POINT_MAX - SURROGATE_COUNT })
  .map(
    (index) => String.fromCodePoint(index < SURROGATE_MIN ? index : index + SURROGATE_COUNT),
    indexOf,
  );

/**
 * Inverts the mapping, which lets fast-check also generate known troublesome strings such as
 * `__proto__`.
 */
function indexOf(text: unknown): number {
  const [first, ...others] = typeof text === 'string' ? text : '';
  if (first === undefined || others.length > 0) throw new Error('expected exactly one character');
  const point = first.codePointAt(0)!;
  return point < SURROGATE_MIN ? point : point - SURROGATE_COUNT;
}

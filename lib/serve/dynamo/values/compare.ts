/** Equality and order of attribute values, as expressions see them. */
import {
  type AttributeValue,
  attributeOf,
  contentOf,
  membersOf,
  typeOf,
} from './attribute-value.ts';
import { compareDecimals, parseDecimal } from './decimal.ts';

/** Values of different types are never equal. The members of a set have no order. */
export function equalValues(a: AttributeValue, b: AttributeValue): boolean {
  if (typeOf(a) !== typeOf(b)) return false;
  if ('L' in a && 'L' in b) {
    return a.L.length === b.L.length && a.L.every((part, index) => equalValues(part, b.L[index]!));
  }
  if ('M' in a && 'M' in b) {
    const names = Object.keys(a.M);
    if (names.length !== Object.keys(b.M).length) return false;
    return names.every((name) => {
      const other = attributeOf(b.M, name);
      return other !== undefined && equalValues(a.M[name]!, other);
    });
  }
  const members = membersOf(a);
  // Numbers are in their only form, so equal texts are equal numbers.
  if (members === undefined) return contentOf(a) === contentOf(b);
  const others = new Set(membersOf(b));
  return members.length === others.size && members.every((member) => others.has(member));
}

/**
 * Negative if `a` comes before `b`, 0 if they are equal. `undefined` if they have no order: their
 * types differ, or are neither text, numbers nor bytes.
 */
export function compareValues(a: AttributeValue, b: AttributeValue): number | undefined {
  if ('S' in a && 'S' in b) return compareText(a.S, b.S);
  if ('N' in a && 'N' in b) return compareDecimals(parseDecimal(a.N), parseDecimal(b.N));
  if ('B' in a && 'B' in b) {
    return Buffer.compare(Buffer.from(a.B, 'base64'), Buffer.from(b.B, 'base64'));
  }
  return undefined;
}

/** By the bytes of UTF-8. JavaScript compares UTF-16, which differs for characters such as emoji. */
function compareText(a: string, b: string): number {
  const length = Math.min(a.length, b.length);
  for (let index = 0; index < length; index++) {
    const difference = a.charCodeAt(index) - b.charCodeAt(index);
    if (difference === 0) continue;
    const isPlain = a.charCodeAt(index) < 0xd800 || b.charCodeAt(index) < 0xd800;
    return isPlain ? difference : rankOf(a.charCodeAt(index)) - rankOf(b.charCodeAt(index));
  }
  return a.length - b.length;
}

/** Surrogates stand for characters beyond all others, so they come last. */
function rankOf(unit: number): number {
  return unit < 0xe000 ? unit + 0x2000 : unit - 0x800;
}

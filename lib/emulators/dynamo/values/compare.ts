/** Equality and ordering of attribute values, as DynamoDB's expressions define them. */
import {
  type AttributeValue,
  attributeOf,
  contentOf,
  membersOf,
  typeOf,
} from './attribute-value.ts';
import { compareDecimals, parseDecimal } from './decimal.ts';

/**
 * True if two values are deeply equal. Values of different types are never equal, and the order of
 * set members is ignored.
 */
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
  // Numbers are in canonical form, so they can be compared as strings.
  if (members === undefined) return contentOf(a) === contentOf(b);
  const others = new Set(membersOf(b));
  return members.length === others.size && members.every((member) => others.has(member));
}

/**
 * Returns a negative number if `a` sorts before `b`, 0 if they are equal, and a positive number
 * otherwise. Returns `undefined` unless both are strings, both numbers or both binary.
 */
export function compareValues(a: AttributeValue, b: AttributeValue): number | undefined {
  if ('S' in a && 'S' in b) return compareText(a.S, b.S);
  if ('N' in a && 'N' in b) return compareDecimals(parseDecimal(a.N), parseDecimal(b.N));
  if ('B' in a && 'B' in b) {
    return Buffer.compare(Buffer.from(a.B, 'base64'), Buffer.from(b.B, 'base64'));
  }
  return undefined;
}

/**
 * Compares strings in UTF-8 byte order. JavaScript's UTF-16 order differs for characters such as
 * emoji.
 */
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

/**
 * Maps a UTF-16 code unit to its rank in UTF-8 order, in which surrogates sort after all other
 * units.
 */
function rankOf(unit: number): number {
  return unit < 0xe000 ? unit + 0x2000 : unit - 0x800;
}

/**
 * Detects data that `JSON.parse` would silently lose: digits of numbers that JavaScript cannot
 * represent, and duplicate properties of an object, of which only the last is kept.
 */
import { shorten, show } from './check.ts';

const NUMBER = /-?\d[\d.eE+-]*/y;

const SPACE = 0x20;

/** The number of significant digits that a JavaScript number always preserves. */
const DIGITS_EXACT = 15;

/** The maximum precision of `toPrecision`. Numbers with more digits are rejected. */
const DIGITS_MAX = 100;

/**
 * Describes the first data loss that parsing `text` would cause, or returns `null` if there is
 * none.
 *
 * @param text Valid JSON.
 */
export function findJsonLoss(text: string): string | null {
  /**
   * This stack has the property names seen so far in each enclosing object, and `null` for each
   * enclosing array.
   */
  const around: (Set<string> | null)[] = [];
  for (let index = 0; index < text.length; index++) {
    const character = text[index]!;
    if (character === '"') {
      const end = endOfString(text, index);
      const names = around.at(-1);
      if (names && isName(text, end)) {
        const source = text.slice(index + 1, end - 1);
        const name = source.includes('\\') ? (JSON.parse(`"${source}"`) as string) : source;
        if (names.has(name)) return `the property ${show(name)} appears twice`;
        names.add(name);
      }
      index = end - 1;
    } else if (character === '{') {
      around.push(new Set());
    } else if (character === '[') {
      around.push(null);
    } else if (character === '}' || character === ']') {
      around.pop();
    } else if (character === '-' || (character >= '0' && character <= '9')) {
      NUMBER.lastIndex = index;
      const number = NUMBER.exec(text)![0];
      if (!isKept(number)) {
        return `the number ${shorten(number)} would lose precision in JavaScript, so write it as a string`;
      }
      index += number.length - 1;
    }
  }
  return null;
}

/** Returns the offset after the string that starts at `start`, or 0 if it is unterminated. */
export function endOfString(text: string, start: number): number {
  for (let from = start + 1; ; ) {
    const end = text.indexOf('"', from);
    let slashes = end;
    while (text[slashes - 1] === '\\') slashes -= 1;
    if ((end - slashes) % 2 === 0) return end + 1;
    from = end + 1;
  }
}

function isName(text: string, end: number): boolean {
  let index = end;
  // Outside a string, valid JSON has no other characters in this range than whitespace.
  while (text.charCodeAt(index) <= SPACE) index += 1;
  return text[index] === ':';
}

/**
 * Returns true if all digits of a numeric literal survive a round trip through a JavaScript number.
 * The number may be formatted either in the default way or with the literal's precision.
 */
function isKept(number: string): boolean {
  const value = Number(number);
  if (String(value) === number) return true;
  const digits = significantDigits(number);
  if (digits === '') return true;
  if (!Number.isFinite(value) || value === 0 || digits.length > DIGITS_MAX) return false;
  if (digits.length <= DIGITS_EXACT && Math.abs(value) > 1e-300) return true;
  if (significantDigits(String(value)) === digits) return true;
  return !Number.isInteger(value) && significantDigits(value.toPrecision(digits.length)) === digits;
}

/**
 * Returns the digits of a numeric literal without its sign, decimal point, exponent, and leading
 * and trailing zeros.
 */
function significantDigits(number: string): string {
  const digits = number
    .replace(/[eE].*$/, '')
    .replace(/\D/g, '')
    .replace(/^0+/, '');
  let end = digits.length;
  while (digits[end - 1] === '0') end -= 1;
  return digits.slice(0, end);
}

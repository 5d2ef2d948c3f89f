/**
 * Finds what `JSON.parse` would silently lose: digits of numbers that JavaScript cannot represent,
 * and members of an object that occur twice, of which it keeps the last.
 */
import { shorten, show } from './check.ts';

const NUMBER = /-?\d[\d.eE+-]*/y;

/** JavaScript keeps every number with this many significant digits. */
const DIGITS_EXACT = 15;

/** `toPrecision` gives no more digits. Numbers with more are refused. */
const DIGITS_MAX = 100;

/**
 * @param text Valid JSON.
 * @returns the first problem; `null` if `JSON.parse` keeps everything
 */
export function findJsonLoss(text: string): string | null {
  /** For each object around the present position the names seen in it; `null` for a list. */
  const around: (Set<string> | null)[] = [];
  for (let index = 0; index < text.length; index++) {
    const character = text[index]!;
    if (character === '"') {
      const end = endOfString(text, index);
      const names = around.at(-1);
      if (names && isName(text, end)) {
        const name = JSON.parse(text.slice(index, end)) as string;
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

function endOfString(text: string, start: number): number {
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
  while (/\s/.test(text[index] ?? '')) index += 1;
  return text[index] === ':';
}

/**
 * True if JavaScript keeps all digits of the number. It is converted to a number and back, and compared:
 * as JavaScript writes it, or with as many digits as it had.
 */
function isKept(number: string): boolean {
  const digits = significantDigits(number);
  if (digits === '') return true;
  const value = Number(number);
  if (!Number.isFinite(value) || value === 0 || digits.length > DIGITS_MAX) return false;
  if (digits.length <= DIGITS_EXACT && Math.abs(value) > 1e-300) return true;
  if (significantDigits(String(value)) === digits) return true;
  return !Number.isInteger(value) && significantDigits(value.toPrecision(digits.length)) === digits;
}

/** The digits of a number without sign, point, exponent, leading and trailing zeros. */
function significantDigits(number: string): string {
  const digits = number
    .replace(/[eE].*$/, '')
    .replace(/\D/g, '')
    .replace(/^0+/, '');
  let end = digits.length;
  while (digits[end - 1] === '0') end -= 1;
  return digits.slice(0, end);
}

/**
 * Parses decimal numbers in the formats of different locales and spreadsheets, such as `6`, `6.0`,
 * `2,55`, `1.234,50`, `1 234` and `6E+0`.
 *
 * Invariant: a number is never guessed or rounded. For example, `1.234` can mean 1234 or 1.234. The
 * other numbers in the file decide which, and if they do not, the number is rejected as ambiguous.
 */

/** The character that separates the integer part of a number from its fraction. */
export type DecimalMark = '.' | ',';

/** The reason why a text cannot be parsed as a number. */
export type NoDecimal = 'no number' | 'ambiguous' | 'too precise' | 'too large';

/** The digits of a number, without its sign and exponent. */
interface Digits {
  readonly whole: string;
  readonly fraction: string;
  /** The decimal mark that the number's format implies, or `null` if the format allows both. */
  readonly mark: DecimalMark | null;
}

/** The number of decimal digits that a JavaScript number represents exactly. */
const DIGITS_MAX = 15;

/** The maximum length of a text that is parsed as a number. */
const LENGTH_MAX = 64;

/**
 * Matches plain numbers such as `6` and `-2.55`. Nearly all numbers have this format, and they take
 * a fast path because a file can contain millions of them.
 */
const USUAL = /^-?\d{1,9}(?:(\.)\d\d?)?$/;

const NUMBER = /^([+-]?)(\d[\d.,' \u00a0\u2009\u202f’]*|[.,]\d+)(?:[eE]([+-]?\d{1,3}))?$/;
const AMBIGUOUS = /^([1-9]\d{0,2})([.,])(\d{3})$/;
/**
 * Matches digits in groups of three with a consistent thousands separator, and an optional fraction
 * after a different character.
 */
const GROUPED =
  /^([1-9]\d{0,2}([.,' \u00a0\u2009\u202f’])\d{3}(?:\2\d{3})*)(?:(?!\2)([.,])(\d*))?$/;
const PLAIN = /^(\d*)(?:([.,])(\d*))?$/;

/**
 * Parses an integer, which may have a fraction of zeros, as in `6.0`.
 * @param mark The file's decimal mark, or `null` if it is unknown.
 */
export function readInteger(text: string, mark: DecimalMark | null): number | NoDecimal {
  // Adding 0 turns -0 into 0, because some comparisons distinguish the two.
  if (USUAL.test(text) && !text.includes('.')) return Number(text) + 0;
  const parts = splitDecimal(text, mark);
  if (typeof parts === 'string') return parts;
  if (/[1-9]/.test(parts.fraction)) return 'too precise';
  if (parts.whole.length > DIGITS_MAX) return 'too large';
  return parts.whole === '' ? 0 : Number(parts.whole) * (parts.isNegative ? -1 : 1);
}

/**
 * Parses a number like {@link readInteger}, but returns its digits before and after the decimal
 * mark, so that it can have any precision. `whole` has no leading zeros.
 */
export function splitDecimal(
  text: string,
  mark: DecimalMark | null,
): { isNegative: boolean; whole: string; fraction: string } | NoDecimal {
  const [, sign, digits, exponent = '0'] = matchNumber(text) ?? [];
  if (digits === undefined) return 'no number';
  const read = readDigits(digits, mark);
  if (typeof read === 'string') return read;
  // `length` is the number of digits before the decimal mark after the exponent has shifted it.
  const length = read.whole.length + Number(exponent);
  const all = '0'.repeat(Math.max(0, -length)) + (read.whole + read.fraction).padEnd(length, '0');
  const whole = all.slice(0, Math.max(0, length)).replace(/^0+/, '');
  return { isNegative: sign === '-', whole, fraction: all.slice(Math.max(0, length)) };
}

/** Returns true for a number such as `1.7E+09`, whose last digits a spreadsheet may have dropped. */
export function isAbbreviated(text: string): boolean {
  const match = /^\d(?:[.,](\d+))?E\+(\d+)$/i.exec(text);
  return match !== null && (match[1] ?? '').length < Number(match[2]);
}

/**
 * Returns the decimal mark that a number's format implies, or `null` if it implies none.
 * @param usual The mark to assume for an ambiguous number, or `null` to assume none.
 */
export function decimalMarkOf(text: string, usual: DecimalMark | null): DecimalMark | null {
  const usualForm = USUAL.exec(text);
  if (usualForm !== null) return usualForm[1] === undefined ? null : '.';
  const digits = matchNumber(text)?.[2];
  if (digits === undefined) return null;
  const read = readDigits(digits, null);
  if (read === 'ambiguous') return usual !== null && digits.includes(usual) ? usual : null;
  return typeof read === 'string' ? null : read.mark;
}

function matchNumber(text: string): RegExpExecArray | null {
  if (text.length > LENGTH_MAX) return null;
  // Word processors and spreadsheets can write the Unicode minus sign instead of a hyphen.
  return NUMBER.exec(text.trim().replace(/^\u2212/, '-'));
}

function readDigits(digits: string, mark: DecimalMark | null): Digits | NoDecimal {
  const [, before = '', between, after = ''] = AMBIGUOUS.exec(digits) ?? [];
  if (between !== undefined) {
    if (mark === null) return 'ambiguous';
    if (mark === between) return { whole: before, fraction: after, mark };
    return { whole: before + after, fraction: '', mark };
  }
  const [, groups, grouping, own = null, rest = ''] = GROUPED.exec(digits) ?? [];
  if (groups !== undefined) {
    const shown = grouping === '.' ? ',' : grouping === ',' ? '.' : own;
    return { whole: groups.replace(/\D/g, ''), fraction: rest, mark: shown as DecimalMark | null };
  }
  const [, whole, point = null, fraction = ''] = PLAIN.exec(digits) ?? [];
  if (whole === undefined) return 'no number';
  return { whole, fraction, mark: point as DecimalMark | null };
}

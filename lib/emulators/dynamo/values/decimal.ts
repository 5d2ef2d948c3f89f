/**
 * DynamoDB's numbers, which are decimals with up to 38 significant digits and magnitudes from
 * 1E-130 to 9.99…E+125.
 *
 * Invariant: each number has one canonical form, so spellings such as `1.50E2` and `150` are the
 * same key and the same set member.
 */
import { type DynamoError, validationError } from '../errors.ts';

/**
 * The number `digits` × 10^`exponent`. `digits` has no trailing zeros, and both fields are 0 for
 * zero.
 */
export interface Decimal {
  readonly digits: bigint;
  readonly exponent: number;
}

const DIGIT_COUNT_MAX = 38;
/** The highest and lowest power of ten that a number's first digit can have. */
const MAGNITUDE_MAX = 125;
const MAGNITUDE_MIN = -130;

const ZERO: Decimal = { digits: 0n, exponent: 0 };
const NUMBER = /^([+-]?)(\d*)(?:\.(\d*))?(?:[eE]([+-]?\d+))?$/;

/** @throws {DynamoError} ValidationException if the text is not a number or is out of range */
export function parseDecimal(text: string): Decimal {
  const match = NUMBER.exec(text);
  const [, sign, whole = '', fraction = '', power = '0'] = match ?? [];
  const written = whole + fraction;
  if (written === '') {
    const suffix = text === '' ? '' : `: ${text}`;
    throw validationError(`The parameter cannot be converted to a numeric value${suffix}`);
  }
  // Zeros are trimmed with loops, because a regular expression such as `0+$` can take quadratic
  // time.
  let start = 0;
  while (written[start] === '0') start++;
  if (start === written.length) return ZERO;
  let end = written.length;
  while (written[end - 1] === '0') end--;
  const exponent = Number(power) - fraction.length + written.length - end;
  checkRange(end - start, exponent);
  const digits = BigInt(written.slice(start, end));
  return { digits: sign === '-' ? -digits : digits, exponent };
}

function overflow(): DynamoError {
  return validationError(
    'Number overflow. Attempting to store a number with magnitude larger than supported range',
  );
}

/**
 * Checks magnitude and precision. This must precede any arithmetic, because `1E+1000000000` would
 * exhaust memory.
 */
function checkRange(digitCount: number, exponent: number): void {
  const magnitude = exponent + digitCount - 1;
  if (magnitude > MAGNITUDE_MAX) throw overflow();
  if (magnitude < MAGNITUDE_MIN) {
    throw validationError(
      'Number underflow. Attempting to store a number with magnitude smaller than supported range',
    );
  }
  if (digitCount > DIGIT_COUNT_MAX) {
    throw validationError('Attempting to store more than 38 significant digits in a Number');
  }
}

/** Formats a number as DynamoDB does, without an exponent and without insignificant zeros. */
export function formatDecimal({ digits, exponent }: Decimal): string {
  const sign = digits < 0n ? '-' : '';
  const text = digitsOf(digits);
  if (exponent >= 0) return sign + text + '0'.repeat(exponent);
  const point = text.length + exponent;
  if (point > 0) return `${sign}${text.slice(0, point)}.${text.slice(point)}`;
  return `${sign}0.${'0'.repeat(-point)}${text}`;
}

/** Returns the decimal digits of an integer without its sign. */
export function digitsOf(digits: bigint): string {
  return (digits < 0n ? -digits : digits).toString();
}

/**
 * @throws {DynamoError} ValidationException for an overflow, that is, if the sum is too large or
 * needs more than 38 digits
 */
export function addDecimals(a: Decimal, b: Decimal): Decimal {
  const exponent = Math.min(a.exponent, b.exponent);
  const sum = alignedDigits(a, exponent) + alignedDigits(b, exponent);
  if (digitsOf(sum).replace(/0+$/, '').length > DIGIT_COUNT_MAX) throw overflow();
  // Parsing the sum removes trailing zeros and checks the range.
  return parseDecimal(`${sum}E${exponent}`);
}

export function negateDecimal({ digits, exponent }: Decimal): Decimal {
  return { digits: -digits, exponent };
}

/** Returns -1 if `a` is less than `b`, 0 if they are equal, and 1 otherwise. */
export function compareDecimals(a: Decimal, b: Decimal): number {
  const exponent = Math.min(a.exponent, b.exponent);
  const difference = alignedDigits(a, exponent) - alignedDigits(b, exponent);
  return difference === 0n ? 0 : difference < 0n ? -1 : 1;
}

/**
 * Scales a number's digits to a lower exponent. Exponents range from -167 to 125, so the result has
 * only about 300 digits at most.
 */
function alignedDigits({ digits, exponent }: Decimal, target: number): bigint {
  return digits * 10n ** BigInt(exponent - target);
}

/**
 * Decimal addition for `INCRBYFLOAT` and `HINCRBYFLOAT`. Redis keeps 17 decimal places, and its
 * last digits depend on the CPU. Sums are exact here, so adding and then subtracting a number
 * restores the original value.
 */
import { ReplyError } from '../reply.ts';

/**
 * The maximum number of decimal places, which is enough for any double. Further places are rounded.
 */
const PLACES_MAX = 340;
/** The largest exponent that Redis accepts. */
const EXPONENT_MAX = 4932;
const LENGTH_MAX = 5000;

export const ZERO: Decimal = { digits: 0n, places: 0 };

/** The number `digits` / 10^`places`. */
export interface Decimal {
  readonly digits: bigint;
  readonly places: number;
}

const INFINITE: Decimal = { digits: 0n, places: Number.POSITIVE_INFINITY };

/**
 * Parses a decimal or hexadecimal float.
 * @param problem The error message for invalid input.
 * @throws {ReplyError}
 */
export function readDecimal(bytes: Uint8Array, problem = 'value is not a valid float'): Decimal {
  const text = bytes.length > LENGTH_MAX ? '' : Buffer.from(bytes).toString('latin1');
  const [, sign, size = ''] = /^([+-]?)(.*)$/s.exec(text)!;
  const found = /^inf(?:inity)?$/i.test(size) ? INFINITE : (readPlain(size) ?? readHex(size));
  if (found === null) throw new ReplyError(`ERR ${problem}`);
  return sign === '-' ? { ...found, digits: -found.digits } : found;
}

function readPlain(text: string): Decimal | null {
  const found = /^(\d*)\.?(\d*)(?:e([+-]?\d{1,5}))?$/i.exec(text);
  const [, whole = '', fraction = '', exponent = '0'] = found ?? [];
  if (whole + fraction === '' || Math.abs(Number(exponent)) > EXPONENT_MAX) return null;
  return { digits: BigInt(whole + fraction), places: fraction.length - Number(exponent) };
}

/** Parses a hexadecimal float such as `0x1.8p3`, whose exponent is a power of two. */
function readHex(text: string): Decimal | null {
  const found = /^0x([\da-f]*)\.?([\da-f]*)(?:p([+-]?\d{1,5}))?$/i.exec(text);
  const [, whole = '', fraction = '', exponent = '0'] = found ?? [];
  if (whole + fraction === '' || Math.abs(Number(exponent)) > EXPONENT_MAX) return null;
  const digits = BigInt(`0x${whole}${fraction}`);
  const halvings = 4 * fraction.length - Number(exponent);
  if (halvings <= 0) return { digits: digits << BigInt(-halvings), places: 0 };
  // Dividing by 2^n equals multiplying by 5^n and dividing by 10^n.
  return { digits: digits * 5n ** BigInt(halvings), places: halvings };
}

export function isInfinite({ places }: Decimal): boolean {
  return places === INFINITE.places;
}

/**
 * Adds two numbers and formats the sum as Redis does.
 * @throws {ReplyError} if an operand is infinite
 */
export function addDecimals(a: Decimal, b: Decimal): Buffer {
  if (isInfinite(a) || isInfinite(b)) {
    throw new ReplyError('ERR increment would produce NaN or Infinity');
  }
  const places = Math.max(a.places, b.places, 0);
  const keptPlaces = Math.min(places, PLACES_MAX);
  const scaled = ({ digits, places: own }: Decimal) => digits * 10n ** BigInt(places - own);
  const sum = scaled(a) + scaled(b);
  const unit = 10n ** BigInt(places - keptPlaces);
  const size = ((sum < 0n ? -sum : sum) + unit / 2n) / unit;
  const text = size.toString().padStart(keptPlaces + 1, '0');
  const point = text.length - keptPlaces;
  const shown = `${text.slice(0, point)}.${text.slice(point)}`.replace(/\.?0*$/, '');
  return Buffer.from(sum < 0n && size > 0n ? `-${shown}` : shown);
}

/** The 64-bit FNV-1a hash as YCSB computes it, with exact arithmetic on its result. */

const FNV_OFFSET_HIGH = 0xcbf29ce4;
const FNV_OFFSET_LOW = 0x84222325;
/** The low bits of the 64-bit FNV prime, which is 2^40 + 435. */
const FNV_PRIME_LOW = 435;
const TWO_32 = 2 ** 32;

/** An integer from 0 to 2^63, split into two 32-bit halves. */
interface Fnv64 {
  readonly high: number;
  readonly low: number;
}

/**
 * Computes the hash with which YCSB scatters popular items and derives keys. It is the absolute
 * value of the 64-bit FNV-1a hash of an integer's eight bytes. The computation uses two 32-bit
 * halves, because `BigInt` would be ten times slower.
 * @param value An integer from 0 to 2^53 - 1.
 */
export function fnv64(value: number): Fnv64 {
  let high = FNV_OFFSET_HIGH;
  let low = FNV_OFFSET_LOW;
  let rest = value;
  for (let octet = 0; octet < 8; octet++) {
    low = (low ^ (rest % 256)) >>> 0;
    rest = Math.floor(rest / 256);
    const product = low * FNV_PRIME_LOW;
    // Multiplying by the prime's 2^40 term shifts the low half into the high half, and then left by
    // 8 bits.
    high = (high * FNV_PRIME_LOW + Math.floor(product / TWO_32) + ((low << 8) >>> 0)) >>> 0;
    low = product >>> 0;
  }
  if (high < 2 ** 31) return { high, low };
  const negated = (TWO_32 - low) >>> 0;
  return { high: (~high + (negated === 0 ? 1 : 0)) >>> 0, low: negated };
}

/**
 * Returns `hash` modulo `divisor`, without rounding errors.
 * @param divisor An integer from 1 to 2^36.
 */
export function fnvModulo(hash: Fnv64, divisor: number): number {
  const middle = ((hash.high % divisor) * 65_536 + (hash.low >>> 16)) % divisor;
  return (middle * 65_536 + (hash.low & 0xffff)) % divisor;
}

/** Formats `hash` as a decimal number. */
export function fnvDecimal(hash: Fnv64): string {
  // This is a long division by 10^9 that takes 16 bits at a time, so that every step is exact.
  const divisor = 1e9;
  const top = Math.floor(hash.high / divisor);
  const upper = (hash.high % divisor) * 65_536 + (hash.low >>> 16);
  const lower = (upper % divisor) * 65_536 + (hash.low & 0xffff);
  const quotient =
    top * TWO_32 + Math.floor(upper / divisor) * 65_536 + Math.floor(lower / divisor);
  const remainder = String(lower % divisor);
  return quotient === 0 ? remainder : quotient + remainder.padStart(9, '0');
}

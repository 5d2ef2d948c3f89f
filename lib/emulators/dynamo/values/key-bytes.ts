/**
 * An order-preserving binary encoding of key values. Strings are UTF-8, binary values are
 * unchanged, and numbers are encoded by sign, exponent and digits.
 *
 * A positive number is 0.d₁d₂… × 100^E, where each digit d is from 0 to 99 and d₁ is not 0.
 *
 * | Number | Bytes |
 * | --- | --- |
 * | Positive | 192 + E, then d + 1 for each digit |
 * | 0 | 128 |
 * | Negative | 255 minus each byte of the positive number, then 255 if there are fewer than 20 digits |
 *
 * E ranges from -64 to 63. The final 255 of a negative number sorts -1.5 before -1. A number takes
 * at most 21 bytes.
 */
import { type Decimal, digitsOf, parseDecimal } from './decimal.ts';

/** The types that a key attribute can have. */
export type KeyType = 'S' | 'N' | 'B';

/** The maximum number of base-100 digits that 38 decimal digits need, in either alignment. */
const PAIR_COUNT_MAX = 20;

export function keyBytes(type: KeyType, content: string): Uint8Array {
  if (type === 'N') return numberBytes(parseDecimal(content));
  // The bytes are copied, because a small `Buffer` shares a memory pool with other buffers.
  return new Uint8Array(Buffer.from(content, type === 'B' ? 'base64' : 'utf8'));
}

function numberBytes({ digits, exponent }: Decimal): Uint8Array {
  if (digits === 0n) return Uint8Array.of(128);
  const text = digitsOf(digits);
  // 10^`point` is the smallest power of ten above the number's magnitude. Digits are encoded in
  // pairs, so an odd `point` requires a leading zero.
  const point = text.length + exponent;
  const aligned = point % 2 === 0 ? text : `0${text}`;
  const bytes = [192 + Math.ceil(point / 2)];
  for (let index = 0; index < aligned.length; index += 2) {
    bytes.push(Number(aligned.slice(index, index + 2).padEnd(2, '0')) + 1);
  }
  if (digits > 0n) return Uint8Array.from(bytes);
  const complement = bytes.map((byte) => 255 - byte);
  if (bytes.length <= PAIR_COUNT_MAX) complement.push(255);
  return Uint8Array.from(complement);
}

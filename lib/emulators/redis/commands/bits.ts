/** Bit access and argument parsing that the bitmap commands and `BITFIELD` share. */
import { ReplyError } from '../reply.ts';
import { readInteger } from './arguments.ts';

export const BIT_OFFSET_MAX = 2n ** 32n - 1n;

/** @throws {ReplyError} */
export function readWithin(argument: Buffer, max: bigint, name: string): number {
  try {
    const value = readInteger(argument);
    if (value >= 0n && value <= max) return Number(value);
  } catch {
    // A non-integer gets the same error as an integer that is out of range.
  }
  throw new ReplyError(`ERR ${name} is not an integer or out of range`);
}

/** Returns the bit at an offset. Bits past the end of the string are 0. */
export function bitAt(bytes: Uint8Array, offset: number): number {
  // The offset can exceed 31 bits, so it is divided instead of shifted.
  return ((bytes[Math.floor(offset / 8)] ?? 0) >> (7 - (offset & 7))) & 1;
}

export function setBit(bytes: Uint8Array, offset: number, isSet: boolean): void {
  const at = Math.floor(offset / 8);
  const mask = 0x80 >> (offset & 7);
  bytes[at] = isSet ? bytes[at]! | mask : bytes[at]! & ~mask;
}

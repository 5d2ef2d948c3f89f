/**
 * Large values with spare bytes on both sides, so that their record can be built without a second copy.
 *
 * Invariant: the padding of a value is claimed at most once, so a record never changes.
 */
import { allocateBytes } from './bytes.ts';

/** From this size on, avoiding a copy of a value is worth some bookkeeping. */
export const LARGE_VALUE_BYTES: number = 64 * 1024;
const PADDING_BYTES = 64;

/** For each padded value, whether its padding is still unclaimed. */
const padded = new WeakMap<Uint8Array, boolean>();

/** Works like `allocateBytes`, but pads a large array. */
export function allocatePadded(size: number): Uint8Array {
  if (size < LARGE_VALUE_BYTES) return allocateBytes(size);
  const bytes = new Uint8Array(new ArrayBuffer(size + 2 * PADDING_BYTES), PADDING_BYTES, size);
  padded.set(bytes, true);
  return bytes;
}

export function copyPadded(bytes: Uint8Array): Uint8Array {
  const copy = allocatePadded(bytes.length);
  copy.set(bytes);
  return copy;
}

/** Returns a value with room for a header and a trailer. The result may share the value's memory. */
export function withRoom(value: Uint8Array, headBytes: number, tailBytes: number): Uint8Array {
  const size = headBytes + value.length + tailBytes;
  const mayFit = size >= LARGE_VALUE_BYTES && Math.max(headBytes, tailBytes) <= PADDING_BYTES;
  if (mayFit && padded.get(value) === true) {
    padded.set(value, false);
    return new Uint8Array(value.buffer, PADDING_BYTES - headBytes, size);
  }
  const bytes = allocateBytes(size);
  bytes.set(value, headBytes);
  return bytes;
}

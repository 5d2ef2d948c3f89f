/**
 * The last write of each store that has written a record, kept in that record. By it a store knows a write whose
 * answer got lost, also if others have written since. The ticket alone does not tell that.
 *
 * Each has four bytes for the store and eight for the ticket, and the newest comes first.
 */
import { binaryStringOf } from '../base/bytes.ts';

const WRITE_BYTES = 12;
const COUNT_MAX = 32;

/** The writes of a record after one more. */
export function withWrite(writes: Uint8Array, writer: number, ticket: number): Uint8Array {
  const next = new Uint8Array(Math.min(writes.length + WRITE_BYTES, COUNT_MAX * WRITE_BYTES));
  const view = new DataView(next.buffer);
  view.setUint32(0, writer);
  view.setFloat64(4, ticket);
  const old = new DataView(writes.buffer, writes.byteOffset, writes.length);
  let end = WRITE_BYTES;
  for (let at = 0; at < writes.length && end < next.length; at += WRITE_BYTES) {
    if (old.getUint32(at) === writer) continue;
    next.set(writes.subarray(at, at + WRITE_BYTES), end);
    end += WRITE_BYTES;
  }
  return next.subarray(0, end);
}

/**
 * Tells whether a write has taken place. Its store must not have written the record since.
 *
 * @param sent The writes that it would have left in the record.
 * @param found Those that the record has now.
 * @returns `null` if so many others have written that no trace of it would be left
 */
export function hasTakenPlace(sent: Uint8Array, found: Uint8Array): boolean | null {
  const [own, ...earlier] = split(sent);
  const present = new Set(split(found));
  if (present.has(own!)) return true;
  // The oldest goes first, so it would have outlasted the earlier ones.
  const isKnown = present.size < COUNT_MAX || earlier.some((write) => present.has(write));
  return isKnown ? false : null;
}

function split(writes: Uint8Array): string[] {
  return Array.from({ length: writes.length / WRITE_BYTES }, (_, index) =>
    binaryStringOf(writes.subarray(index * WRITE_BYTES, (index + 1) * WRITE_BYTES)),
  );
}

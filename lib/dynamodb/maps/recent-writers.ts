/**
 * The list of recent writers that each table record carries, with the last write of each store. A
 * store whose response was lost uses it to find out whether its write was applied. The record's
 * etag alone cannot show that once other stores have written.
 *
 * An entry has four bytes for the store's ID and eight for the etag. The newest entry comes first.
 */
import { binaryStringOf } from '../../core/base/bytes.ts';

const WRITE_BYTES = 12;
const COUNT_MAX = 32;

/** Returns a record's list of recent writers after one more write. */
export function withWrite(writes: Uint8Array, writer: number, etag: number): Uint8Array {
  const next = new Uint8Array(Math.min(writes.length + WRITE_BYTES, COUNT_MAX * WRITE_BYTES));
  const view = new DataView(next.buffer);
  view.setUint32(0, writer);
  view.setFloat64(4, etag);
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
 * Determines from a record's list of recent writers whether an in-doubt write was applied. The
 * store that sent the write must not have written the record since.
 *
 * @param sent The list that the write would have stored in the record.
 * @param found The list that the record has now.
 * @returns `null` if so many other stores have written since that no trace of the write would
 * remain.
 */
export function wasApplied(sent: Uint8Array, found: Uint8Array): boolean | null {
  const [own, ...earlier] = split(sent);
  const present = new Set(split(found));
  if (present.has(own!)) return true;
  // The list evicts its oldest entry first. If it is not full, or still has an entry that predates
  // this write, the write's entry cannot have been evicted, so the write was not applied.
  const isKnown = present.size < COUNT_MAX || earlier.some((write) => present.has(write));
  return isKnown ? false : null;
}

function split(writes: Uint8Array): string[] {
  return Array.from({ length: writes.length / WRITE_BYTES }, (_, index) =>
    binaryStringOf(writes.subarray(index * WRITE_BYTES, (index + 1) * WRITE_BYTES)),
  );
}

/**
 * Record outlines, which let a node work on keys without reading values.
 *
 * An outline is a record whose values are truncated to {@link OUTLINE_VALUE_BYTES}. It is a valid
 * version set with the same version vector, dots, tombstones and expiry times, and it keeps the tag
 * and sequence number of a map item. A store may return the complete record as its outline.
 * A stored digest does not prove that the value is intact, so the scrub, manual repairs and sampled
 * reads use complete records.
 *
 * Invariant: an outline is never stored, merged into a stored record or returned as a value.
 */
import type { RecordKey } from '../base/address.ts';
import { ByteReader, ByteWriter, MalformedError } from '../base/bytes.ts';
import { EXPIRING, FORMAT } from '../clock/version-set.ts';
import { type Digest, isEqualDigest, readDigest, recordDigest } from './digest.ts';
import type { OutlineEntry } from './partition-store.ts';

/** A map item's tag takes one byte, and its sequence number at most eight. */
export const OUTLINE_VALUE_BYTES = 9;

/** An unflushed record up to this size serves as its own outline, because copying it is cheap. */
export const OWN_OUTLINE_BYTES_MAX = 4096;

const writer = new ByteWriter();

/**
 * Returns the outline of a record, which is valid until the next call. A store accepts any bytes,
 * and the outline of bytes that are not a version set is their first byte.
 */
export function outlineOf(record: Uint8Array): Uint8Array {
  try {
    return truncateValues(record);
  } catch (error) {
    if (error instanceof MalformedError) return record.subarray(0, 1);
    throw error;
  }
}

/** Returns the outline, size and digest of a record, without any reference to its bytes. */
export function outlineEntryOf(key: RecordKey, record: Uint8Array): OutlineEntry {
  const complete = { size: record.length, ...recordDigest(key, record) };
  return { key, record: new Uint8Array(outlineOf(record)), complete };
}

function truncateValues(record: Uint8Array): Uint8Array {
  const reader = new ByteReader(record);
  const isExpiring = ((reader.uint8() - FORMAT) & EXPIRING) !== 0;
  reader.skip(1);
  reader.skipVarints(2 * reader.varint());
  const siblingCount = reader.varint();
  writer.reset();
  writer.raw(record.subarray(0, reader.offset));
  for (let index = 0; index < siblingCount; index++) {
    // A sibling has a dot of two numbers, its value's length plus one, the value and an expiry time.
    writer.varint(reader.varint());
    writer.varint(reader.varint());
    const length = reader.varint() - 1;
    const start = reader.skip(Math.max(0, length));
    const keptLength = Math.min(length, OUTLINE_VALUE_BYTES);
    writer.varint(keptLength + 1);
    for (let at = 0; at < keptLength; at++) writer.uint8(record[start + at]!);
    if (isExpiring) writer.varint(reader.varint());
  }
  return writer.peek();
}

/** Returns the digest of the complete record of an entry that is not corrupt. */
export function digestOfEntry({ key, record, complete }: OutlineEntry): Digest {
  return complete ?? recordDigest(key, record as Uint8Array);
}

/** Returns true if the digest encoded in `source` at `offset` is that of an intact entry. */
export function isDigestOfEntry(source: Uint8Array, offset: number, entry: OutlineEntry): boolean {
  return isEqualDigest(readDigest(source, offset), digestOfEntry(entry));
}

/** Returns the size of the complete record of an entry that is not corrupt. */
export function sizeOfEntry({ record, complete }: OutlineEntry): number {
  return complete?.size ?? (record as Uint8Array).length;
}

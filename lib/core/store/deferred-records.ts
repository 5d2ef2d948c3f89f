/**
 * Placeholders for the records that a scan page has not read. Unlike a `null` record, a deferred
 * record is small enough to be fetched together with others.
 *
 * A placeholder is a zero byte, with which no record starts, followed by the record's digest.
 *
 * Invariant: a merged page has a digest only if merging the complete records would give the record
 * with that digest. A matching record from any node is therefore the result of the quorum.
 */
import type { RecordKey } from '../base/address.ts';
import { DIGEST_BYTES, type Digest, recordDigest } from './digest.ts';

/** The placeholder for a record whose replicas differ. It has no digest, so it needs a get. */
const CONFLICTING: Uint8Array = new Uint8Array(1);

export function deferredRecord({ high, low }: Digest): Uint8Array {
  // `writeDigest` accesses the array's buffer, which is slow for a new small array.
  const placeholder = new Uint8Array(1 + DIGEST_BYTES);
  for (let index = 0; index < 4; index++) {
    placeholder[1 + index] = high >>> (8 * index);
    placeholder[5 + index] = low >>> (8 * index);
  }
  return placeholder;
}

export function isDeferred(record: Uint8Array | null): boolean {
  return record !== null && record[0] === 0;
}

export function isDeferredWithDigest(record: Uint8Array | null): boolean {
  return record !== null && record[0] === 0 && record.length > 1;
}

/** Returns true if `record`, which may itself be deferred, has the digest in `placeholder`. */
export function matchesDeferred(
  key: RecordKey,
  placeholder: Uint8Array,
  record: Uint8Array,
): boolean {
  const other = isDeferred(record) ? record : deferredRecord(recordDigest(key, record));
  for (let index = 1; index <= DIGEST_BYTES; index++) {
    if (placeholder[index] !== other[index]) return false;
  }
  return true;
}

/** Merges one node's placeholder with another node's placeholder or record. */
export function mergeDeferred(
  key: RecordKey,
  placeholder: Uint8Array,
  other: Uint8Array,
): Uint8Array {
  return matchesDeferred(key, placeholder, other) ? other : CONFLICTING;
}

/**
 * Reads the siblings of an encoded version set in place. Scans look at every record several times,
 * and need neither its version vector nor objects for its siblings. `version-set.ts` describes the
 * encoding.
 *
 * Invariant: a cursor never reads past the end of its record, but it does not check the invariants
 * of version sets. It is meant for stored records, which have passed their checksum.
 */
import { ByteReader } from '../base/bytes.ts';
import { EXPIRING, FORMAT, NO_EXPIRY } from './version-set.ts';

/** The offset of the version vector, which follows the format byte and the replication factor. */
const VECTOR_START = 2;

/** A cursor over the siblings of a record. It starts before the first sibling. */
export class SiblingCursor {
  /** The number of siblings in the record. */
  readonly count: number;
  /** The offset of the current sibling's value in the record. */
  valueStart = 0;
  /** The length of the current sibling's value, or -1 for a tombstone. */
  valueLength = -1;
  /** The expiry time of the current sibling. */
  expiresMs = NO_EXPIRY;
  private readonly reader: ByteReader;
  private readonly isExpiring: boolean;
  private leftCount: number;

  /** @throws {MalformedError} if the record is truncated */
  constructor(record: Uint8Array) {
    const reader = new ByteReader(record, VECTOR_START);
    reader.skipVarints(2 * reader.varint());
    this.reader = reader;
    this.isExpiring = mayExpire(record);
    this.count = reader.varint();
    this.leftCount = this.count;
  }

  /**
   * Moves to the next sibling, or returns `false` if there is none.
   *
   * @throws {MalformedError} if the record is truncated
   */
  next(): boolean {
    if (this.leftCount === 0) return false;
    const { reader } = this;
    this.leftCount--;
    reader.skipVarints(2);
    this.valueLength = reader.varint() - 1;
    this.valueStart = reader.skip(Math.max(0, this.valueLength));
    if (this.isExpiring) this.expiresMs = reader.varint() || NO_EXPIRY;
    return true;
  }
}

/** True if a record stores expiry times. It reads only the format byte. */
export function mayExpire(record: Uint8Array): boolean {
  return ((record[0]! - FORMAT) & EXPIRING) !== 0;
}

/** Works like `expiryOf` on an encoded set. */
export function expiryOfRecord(record: Uint8Array): number {
  let lastMs = 0;
  for (const sibling = new SiblingCursor(record); sibling.next(); ) {
    if (sibling.valueLength >= 0) lastMs = Math.max(lastMs, sibling.expiresMs);
  }
  return lastMs;
}

/**
 * True if two records have the same version vector and the same single sibling, so that a merge
 * would return the first record. Equal dots imply equal values, so the values are not compared.
 */
export function isSameWrite(a: Uint8Array, b: Uint8Array): boolean {
  const sibling = new SiblingCursor(a);
  if (a.length !== b.length || sibling.count !== 1) return false;
  sibling.next();
  for (let index = 0; index < sibling.valueStart; index++) if (a[index] !== b[index]) return false;
  return true;
}

/**
 * The rows of the key tables. The column `sealed` starts with a 4-byte checksum of the keyspace ID,
 * the key and the rest of the column, which has one of two layouts. A small record is stored inline:
 *
 * | bytes | field      |
 * | ----- | ---------- |
 * | 1     | 0          |
 * | ...   | the record |
 *
 * A larger record is stored in the value table, and its key row describes it:
 *
 * | bytes | field                                          |
 * | ----- | ---------------------------------------------- |
 * | 1     | 1                                              |
 * | 4     | size of the record                             |
 * | 4     | checksum of the record                         |
 * | 8     | digest of the record                           |
 * | ...   | outline (`lib/core/store/outline.ts`)          |
 */
import { crc32 } from 'node:zlib';
import type { RecordKey } from '../../../../lib/core/base/address.ts';
import { allocateBytes, copyBytes, equalBytes } from '../../../../lib/core/base/bytes.ts';
import { recordDigest } from '../../../../lib/core/store/digest.ts';
import { crcTable, hashOfKey } from '../../../../lib/core/store/key-hash.ts';
import { type KeyspaceId, spaceOf } from '../../../../lib/core/store/keyspace-id.ts';
import { outlineOf } from '../../../../lib/core/store/outline.ts';
import {
  CORRUPT,
  type OutlineEntry,
  type RecordRemains,
  type RecordSummary,
} from '../../../../lib/core/store/partition-store.ts';

/**
 * The size of the largest record that is stored in its key row. A separate value costs a second
 * lookup and about 50 bytes, whereas an inline value slows down all work on keys.
 */
export const INLINE_BYTES_MAX = 256;

const Layout = { inline: 0, separate: 1 } as const;

/** The offsets of the fields in the column `sealed`. */
const LAYOUT = 4;
const INLINE_RECORD = 5;
const SIZE = 5;
const VALUE_CHECKSUM = 9;
const DIGEST = 13;
const OUTLINE = 21;

/** A row as SQLite returned it. Its checksum has not been verified. */
export interface KeyRow {
  readonly key: RecordKey;
  /** The result of {@link hashOfKey}. */
  readonly keyHash: number;
  /** The bytes that hold the column `sealed`, from `start` to `end`. */
  readonly bytes: Uint8Array;
  readonly start: number;
  readonly end: number;
  /** The ID of the record in the value table, or 0 if the record is inline. */
  readonly valueId: number;
}

/** A record whose key row is about to be written. */
export interface NewRow extends Pick<KeyRow, 'key' | 'keyHash'> {
  readonly keyspaceId: KeyspaceId;
  readonly record: Uint8Array;
  /** The ID of the record once it is in the value table, and otherwise 0. */
  valueId: number;
}

/** Describes a record in the value table. */
export interface ValueReference extends RecordSummary {
  readonly id: number;
  readonly checksum: number;
}

/** The outline of a record, with the reference that is needed to read the rest. */
export interface TableEntry extends OutlineEntry {
  readonly complete?: ValueReference | undefined;
}

export { hashOfKey };

/** Up to this size, a loop computes a checksum faster than a call of zlib on a new view. */
const LOOP_BYTES_MAX = 64;

function checksumOf(bytes: Uint8Array, start: number, end: number, keyHash: number): number {
  if (end - start > LOOP_BYTES_MAX) return crc32(bytes.subarray(start, end), keyHash >>> 0);
  let crc = ~keyHash;
  for (let at = start; at < end; at++) crc = crcTable[(crc ^ bytes[at]!) & 0xff]! ^ (crc >>> 8);
  return ~crc >>> 0;
}

/** Encodes the column `sealed`, in memory that `allocate` provides. */
export function sealRow(
  keyspaceId: KeyspaceId,
  key: RecordKey,
  keyHash: number,
  record: Uint8Array,
  allocate: (size: number) => Uint8Array = allocateBytes,
): Uint8Array {
  let sealed: Uint8Array;
  if (record.length <= INLINE_BYTES_MAX) {
    sealed = allocate(INLINE_RECORD + record.length);
    sealed[LAYOUT] = Layout.inline;
    sealed.set(record, INLINE_RECORD);
  } else {
    const { high, low } = recordDigest(key, record);
    // Hints and metadata have no outlines, but an empty one would look like a removal marker.
    const outline = spaceOf(keyspaceId) === 'records' ? outlineOf(record) : record.subarray(0, 1);
    sealed = allocate(OUTLINE + outline.length);
    sealed[LAYOUT] = Layout.separate;
    setUint32(sealed, SIZE, record.length);
    setUint32(sealed, VALUE_CHECKSUM, crc32(record));
    setUint32(sealed, DIGEST, high);
    setUint32(sealed, DIGEST + 4, low);
    sealed.set(outline, OUTLINE);
  }
  setUint32(sealed, 0, checksumOf(sealed, LAYOUT, sealed.length, keyHash));
  return sealed;
}

/** Verifies and decodes a row. The entry's record is a view of the row's bytes. */
export function entryOf({ key, keyHash, bytes, start, end, valueId }: KeyRow): TableEntry {
  const isIntact =
    end > start + INLINE_RECORD &&
    uint32At(bytes, start) === checksumOf(bytes, start + LAYOUT, end, keyHash);
  if (!isIntact) return { key, record: CORRUPT };
  if (bytes[start + LAYOUT] === Layout.inline) {
    return { key, record: bytes.subarray(start + INLINE_RECORD, end) };
  }
  const complete = {
    id: valueId,
    size: uint32At(bytes, start + SIZE),
    checksum: uint32At(bytes, start + VALUE_CHECKSUM),
    high: uint32At(bytes, start + DIGEST),
    low: uint32At(bytes, start + DIGEST + 4),
  };
  return { key, record: bytes.subarray(start + OUTLINE, end), complete };
}

/**
 * Verifies and returns the record in the result of a lookup.
 *
 * @param bytes The column `sealed`, followed by the row's record from the value table if it has one.
 */
export function recordOf(
  key: RecordKey,
  keyHash: number,
  bytes: Uint8Array,
): Uint8Array | typeof CORRUPT {
  const end = bytes.length - (bytes[LAYOUT] === Layout.separate ? uint32At(bytes, SIZE) : 0);
  const { record, complete } = entryOf({ key, keyHash, bytes, start: 0, end, valueId: 0 });
  return complete === undefined ? record : verifyValue(complete, bytes.subarray(end));
}

/**
 * Examines the column `sealed` of a corrupt record. Corruption rarely hits both the checksum and the
 * rest of a row, and either of them identifies the record.
 */
export function remainsOfRow(
  keyspaceId: KeyspaceId,
  key: RecordKey,
  sealed: Uint8Array,
): RecordRemains {
  const bytes = copyBytes(sealed);
  const keyHash = hashOfKey(keyspaceId, key);
  const { record: outline, complete } = entryOf({
    key,
    keyHash,
    bytes,
    start: 0,
    end: bytes.length,
    valueId: 0,
  });
  return {
    version: outline === CORRUPT || complete === undefined ? null : { digest: complete, outline },
    matches: (record) => {
      const expected = sealRow(keyspaceId, key, keyHash, record);
      return (
        uint32At(bytes, 0) === uint32At(expected, 0) ||
        equalBytes(bytes.subarray(LAYOUT), expected.subarray(LAYOUT))
      );
    },
  };
}

export function verifyValue(
  { checksum }: ValueReference,
  record: Uint8Array,
): Uint8Array | typeof CORRUPT {
  return crc32(record) === checksum ? record : CORRUPT;
}

function setUint32(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value;
  bytes[at + 1] = value >>> 8;
  bytes[at + 2] = value >>> 16;
  bytes[at + 3] = value >>> 24;
}

function uint32At(bytes: Uint8Array, at: number): number {
  return (
    (bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24)) >>> 0
  );
}

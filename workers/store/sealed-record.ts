/**
 * The stored form of a record in tables and runs, called a sealed record: a 4-byte checksum over
 * the keyspace ID, key and record, followed by the record. Both share one column, because reading
 * another column costs as much as computing the checksum (`bench/micro/store.bench.ts`).
 */
import { crc32 } from 'node:zlib';
import type { RecordKey } from '../../lib/core/base/address.ts';
import { ByteWriter } from '../../lib/core/base/bytes.ts';
import { KEYSPACE_COUNT, type KeyspaceId } from '../../lib/core/store/keyspace-id.ts';
import { REMOVAL } from '../../lib/core/store/layers.ts';

/** The size of the checksum that {@link sealRecord} puts before a record. */
export const SEAL_BYTES = 4;

const scratch = new ByteWriter(4096);

/**
 * The maximum combined size of a key and record in an ordered table. With 8 KiB pages, a row of
 * more than 2,030 bytes spills into an overflow page.
 */
const ROW_BYTES_MAX = 2000;

/**
 * Returns true if a record is too large for a row and belongs in the overflow table
 * (`large-records.ts`).
 */
export function isLarge(key: Uint8Array | RecordKey, record: Uint8Array): boolean {
  return key.length + record.length > ROW_BYTES_MAX;
}

/** Prefixes a record with its checksum. The returned bytes are valid until the next call. */
export function sealRecord(
  keyspaceId: KeyspaceId,
  keyBytes: Uint8Array,
  record: Uint8Array,
): Uint8Array {
  scratch.reset();
  scratch.uint32(recordChecksum(keyspaceId, keyBytes, record));
  scratch.raw(record);
  return scratch.peek();
}

/**
 * Verifies the checksum and returns a view of the record inside `sealed`. Returns `null` if the
 * record is corrupt or belongs to another key or table.
 *
 * @param sealed The stored value, which can have any type in a corrupt file.
 */
export function unsealRecord(
  keyspaceId: KeyspaceId,
  key: Uint8Array | RecordKey,
  sealed: unknown,
): Uint8Array | null {
  if (!(sealed instanceof Uint8Array) || sealed.length < SEAL_BYTES) return null;
  const record = sealed.subarray(SEAL_BYTES);
  const checksum = (sealed[0]! | (sealed[1]! << 8) | (sealed[2]! << 16) | (sealed[3]! << 24)) >>> 0;
  return checksum === recordChecksum(keyspaceId, key, record) ? record : null;
}

/** Returns the empty row that stands for a record in the overflow table. */
export function sealPointer(keyspaceId: KeyspaceId, keyBytes: Uint8Array): Uint8Array {
  return sealRecord(keyspaceId, keyBytes, REMOVAL);
}

/**
 * Returns the marker for a removed record in a run. Like the placeholder of a large record
 * ({@link sealPointer}), it has no content, but its checksum differs.
 */
export function sealRemoval(keyspaceId: KeyspaceId, keyBytes: Uint8Array): Uint8Array {
  return sealRecord(removalKeyspaceId(keyspaceId), keyBytes, REMOVAL);
}

/** Returns true if `sealed` is a removal marker from {@link sealRemoval}. */
export function isRemovalSealed(
  keyspaceId: KeyspaceId,
  key: Uint8Array | RecordKey,
  sealed: Uint8Array,
): boolean {
  return (
    sealed.length === SEAL_BYTES &&
    unsealRecord(removalKeyspaceId(keyspaceId), key, sealed) !== null
  );
}

/**
 * Returns an out-of-range keyspace ID, which gives removal markers a checksum that no record has.
 */
function removalKeyspaceId(keyspaceId: KeyspaceId): KeyspaceId {
  return (keyspaceId + KEYSPACE_COUNT) as KeyspaceId;
}

function recordChecksum(
  keyspaceId: KeyspaceId,
  key: Uint8Array | RecordKey,
  record: Uint8Array,
): number {
  return crc32(
    record,
    typeof key === 'string' ? crc32OfKey(key, keyspaceId) : crc32(key, keyspaceId),
  );
}

/** The CRC-32 remainder of each byte. */
const crcTable = Int32Array.from(
  { length: 256 },
  (_, byte) => ~crc32(Uint8Array.of(byte), 0xffffffff),
);

/**
 * Works like `crc32` on the bytes of a binary string. Keys are short, so this loop is cheaper than
 * converting them to bytes.
 */
function crc32OfKey(key: RecordKey, seed: number): number {
  let crc = ~seed;
  for (let index = 0; index < key.length; index++) {
    crc = crcTable[(crc ^ key.charCodeAt(index)) & 0xff]! ^ (crc >>> 8);
  }
  return ~crc >>> 0;
}

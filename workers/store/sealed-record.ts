/**
 * A record as an ordered table holds it: a checksum (4 bytes) over place, key and record, then the
 * record. One column and not two, because each column of a row that is read costs as much as the
 * checksum itself: `bench/micro/store.bench.ts`.
 */
import { crc32 } from 'node:zlib';
import type { RecordKey } from '../../lib/core/base/address.ts';
import { ByteWriter } from '../../lib/core/base/bytes.ts';
import { KEYSPACE_COUNT, type KeyspaceId } from '../../lib/core/store/keyspace-id.ts';
import { REMOVAL } from '../../lib/core/store/layers.ts';

/** Bytes that {@link sealRecord} adds to a record. */
export const SEAL_BYTES = 4;

const scratch = new ByteWriter(4096);

/**
 * The largest size of key and record in an ordered table. With pages of 8 KiB a row of more than
 * 2,030 bytes continues on another page.
 */
const ROW_BYTES_MAX = 2000;

/** True if a record is too long for a row, and belongs in a table of its own: see `large-records.ts`. */
export function isLarge(key: Uint8Array | RecordKey, record: Uint8Array): boolean {
  return key.length + record.length > ROW_BYTES_MAX;
}

/** @returns Bytes that are valid until the next call. */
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
 * The record inside `sealed`, or `null` if it is damaged or belongs to another key or table. A
 * view, not a copy.
 *
 * @param sealed Of a damaged file it may be anything.
 */
export function unsealRecord(
  keyspaceId: KeyspaceId,
  keyBytes: Uint8Array,
  sealed: unknown,
): Uint8Array | null {
  if (!(sealed instanceof Uint8Array) || sealed.length < SEAL_BYTES) return null;
  const record = sealed.subarray(SEAL_BYTES);
  const checksum = new DataView(sealed.buffer, sealed.byteOffset).getUint32(0, true);
  return checksum === recordChecksum(keyspaceId, keyBytes, record) ? record : null;
}

/** Stands for a record that is in a table of its own. */
export function sealPointer(keyspaceId: KeyspaceId, keyBytes: Uint8Array): Uint8Array {
  return sealRecord(keyspaceId, keyBytes, REMOVAL);
}

/**
 * Stands for a removed record in a run. {@link sealPointer} takes an empty record.
 */
export function sealRemoval(keyspaceId: KeyspaceId, keyBytes: Uint8Array): Uint8Array {
  return sealRecord(removalKeyspaceId(keyspaceId), keyBytes, REMOVAL);
}

/** True for the result of {@link sealRemoval}. */
export function isRemovalSealed(
  keyspaceId: KeyspaceId,
  keyBytes: Uint8Array,
  sealed: Uint8Array,
): boolean {
  return (
    sealed.length === SEAL_BYTES &&
    unsealRecord(removalKeyspaceId(keyspaceId), keyBytes, sealed) !== null
  );
}

/** No record has this place, so nothing else has such a checksum. */
function removalKeyspaceId(keyspaceId: KeyspaceId): KeyspaceId {
  return (keyspaceId + KEYSPACE_COUNT) as KeyspaceId;
}

function recordChecksum(keyspaceId: KeyspaceId, keyBytes: Uint8Array, record: Uint8Array): number {
  return crc32(record, crc32(keyBytes, keyspaceId));
}

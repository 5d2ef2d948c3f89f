/**
 * The stored form of a record in formats 1 to 5: a 4-byte checksum of the keyspace ID, key and
 * record, followed by the record. An empty record refers to the table `large`. A removal marker in a
 * run is also empty, but its checksum has a keyspace ID that is out of range.
 */
import { crc32 } from 'node:zlib';
import type { RecordKey } from '../../../../lib/core/base/address.ts';
import type { KeyspaceId } from '../../../../lib/core/store/keyspace-id.ts';
import { CORRUPT } from '../../../../lib/core/store/partition-store.ts';

const CHECKSUM_BYTES = 4;
const REMOVAL_OFFSET = 3 * 65_536;

/** A row of an ordered table or a run. */
export interface LegacyRow {
  readonly keyspaceId: KeyspaceId;
  readonly key: RecordKey;
  readonly content: Uint8Array | 'large' | 'removed' | typeof CORRUPT;
}

/**
 * Verifies and decodes a row.
 *
 * @param sealed The stored value, which can have any type in a corrupt file.
 */
export function unseal(keyspaceId: number, key: Buffer, sealed: unknown): LegacyRow {
  return {
    keyspaceId: keyspaceId as KeyspaceId,
    key: key.toString('latin1') as RecordKey,
    content: contentOf(keyspaceId, key, sealed),
  };
}

function contentOf(keyspaceId: number, key: Buffer, sealed: unknown): LegacyRow['content'] {
  if (!Buffer.isBuffer(sealed) || sealed.length < CHECKSUM_BYTES) return CORRUPT;
  const checksum = sealed.readUInt32LE();
  const record = sealed.subarray(CHECKSUM_BYTES);
  if (checksum === crc32(record, crc32(key, keyspaceId)))
    return record.length > 0 ? record : 'large';
  const isRemoved =
    record.length === 0 && checksum === crc32(key, (keyspaceId + REMOVAL_OFFSET) >>> 0);
  return isRemoved ? 'removed' : CORRUPT;
}

/**
 * Tries every value for each byte in turn until `read` returns an intact row, and leaves that byte
 * corrected. A checksum does not say whether the key or the record is corrupt. The difference
 * matters, because a corrupt key would hide the record and expose an older version.
 *
 * @returns `false` if no single byte explains the corruption, in which case `bytes` is unchanged
 */
export function correctByte(bytes: Uint8Array, read: () => LegacyRow): boolean {
  for (const [index, found] of bytes.entries()) {
    for (let mask = 1; mask < 256; mask++) {
      bytes[index] = found ^ mask;
      if (read().content !== CORRUPT) return true;
    }
    bytes[index] = found;
  }
  return false;
}

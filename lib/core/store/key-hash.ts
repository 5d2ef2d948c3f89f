/** The hash of a stored key, from which row checksums and the manifest's fingerprints derive. */
import type { RecordKey } from '../base/address.ts';
import type { KeyspaceId } from './keyspace-id.ts';

/** The CRC-32 remainder of each byte. */
export const crcTable: Int32Array = Int32Array.from({ length: 256 }, (_, byte) => {
  let crc = byte;
  for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? 0xedb88320 : 0);
  return crc;
});

/**
 * Returns the CRC-32 of a key as a signed integer, seeded with its keyspace ID. Keys are short, so
 * this loop is cheaper than converting them to bytes.
 */
export function hashOfKey(keyspaceId: KeyspaceId, key: RecordKey): number {
  let crc = ~keyspaceId;
  for (let index = 0; index < key.length; index++) {
    crc = crcTable[(crc ^ key.charCodeAt(index)) & 0xff]! ^ (crc >>> 8);
  }
  return ~crc;
}

/** Returns the character that represents a key in the manifest and in gaps. */
export function keyFingerprint(keyspaceId: KeyspaceId, key: RecordKey): string {
  return String.fromCharCode(hashOfKey(keyspaceId, key) & 0xffff);
}

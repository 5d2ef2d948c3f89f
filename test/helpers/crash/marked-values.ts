/**
 * Self-verifying values. Each contains its key, the ID of its write and a checksum, so that a test
 * detects corruption in a store or a message.
 */
import { crc32 } from 'node:zlib';

/** The unique ID of a write. */
export type WriteId = string;

/**
 * Builds the value for a write.
 * @param size The minimum number of characters.
 */
export function markedValue(key: string, id: WriteId, size = 0): string {
  const text = `${key} ${id} `.padEnd(size, '.');
  return `${text}${crc32(text).toString(16)}`;
}

/**
 * Returns the ID of the write that produced a value, or `null` if the value is corrupt or belongs
 * to another key.
 */
export function writeOf(key: string, value: string): WriteId | null {
  const [, text = '', ownKey, id = '', checksum] = /^((\S+) (\S+) \.*)(\w+)$/.exec(value) ?? [];
  const isSound = ownKey === key && crc32(text).toString(16) === checksum;
  return isSound ? id : null;
}

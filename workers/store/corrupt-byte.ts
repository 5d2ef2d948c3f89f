/**
 * Finds a single corrupt byte with the help of a checksum. A checksum that covers both a key and its
 * record does not say which of them is corrupt. The difference matters, because a corrupt key also
 * hides the record from searches.
 */

/**
 * Tries every value for each byte in turn until `isIntact` returns true, and leaves that byte
 * corrected.
 *
 * @returns `false` if no single byte explains the corruption, in which case `bytes` is unchanged
 */
export function correctByte(bytes: Uint8Array, isIntact: () => boolean): boolean {
  for (const [index, found] of bytes.entries()) {
    for (let mask = 1; mask < 256; mask++) {
      bytes[index] = found ^ mask;
      if (isIntact()) return true;
    }
    bytes[index] = found;
  }
  return false;
}

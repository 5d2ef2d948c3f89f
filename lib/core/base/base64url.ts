/**
 * Base64url encoding without padding, which is the string form of context tokens, sessions and
 * cursors.
 */
import { ByteWriter, readBinaryString } from './bytes.ts';

const textWriter = new ByteWriter();

const ALPHABET = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_';

const codeOfDigit = Uint8Array.from(ALPHABET, (character) => character.charCodeAt(0));

/** The digit value of each character code, or -1 for characters outside the alphabet. */
const digitOfCode = new Int8Array(128).fill(-1);
codeOfDigit.forEach((code, digit) => {
  digitOfCode[code] = digit;
});

/**
 * Encodes bytes as base64url. It is handwritten because Node.js 24 has no
 * `Uint8Array.prototype.toBase64`, and `btoa` with the three replacements that base64url needs is
 * three times slower.
 */
export function encodeBase64Url(bytes: Uint8Array): string {
  textWriter.reset();
  for (let index = 0; index < bytes.length; index += 3) {
    const group = (bytes[index]! << 16) | ((bytes[index + 1] ?? 0) << 8) | (bytes[index + 2] ?? 0);
    textWriter.uint8(codeOfDigit[group >>> 18]!);
    textWriter.uint8(codeOfDigit[(group >>> 12) & 63]!);
    textWriter.uint8(codeOfDigit[(group >>> 6) & 63]!);
    textWriter.uint8(codeOfDigit[group & 63]!);
  }
  return readBinaryString(textWriter.peek(), 0, Math.ceil((bytes.length * 4) / 3));
}

/** Returns `null` unless `text` is exactly what {@link encodeBase64Url} returns for some bytes. */
export function decodeBase64Url(text: string): Uint8Array | null {
  const bytes = new Uint8Array(Math.floor((text.length * 3) / 4));
  let length = 0;
  let rest = 0;
  let restBits = 0;
  for (let index = 0; index < text.length; index++) {
    const digit = digitOfCode[text.charCodeAt(index)] ?? -1;
    if (digit < 0) return null;
    rest = (rest << 6) | digit;
    restBits += 6;
    if (restBits < 8) continue;
    restBits -= 8;
    bytes[length++] = rest >>> restBits;
    rest &= (1 << restBits) - 1;
  }
  return restBits < 6 && rest === 0 ? bytes : null;
}

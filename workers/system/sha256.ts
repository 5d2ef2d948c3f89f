/**
 * SHA-256 (FIPS 180-4) for short strings. The implementation in `node:crypto` is faster, but
 * loading it costs more than all the hashing done here (see `random.ts`).
 */

/** The first 32 bits of the fractional parts of the cube roots of the first 64 primes. */
const ROUND_WORDS = fractions(64, 1 / 3);
const BLOCK_BYTES = 64;

export function sha256(text: string): Buffer {
  const content = Buffer.from(text);
  // The padding consists of a 1 bit, zeros, and the message length in bits at the end of a block.
  const blockCount = Math.ceil((content.length + 9) / BLOCK_BYTES);
  const padded = Buffer.alloc(blockCount * BLOCK_BYTES);
  content.copy(padded);
  padded[content.length] = 0x80;
  padded.writeUInt32BE(content.length * 8, padded.length - 4);
  const state = fractions(8, 1 / 2);
  for (let at = 0; at < padded.length; at += BLOCK_BYTES) addBlock(state, padded, at);
  const digest = Buffer.alloc(32);
  for (const [index, word] of state.entries()) digest.writeUInt32BE(word, index * 4);
  return digest;
}

function addBlock(state: Uint32Array, bytes: Buffer, start: number): void {
  const words = new Uint32Array(64);
  for (let index = 0; index < 16; index++) words[index] = bytes.readUInt32BE(start + index * 4);
  for (let index = 16; index < 64; index++) {
    const early = words[index - 15]!;
    const late = words[index - 2]!;
    const mixedEarly = rotate(early, 7) ^ rotate(early, 18) ^ (early >>> 3);
    const mixedLate = rotate(late, 17) ^ rotate(late, 19) ^ (late >>> 10);
    words[index] = words[index - 16]! + mixedEarly + words[index - 7]! + mixedLate;
  }
  let [a, b, c, d, e, f, g, h] = state as unknown as [
    number,
    number,
    number,
    number,
    number,
    number,
    number,
    number,
  ];
  for (let index = 0; index < 64; index++) {
    const choice = (e & f) ^ (~e & g);
    const mixedE = rotate(e, 6) ^ rotate(e, 11) ^ rotate(e, 25);
    const first = (h + mixedE + choice + ROUND_WORDS[index]! + words[index]!) | 0;
    const majority = (a & b) ^ (a & c) ^ (b & c);
    const second = ((rotate(a, 2) ^ rotate(a, 13) ^ rotate(a, 22)) + majority) | 0;
    [h, g, f, e, d, c, b, a] = [g, f, e, (d + first) | 0, c, b, a, (first + second) | 0];
  }
  for (const [index, word] of [a, b, c, d, e, f, g, h].entries()) state[index]! += word;
}

function rotate(word: number, bits: number): number {
  return (word >>> bits) | (word << (32 - bits));
}

/** Returns the first 32 fractional bits of each of the first `count` primes raised to `power`. */
function fractions(count: number, power: number): Uint32Array {
  const primes: number[] = [];
  for (let number = 2; primes.length < count; number++) {
    if (primes.every((prime) => number % prime !== 0)) primes.push(number);
  }
  return Uint32Array.from(primes, (prime) => (prime ** power % 1) * 2 ** 32);
}

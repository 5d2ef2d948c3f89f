/**
 * Tells of most keys that a run does not have them (a Bloom filter), so that a read need not look
 * there.
 *
 * Invariant: a key that was added is never denied.
 */
import { crc32 } from 'node:zlib';

/** With ten bits and seven probes one of 120 keys is taken for one that was added. */
const BITS_PER_KEY = 10;
const PROBE_COUNT = 7;

const CHECKSUM_BYTES = 4;

export class BloomFilter {
  /** A checksum, which {@link seal} sets, and the bits. */
  private readonly bytes: Uint8Array;

  private constructor(bytes: Uint8Array) {
    this.bytes = bytes;
  }

  static forCount(keyCount: number): BloomFilter {
    return new BloomFilter(
      new Uint8Array(CHECKSUM_BYTES + Math.ceil((keyCount * BITS_PER_KEY) / 8)),
    );
  }

  /** Reads the bytes that {@link seal} made; `null` if they are damaged. */
  static read(bytes: unknown): BloomFilter | null {
    if (!(bytes instanceof Uint8Array) || bytes.length <= CHECKSUM_BYTES) return null;
    const filter = new BloomFilter(bytes);
    return filter.view.getUint32(0) === filter.checksum ? filter : null;
  }

  private get view(): DataView {
    return new DataView(this.bytes.buffer, this.bytes.byteOffset);
  }

  private get checksum(): number {
    return crc32(this.bytes.subarray(CHECKSUM_BYTES));
  }

  seal(): Uint8Array {
    this.view.setUint32(0, this.checksum);
    return this.bytes;
  }

  /** @param hash 32 bits. */
  add(hash: number): void {
    const { bytes } = this;
    const bitCount = 8 * (bytes.length - CHECKSUM_BYTES);
    const step = stepOf(hash);
    for (let probe = 0, at = hash; probe < PROBE_COUNT; probe++, at = (at + step) | 0) {
      const bit = (at >>> 0) % bitCount;
      bytes[CHECKSUM_BYTES + (bit >>> 3)]! |= 1 << (bit & 7);
    }
  }

  /** False if no key with this hash was added. */
  mayHave(hash: number): boolean {
    const { bytes } = this;
    const bitCount = 8 * (bytes.length - CHECKSUM_BYTES);
    const step = stepOf(hash);
    for (let probe = 0, at = hash; probe < PROBE_COUNT; probe++, at = (at + step) | 0) {
      const bit = (at >>> 0) % bitCount;
      if ((bytes[CHECKSUM_BYTES + (bit >>> 3)]! & (1 << (bit & 7))) === 0) return false;
    }
    return true;
  }
}

/** An odd number that is another one for nearly each hash. */
function stepOf(hash: number): number {
  const mixed = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  return (mixed ^ (mixed >>> 13)) | 1;
}

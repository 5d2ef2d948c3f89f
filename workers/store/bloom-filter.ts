/**
 * A Bloom filter over the keys of a sorted run. It lets a read skip most runs that do not contain
 * the key.
 *
 * Invariant: there are no false negatives.
 */
import { crc32 } from 'node:zlib';

/** Ten bits per key and seven probes give a false-positive rate of 1 in 120. */
const BITS_PER_KEY = 10;
const PROBE_COUNT = 7;

const CHECKSUM_BYTES = 4;

export class BloomFilter {
  /** The serialized filter: a checksum, which {@link seal} sets, followed by the bit array. */
  private readonly bytes: Uint8Array;

  private constructor(bytes: Uint8Array) {
    this.bytes = bytes;
  }

  static forCount(keyCount: number): BloomFilter {
    return new BloomFilter(
      new Uint8Array(CHECKSUM_BYTES + Math.ceil((keyCount * BITS_PER_KEY) / 8)),
    );
  }

  /**
   * Decodes a stored filter, as encoded by {@link seal}, or returns `null` if the bytes are
   * corrupt.
   */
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

  /** Adds a key by its 32-bit hash. */
  add(hash: number): void {
    const { bytes } = this;
    const bitCount = 8 * (bytes.length - CHECKSUM_BYTES);
    const step = stepOf(hash);
    for (let probe = 0, at = hash; probe < PROBE_COUNT; probe++, at = (at + step) | 0) {
      const bit = (at >>> 0) % bitCount;
      bytes[CHECKSUM_BYTES + (bit >>> 3)]! |= 1 << (bit & 7);
    }
  }

  /** Returns false if no key with this hash was added. True may be a false positive. */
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

/** Derives the probe step for double hashing, an odd number that differs for nearly every hash. */
function stepOf(hash: number): number {
  const mixed = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  return (mixed ^ (mixed >>> 13)) | 1;
}

/**
 * The fingerprint of a run, which is a running hash of every step, message and commit. The same
 * seed gives the same fingerprint in every JavaScript engine. If two runs of a seed differ, the
 * first step with different fingerprints locates the nondeterminism.
 */
import { hashBytes } from '../../core/base/hash.ts';

/**
 * A 64-bit running hash. It is kept as two 32-bit halves, because wider arithmetic is slow in
 * JavaScript.
 */
export class Fingerprint {
  private high = 0x9e3779b9;
  private low = 0x243f6a88;

  /** Mixes a 32-bit integer into the hash. */
  word(word: number): void {
    const low = Math.imul(this.low ^ word, 0x85ebca6b);
    this.low = low ^ (low >>> 15);
    const high = Math.imul(this.high + this.low, 0xc2b2ae35);
    this.high = high ^ (high >>> 13);
  }

  /** Mixes any number into the hash, rounded to three decimal places. */
  number(value: number): void {
    const thousandths = Math.round(value * 1000);
    this.word(thousandths | 0);
    this.word(Math.floor(thousandths / 2 ** 32) | 0);
  }

  bytes(bytes: Uint8Array): void {
    this.word(hashBytes(bytes, this.low) | 0);
  }

  /** A cheap 32-bit summary of the hash, which is enough to find where two runs diverge. */
  get digest(): number {
    return (this.high ^ this.low) >>> 0;
  }

  /** Returns the hash as 16 hexadecimal digits. */
  toString(): string {
    return hexadecimal(this.high) + hexadecimal(this.low);
  }
}

function hexadecimal(word: number): string {
  return (word >>> 0).toString(16).padStart(8, '0');
}

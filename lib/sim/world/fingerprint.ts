/**
 * The fingerprint of a run: a hash over every step, message and commit, in order. The same seed
 * gives the same fingerprint in every engine. If two runs differ, the first step after which their
 * fingerprints differ is the one that the seed did not decide.
 */
import { hashBytes } from '../../core/base/hash.ts';

/** Two hashes of 32 bits, because JavaScript computes quickly with no more. */
export class Fingerprint {
  private high = 0x9e3779b9;
  private low = 0x243f6a88;

  /** Adds an integer of 32 bits. */
  word(word: number): void {
    const low = Math.imul(this.low ^ word, 0x85ebca6b);
    this.low = low ^ (low >>> 15);
    const high = Math.imul(this.high + this.low, 0xc2b2ae35);
    this.high = high ^ (high >>> 13);
  }

  /** Adds any number, rounded to thousandths. */
  number(value: number): void {
    const thousandths = Math.round(value * 1000);
    this.word(thousandths | 0);
    this.word(Math.floor(thousandths / 2 ** 32) | 0);
  }

  bytes(bytes: Uint8Array): void {
    this.word(hashBytes(bytes, this.low) | 0);
  }

  /** 32 bits, quick to get: enough to see where two runs begin to differ. */
  get digest(): number {
    return (this.high ^ this.low) >>> 0;
  }

  /** 16 hexadecimal digits. */
  toString(): string {
    return hexadecimal(this.high) + hexadecimal(this.low);
  }
}

function hexadecimal(word: number): string {
  return (word >>> 0).toString(16).padStart(8, '0');
}

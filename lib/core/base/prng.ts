/**
 * The only source of randomness for actors, links and the simulator. It implements sfc32, a small
 * generator that passes PractRand. It uses only integer arithmetic, so all JavaScript engines
 * produce the same sequence.
 *
 * Use `split` to give each purpose its own stream. Adding a draw for one purpose then does not
 * change the numbers that the others get from the same seed.
 */
import { assert } from './assert.ts';
import { hashString } from './hash.ts';

/** A deterministic pseudorandom number generator. The same seed always gives the same sequence. */
export class Prng {
  private a: number;
  private b: number;
  private c: number;
  private counter = 1;

  /**
   * Creates a generator from a seed.
   *
   * @param seed Any finite number. Only its low 53 bits are used.
   */
  constructor(seed: number) {
    assert(Number.isFinite(seed), 'a seed is a finite number');
    this.a = Math.floor(seed / 2 ** 32) | 0;
    this.b = seed | 0;
    this.c = 0x9e3779b9 | 0;
    for (let round = 0; round < 15; round++) this.uint32();
  }

  /** Returns a random integer from 0 to 2^32 - 1. */
  uint32(): number {
    const sum = (((this.a + this.b) | 0) + this.counter) | 0;
    this.counter = (this.counter + 1) | 0;
    this.a = this.b ^ (this.b >>> 9);
    this.b = (this.c + (this.c << 3)) | 0;
    this.c = (((this.c << 21) | (this.c >>> 11)) + sum) | 0;
    return sum >>> 0;
  }

  /**
   * Returns a random integer from 0 to `limit - 1`.
   *
   * @param limit The exclusive upper bound, from 1 to 2^32.
   */
  int(limit: number): number {
    assert(limit >= 1 && limit <= 2 ** 32, 'limit of a draw');
    return Math.floor((this.uint32() / 2 ** 32) * limit);
  }

  /** Returns a random number that is at least 0 and less than 1, with 53 random bits. */
  float(): number {
    return ((this.uint32() >>> 5) * 2 ** 26 + (this.uint32() >>> 6)) / 2 ** 53;
  }

  /** Returns `true` with the given probability, from 0 to 1. */
  chance(probability: number): boolean {
    return probability > 0 && this.float() < probability;
  }

  /** Returns a random element of `items`, which must not be empty. */
  pick<T>(items: readonly T[]): T {
    assert(items.length > 0, 'cannot pick from an empty list');
    return items[this.int(items.length)]!;
  }

  /** Returns a copy of `items` in random order, using the Fisher-Yates shuffle. */
  shuffle<T>(items: readonly T[]): T[] {
    const copy = [...items];
    for (let index = copy.length - 1; index > 0; index--) {
      const other = this.int(index + 1);
      [copy[index], copy[other]] = [copy[other]!, copy[index]!];
    }
    return copy;
  }

  /**
   * Returns a new generator derived from this one's state and `label`. This generator does not
   * advance.
   */
  split(label: string): Prng {
    const mixed = hashString(label, (this.a ^ this.b ^ this.c ^ this.counter) >>> 0);
    return new Prng(mixed * 2 ** 20 + (hashString(label, this.b >>> 0) >>> 12));
  }
}

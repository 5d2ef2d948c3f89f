/**
 * The distributions by which YCSB's core workloads choose records. Each generator has a random stream of its own.
 *
 * Zipfian numbers follow Gray et al., "Quickly Generating Billion-Record Synthetic Databases", SIGMOD 1994. A draw needs
 * no logarithm. When items are added, the normalizing sum (zeta) is extended and not computed anew.
 */
import { assert } from '../../core/base/assert.ts';
import type { Prng } from '../../core/base/prng.ts';

/** Draws whole numbers. */
export interface NumberGenerator {
  next(): number;
}

/** The exponent of YCSB's zipfian distributions. With a greater one the popular items would be more popular. */
export const ZIPFIAN_CONSTANT = 0.99;

/** The scrambled generator draws from this many items, as in YCSB, and then hashes the draw into the real range. */
const SCRAMBLED_ITEM_COUNT = 10_000_000_000;

/** Zeta of {@link SCRAMBLED_ITEM_COUNT} items. To compute it would take minutes. */
const SCRAMBLED_ZETA = 26.469_028_201_783_02;

const FNV_OFFSET_HIGH = 0xcbf29ce4;
const FNV_OFFSET_LOW = 0x84222325;
/** The prime is 2^40 + 435. */
const FNV_PRIME_LOW = 435;
const TWO_32 = 2 ** 32;

/** The sum of 1 / i^theta for i from `start` + 1 to `end`. */
export function zeta(theta: number, start: number, end: number): number {
  let sum = 0;
  for (let i = start + 1; i <= end; i++) sum += 1 / i ** theta;
  return sum;
}

/** Numbers from 0 up. The probability of number i is proportional to 1 / (i + 1)^theta. */
export class ZipfianGenerator implements NumberGenerator {
  private readonly random: Prng;
  private readonly theta: number;
  private readonly alpha: number;
  private readonly zetaOfTwo: number;
  private itemCount: number;
  private zetaOfAll: number;
  private eta = 0;

  /** @param itemCount From 1. @param zetaOfAll The sum of 1 / i^theta over all items, if the caller knows it. */
  constructor(
    random: Prng,
    itemCount: number,
    theta = ZIPFIAN_CONSTANT,
    zetaOfAll = zeta(theta, 0, itemCount),
  ) {
    assert(itemCount >= 1 && theta > 0 && theta < 1, 'range of a zipfian generator');
    this.random = random;
    this.theta = theta;
    this.alpha = 1 / (1 - theta);
    this.zetaOfTwo = zeta(theta, 0, 2);
    this.itemCount = itemCount;
    this.zetaOfAll = zetaOfAll;
    this.updateEta();
  }

  private updateEta(): void {
    this.eta =
      (1 - (2 / this.itemCount) ** (1 - this.theta)) / (1 - this.zetaOfTwo / this.zetaOfAll);
  }

  /** Extends the range to `itemCount` numbers. A smaller count changes nothing. */
  grow(itemCount: number): void {
    if (itemCount <= this.itemCount) return;
    this.zetaOfAll += zeta(this.theta, this.itemCount, itemCount);
    this.itemCount = itemCount;
    this.updateEta();
  }

  next(): number {
    if (this.itemCount === 1) return 0;
    const draw = this.random.float();
    const scaled = draw * this.zetaOfAll;
    if (scaled < 1) return 0;
    if (this.itemCount === 2 || scaled < 1 + 0.5 ** this.theta) return 1;
    const item = Math.floor(this.itemCount * (this.eta * draw - this.eta + 1) ** this.alpha);
    return Math.min(item, this.itemCount - 1);
  }
}

/** Numbers from `start` to `start + count - 1`. They are as popular as zipfian ones, but a hash spreads the popular ones. */
export function scrambledZipfian(random: Prng, start: number, count: number): NumberGenerator {
  assert(count >= 1, 'range of a generator');
  const zipfian = new ZipfianGenerator(
    random,
    SCRAMBLED_ITEM_COUNT,
    ZIPFIAN_CONSTANT,
    SCRAMBLED_ZETA,
  );
  return { next: () => start + fnvModulo(fnv64(zipfian.next()), count) };
}

/**
 * Zipfian popularity by age: the newest item is the most popular.
 *
 * @param newest Returns the number of the newest item, which never decreases.
 */
export function latest(random: Prng, newest: () => number): NumberGenerator {
  const zipfian = new ZipfianGenerator(random, Math.max(1, newest() + 1));
  return {
    next() {
      const last = newest();
      zipfian.grow(last + 1);
      return last - Math.min(last, zipfian.next());
    },
  };
}

/** Numbers from `start` to `start + count - 1`, all equally likely. */
export function uniform(random: Prng, start: number, count: number): NumberGenerator {
  assert(count >= 1, 'range of a generator');
  return { next: () => start + Math.floor(random.float() * count) };
}

/**
 * A hot set at the start of the range gets a given share of the draws. Within each set all numbers are equally likely.
 *
 * @param hotFraction The share of the items that are hot.
 * @param hotShare The share of the draws that hot items get.
 */
export function hotspot(
  random: Prng,
  start: number,
  count: number,
  hotFraction: number,
  hotShare: number,
): NumberGenerator {
  const hotCount = Math.min(count, Math.max(1, Math.floor(count * hotFraction)));
  const hot = uniform(random, start, hotCount);
  const cold = hotCount === count ? hot : uniform(random, start + hotCount, count - hotCount);
  return { next: () => (random.chance(hotShare) ? hot : cold).next() };
}

/**
 * Distances from the newest item, distributed exponentially. There is no greatest one.
 *
 * @param percentile The percentage of draws below `range`: above 0 and below 100.
 */
export function exponential(random: Prng, percentile: number, range: number): NumberGenerator {
  assert(percentile > 0 && percentile < 100 && range > 0, 'range of a generator');
  const gamma = -Math.log(1 - percentile / 100) / range;
  return { next: () => Math.floor(-Math.log(1 - random.float()) / gamma) };
}

/** Numbers from `start` to `start + count - 1` in order, again and again. */
export function sequential(start: number, count: number): NumberGenerator {
  assert(count >= 1, 'range of a generator');
  let drawnCount = 0;
  return { next: () => start + (drawnCount++ % count) };
}

/** A whole number from 0 to 2^63. */
interface Fnv64 {
  readonly high: number;
  readonly low: number;
}

/**
 * The hash by which YCSB spreads popular items and names keys: FNV-1a over the eight bytes of a whole number, 64 bits,
 * without its sign. It is computed in two halves of 32 bits, because `BigInt` would take ten times as long.
 *
 * @param value A whole number from 0 to 2^53 - 1.
 */
export function fnv64(value: number): Fnv64 {
  let high = FNV_OFFSET_HIGH;
  let low = FNV_OFFSET_LOW;
  let rest = value;
  for (let octet = 0; octet < 8; octet++) {
    low = (low ^ (rest % 256)) >>> 0;
    rest = Math.floor(rest / 256);
    const product = low * FNV_PRIME_LOW;
    // The 2^40 of the prime moves the low half up by 8 bits within the high half.
    high = (high * FNV_PRIME_LOW + Math.floor(product / TWO_32) + ((low << 8) >>> 0)) >>> 0;
    low = product >>> 0;
  }
  if (high < 2 ** 31) return { high, low };
  const negated = (TWO_32 - low) >>> 0;
  return { high: (~high + (negated === 0 ? 1 : 0)) >>> 0, low: negated };
}

/** `hash` modulo `divisor`, exactly. @param divisor A whole number from 1 to 2^36. */
export function fnvModulo(hash: Fnv64, divisor: number): number {
  const middle = ((hash.high % divisor) * 65_536 + (hash.low >>> 16)) % divisor;
  return (middle * 65_536 + (hash.low & 0xffff)) % divisor;
}

/** `hash` in decimal digits. */
export function fnvDecimal(hash: Fnv64): string {
  // Long division by 10^9, 16 bits at a time, so that every step is exact.
  const divisor = 1e9;
  const top = Math.floor(hash.high / divisor);
  const upper = (hash.high % divisor) * 65_536 + (hash.low >>> 16);
  const lower = (upper % divisor) * 65_536 + (hash.low & 0xffff);
  const quotient =
    top * TWO_32 + Math.floor(upper / divisor) * 65_536 + Math.floor(lower / divisor);
  const remainder = String(lower % divisor);
  return quotient === 0 ? remainder : quotient + remainder.padStart(9, '0');
}

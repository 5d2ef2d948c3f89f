/**
 * The random distributions with which YCSB's core workloads choose records. Each generator has its
 * own random stream.
 *
 * The Zipfian generator follows Gray et al., "Quickly Generating Billion-Record Synthetic
 * Databases", SIGMOD 1994, and needs no logarithm for a draw. When items are added, the normalizing
 * sum (zeta) is extended instead of recomputed.
 */
import { assert } from '../../../core/base/assert.ts';
import type { Prng } from '../../../core/base/prng.ts';
import { ZIPFIAN_CONSTANT } from '../../plan/ycsb/settings.ts';
import { fnv64, fnvModulo } from './fnv-hash.ts';

/** A generator of integers from some distribution. */
export interface NumberGenerator {
  next(): number;
}

/**
 * As in YCSB, the scrambled Zipfian generator draws from this many items, and then hashes the
 * result into the range of record indexes.
 */
const SCRAMBLED_ITEM_COUNT = 10_000_000_000;

/**
 * The precomputed normalizing sum (zeta) of a Zipfian distribution over
 * {@link SCRAMBLED_ITEM_COUNT} items. Computing it would take minutes.
 */
const SCRAMBLED_ZETA = 26.469_028_201_783_02;

/** Returns the sum of 1 / i^theta for i from `start` + 1 to `end`. */
export function zeta(theta: number, start: number, end: number): number {
  let sum = 0;
  for (let i = start + 1; i <= end; i++) sum += 1 / i ** theta;
  return sum;
}

/** The number of terms of the scrambled generator's sum that are added one by one. */
const EXACT_TERM_COUNT = 100_000;

/** Returns the normalizing sum of the scrambled generator. An integral approximates its small terms. */
function scrambledZetaOf(theta: number): number {
  if (theta === ZIPFIAN_CONSTANT) return SCRAMBLED_ZETA;
  const integralAt = (count: number): number => (count + 0.5) ** (1 - theta) / (1 - theta);
  return (
    zeta(theta, 0, EXACT_TERM_COUNT) +
    integralAt(SCRAMBLED_ITEM_COUNT) -
    integralAt(EXACT_TERM_COUNT)
  );
}

/** The formulas divide by 1 - theta, so an exponent of 1 is replaced with one that is just below. */
export function usableExponentOf(theta: number): number {
  return Math.abs(theta - 1) < 1e-6 ? 1 - 1e-6 : theta;
}

/**
 * Generates integers from 0 to `itemCount` - 1. The probability of i is proportional to 1 / (i +
 * 1)^theta.
 */
export class ZipfianGenerator implements NumberGenerator {
  private readonly random: Prng;
  private readonly theta: number;
  private readonly alpha: number;
  private readonly zetaOfTwo: number;
  private itemCount: number;
  private zetaOfAll: number;
  private eta = 0;

  /**
   * @param itemCount The number of items, which is at least 1.
   * @param zetaOfAll The sum of 1 / i^theta over all items, if it is precomputed.
   */
  constructor(
    random: Prng,
    itemCount: number,
    theta = ZIPFIAN_CONSTANT,
    zetaOfAll = zeta(theta, 0, itemCount),
  ) {
    assert(itemCount >= 1 && theta >= 0 && theta !== 1, 'range of a zipfian generator');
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

  /** Extends the range to `itemCount` items. A smaller count has no effect. */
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

/**
 * Generates integers from `start` to `start + count - 1` with Zipfian popularity. A hash scatters
 * the popular ones over the range.
 */
export function scrambledZipfian(
  random: Prng,
  start: number,
  count: number,
  theta = ZIPFIAN_CONSTANT,
): NumberGenerator {
  assert(count >= 1, 'range of a generator');
  const zipfian = new ZipfianGenerator(random, SCRAMBLED_ITEM_COUNT, theta, scrambledZetaOf(theta));
  return { next: () => start + fnvModulo(fnv64(zipfian.next()), count) };
}

/**
 * Generates integers like {@link scrambledZipfian}, for a run whose number of inserts is not known
 * in advance. The range starts at twice the number of items and doubles whenever the items fill it.
 * The popular items change only when it doubles.
 * @param newest Returns the index of the newest item, which never decreases.
 */
export function growingZipfian(
  random: Prng,
  start: number,
  newest: () => number,
  theta = ZIPFIAN_CONSTANT,
): NumberGenerator {
  let count = 2 * (newest() - start + 1);
  let zipfian = scrambledZipfian(random, start, count, theta);
  return {
    next() {
      while (newest() >= start + count) {
        count *= 2;
        zipfian = scrambledZipfian(random, start, count, theta);
      }
      return zipfian.next();
    },
  };
}

/**
 * Generates item indexes with Zipfian popularity by age, so the newest item is the most popular.
 * @param newest Returns the index of the newest item, which never decreases.
 */
export function latest(
  random: Prng,
  newest: () => number,
  theta = ZIPFIAN_CONSTANT,
): NumberGenerator {
  const zipfian = new ZipfianGenerator(random, Math.max(1, newest() + 1), theta);
  return {
    next() {
      const last = newest();
      zipfian.grow(last + 1);
      return last - Math.min(last, zipfian.next());
    },
  };
}

/** Generates uniformly distributed integers from `start` to `start + count - 1`. */
export function uniform(random: Prng, start: number, count: number): NumberGenerator {
  assert(count >= 1, 'range of a generator');
  return { next: () => start + Math.floor(random.float() * count) };
}

/**
 * Generates integers of which a given fraction falls into a hot set at the start of the range.
 * Draws are uniform within the hot set and within the cold set.
 * @param hotFraction The fraction of the items that are hot.
 * @param hotDrawFraction The fraction of the draws that go to hot items.
 */
export function hotspot(
  random: Prng,
  start: number,
  count: number,
  hotFraction: number,
  hotDrawFraction: number,
): NumberGenerator {
  const hotCount = Math.min(count, Math.max(1, Math.floor(count * hotFraction)));
  const hot = uniform(random, start, hotCount);
  const cold = hotCount === count ? hot : uniform(random, start + hotCount, count - hotCount);
  return { next: () => (random.chance(hotDrawFraction) ? hot : cold).next() };
}

/**
 * Generates exponentially distributed distances from the newest item, without an upper bound.
 * @param percentile The percentage of draws that are below `range`. It must be above 0 and below
 * 100.
 */
export function exponential(random: Prng, percentile: number, range: number): NumberGenerator {
  assert(percentile > 0 && percentile < 100 && range > 0, 'range of a generator');
  const gamma = -Math.log(1 - percentile / 100) / range;
  return { next: () => Math.floor(-Math.log(1 - random.float()) / gamma) };
}

/** Generates the integers from `start` to `start + count - 1` in order, and then starts over. */
export function sequential(start: number, count: number): NumberGenerator {
  assert(count >= 1, 'range of a generator');
  let drawnCount = 0;
  return { next: () => start + (drawnCount++ % count) };
}

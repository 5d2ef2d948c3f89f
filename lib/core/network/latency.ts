/**
 * Draws the random latency of a message on a simulated link. The code only adds, multiplies and
 * compares, so that all JavaScript engines derive the same delays from a seed. The results of
 * `Math.log` can differ between engines in the last bits.
 */
import type { Prng } from '../base/prng.ts';
import type { LinkSettings } from './rules.ts';

/** The cap on exponential draws, which is reached about once in 10^13 draws. */
const EXPONENTIAL_MAX = 30;

/**
 * Returns the link's latency plus random jitter. No random number is drawn if the link has no
 * jitter.
 */
export function drawLatencyMs(settings: LinkSettings, random: Prng): number {
  const { latencyMs, jitterMs } = settings;
  if (jitterMs === 0) return latencyMs;
  const isUniform = settings.jitterDistribution === 'uniform';
  return latencyMs + jitterMs * (isUniform ? random.float() : drawExponential(random));
}

/**
 * Draws from the exponential distribution with mean 1, using only comparisons of uniform draws (von
 * Neumann, 1951). A decreasing run of draws that starts with x has odd length with probability
 * e^-x. If the length is odd, the result is x. Otherwise, it is 1 plus the result of another run.
 */
export function drawExponential(random: Prng): number {
  for (let whole = 0; whole < EXPONENTIAL_MAX; whole++) {
    const first = random.float();
    if (hasOddFall(first, random)) return whole + first;
  }
  return EXPONENTIAL_MAX;
}

/** Returns true if the decreasing run of draws that starts with `first` has odd length. */
function hasOddFall(first: number, random: Prng): boolean {
  let isOdd = true;
  let last = first;
  for (let next = random.float(); next < last; next = random.float()) {
    isOdd = !isOdd;
    last = next;
  }
  return isOdd;
}

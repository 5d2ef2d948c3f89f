/**
 * Draws the time that an envelope takes. It only adds, multiplies and compares, so that every
 * engine draws the same delays from a seed: results of `Math.log` may differ in the last bits.
 */
import type { Prng } from '../base/prng.ts';
import type { LinkSettings } from './rules.ts';

/** Greater exponential draws are cut to this. It happens once in 10^13 draws. */
const EXPONENTIAL_MAX = 30;

/** @returns at least `latencyMs`. Draws no random number if there is no jitter. */
export function drawLatencyMs(settings: LinkSettings, random: Prng): number {
  const { latencyMs, jitterMs } = settings;
  if (jitterMs === 0) return latencyMs;
  const isUniform = settings.jitterDistribution === 'uniform';
  return latencyMs + jitterMs * (isUniform ? random.float() : drawExponential(random));
}

/**
 * Draws from the exponential distribution with mean 1, by comparing uniform draws (von Neumann,
 * 1951). A run of falling draws that begins with x has odd length with probability e^-x. If the
 * length is odd, the result is x; if it is even, the result is 1 more than that of another run.
 */
export function drawExponential(random: Prng): number {
  for (let whole = 0; whole < EXPONENTIAL_MAX; whole++) {
    const first = random.float();
    if (hasOddFall(first, random)) return whole + first;
  }
  return EXPONENTIAL_MAX;
}

/** True if the run of falling draws that begins with `first` has odd length. */
function hasOddFall(first: number, random: Prng): boolean {
  let isOdd = true;
  let last = first;
  for (let next = random.float(); next < last; next = random.float()) {
    isOdd = !isOdd;
    last = next;
  }
  return isOdd;
}

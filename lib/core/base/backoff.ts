/**
 * Exponential backoff with a cap and optional jitter. Retry loops compute their delays here, and
 * each defines its own {@link Backoff}. Coordinators do not use it to resend messages: they simply
 * double a request's delay until its deadline.
 */
import type { Prng } from './prng.ts';

export interface Backoff {
  /** The delay before the first retry. Each further retry doubles it. */
  readonly firstMs: number;
  readonly maxMs: number;
  readonly jitter?: never;
}

/** A backoff with random delays, so that callers that failed together do not retry together. */
export interface JitteredBackoff extends Omit<Backoff, 'jitter'> {
  /** The fraction of each delay that is random, from 0 to 1. With 1, the delay can be 0. */
  readonly jitter: number;
}

type Random = Pick<Prng, 'float'>;

/**
 * Returns the delay before a retry. Jitter only shortens a delay, and is applied after the cap, so
 * capped delays are still spread out. Without jitter, no random number is drawn.
 *
 * @param retryCount The number of earlier retries.
 */
export function backoffMs(backoff: Backoff, retryCount: number): number;
export function backoffMs(backoff: JitteredBackoff, retryCount: number, random: Random): number;
export function backoffMs(
  { firstMs, maxMs, jitter = 0 }: Backoff | JitteredBackoff,
  retryCount: number,
  random?: Random,
): number {
  const delayMs = Math.min(maxMs, firstMs * 2 ** retryCount);
  return jitter === 0 ? delayMs : delayMs * (1 - jitter + jitter * random!.float());
}

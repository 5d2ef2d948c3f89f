/** Exponential backoff with a cap and jitter. */
import type { Prng } from './prng.ts';

export interface Backoff {
  /** The delay before the first retry. Each further retry doubles it. */
  readonly firstMs: number;
  readonly maxMs: number;
  /** The largest fraction of the delay that is randomly subtracted from it, from 0 to 1. */
  readonly jitter: number;
}

/**
 * Returns the delay before a retry. Jitter is applied after the cap, so capped delays are still
 * spread out. Without jitter, no random number is drawn.
 *
 * @param retryCount The number of earlier retries.
 */
export function backoffMs(
  { firstMs, maxMs, jitter }: Backoff,
  retryCount: number,
  random: Prng,
): number {
  const delayMs = Math.min(maxMs, firstMs * 2 ** retryCount);
  return jitter === 0 ? delayMs : delayMs * (1 - jitter * random.float());
}

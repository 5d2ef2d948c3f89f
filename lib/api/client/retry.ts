/**
 * Repeats operations that failed for a passing reason, with growing random pauses.
 *
 * Invariant: an error is definite only if no attempt can have been applied, also not an earlier
 * one.
 */

import { backoffMs, type JitteredBackoff } from '../../core/base/backoff.ts';
import type { Prng } from '../../core/base/prng.ts';
import type { HostTime } from '../../core/base/time.ts';
import { isTransient } from '../../core/base/transient.ts';
import { isRingletError } from '../../core/errors.ts';

export interface RetryEnvironment {
  readonly time: HostTime;
  readonly random: Prng;
}

export interface RetrySettings {
  /** Attempts after the first. */
  readonly retries: number;
  /**
   * The operation may be applied twice. So it is also repeated after failures that are not
   * definite.
   */
  readonly idempotent: boolean;
  /** Timeout of one request. Each attempt makes two, a read and a write. */
  readonly timeoutMs: number;
  readonly signal: AbortSignal | null;
}

const REQUESTS_PER_ATTEMPT = 2;

/** The backoff between attempts, with full jitter. */
const BACKOFF: JitteredBackoff = { firstMs: 10, maxMs: 1000, jitter: 1 };

/**
 * Repeats `attempt` until it succeeds or fails for good, or until no time or no attempt is left.
 *
 * @param attempt Gets the timeout for each of its requests.
 * @throws the first error that was not definite, or else the last error
 */
export async function retry<Result>(
  { time, random }: RetryEnvironment,
  { retries, idempotent, timeoutMs, signal }: RetrySettings,
  attempt: (timeoutMs: number) => Promise<Result>,
): Promise<Result> {
  const endMs = time.nowMs + REQUESTS_PER_ATTEMPT * timeoutMs;
  let uncertain: unknown = null;
  for (let retryCount = 0; ; retryCount++) {
    // A late timer may have left no time, and a timeout must be more than 0.
    const leftMs = Math.max(1, endMs - time.nowMs);
    try {
      return await attempt(Math.min(timeoutMs, leftMs / REQUESTS_PER_ATTEMPT));
    } catch (error) {
      const mayHaveApplied = isRingletError(error) && !error.definite;
      if (mayHaveApplied) uncertain ??= error;
      const waitMs = backoffMs(BACKOFF, retryCount, random);
      const isOver = retryCount === retries || time.nowMs + waitMs >= endMs;
      if (isOver || !isTransient(error) || (mayHaveApplied && !idempotent))
        throw uncertain ?? error;
      await wait(time, waitMs, signal);
    }
  }
}

/** Ends early if the signal is aborted. The next request then fails with that. */
async function wait(time: HostTime, durationMs: number, signal: AbortSignal | null): Promise<void> {
  if (signal === null) return time.sleep(durationMs);
  return new Promise((resolve) => {
    const end = (): void => {
      signal.removeEventListener('abort', end);
      resolve();
    };
    signal.addEventListener('abort', end);
    time.sleep(durationMs).then(end);
  });
}

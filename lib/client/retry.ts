/**
 * Retries operations that failed with a transient error, with exponential backoff and jitter.
 *
 * Invariant: the final error is definite only if none of the attempts can have been applied.
 */

import { addAbortListener, removeAbortListener } from '../core/base/abort-listeners.ts';
import { backoffMs, type JitteredBackoff } from '../core/base/backoff.ts';
import type { Prng } from '../core/base/prng.ts';
import type { HostTime } from '../core/base/time.ts';
import { isTransient } from '../core/base/transient.ts';
import { isRingletError } from '../core/errors.ts';

export interface RetryEnvironment {
  readonly time: HostTime;
  readonly random: Prng;
}

export interface RetrySettings {
  /** The maximum number of attempts after the first. */
  readonly retries: number;
  /**
   * True if the operation may safely be applied twice, so it is also retried after an indefinite
   * error.
   */
  readonly idempotent: boolean;
  /** The timeout of one request. Each attempt makes two requests, a read and a write. */
  readonly timeoutMs: number;
  readonly signal: AbortSignal | null;
}

const REQUESTS_PER_ATTEMPT = 2;

/** The backoff between attempts, with full jitter. */
const BACKOFF: JitteredBackoff = { firstMs: 10, maxMs: 1000, jitter: 1 };

/**
 * Calls `attempt` until it succeeds, fails permanently, or runs out of time or retries.
 *
 * @param attempt Receives the timeout for each of its requests.
 * @throws the first indefinite error, or the last error if all were definite
 */
export async function retry<Result>(
  { time, random }: RetryEnvironment,
  { retries, idempotent, timeoutMs, signal }: RetrySettings,
  attempt: (timeoutMs: number) => Promise<Result>,
): Promise<Result> {
  const endMs = time.nowMs + REQUESTS_PER_ATTEMPT * timeoutMs;
  let uncertain: unknown = null;
  for (let retryCount = 0; ; retryCount++) {
    // A late timer may have used up all remaining time, but a timeout must be positive.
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

/**
 * Sleeps until the time is up or the signal is aborted. The next request then reports the abort.
 */
async function wait(time: HostTime, durationMs: number, signal: AbortSignal | null): Promise<void> {
  if (signal === null) return time.sleep(durationMs);
  return new Promise((resolve) => {
    const end = (): void => {
      removeAbortListener(signal, end);
      resolve();
    };
    addAbortListener(signal, end);
    time.sleep(durationMs).then(end);
  });
}

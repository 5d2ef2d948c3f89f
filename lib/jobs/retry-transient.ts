/** The retry loop for the store operations that workers and dispatchers run in the background. */
import { type Backoff, backoffMs } from '../core/base/backoff.ts';
import type { FailureStreak } from '../core/base/failure-streak.ts';
import type { HostTime } from '../core/base/time.ts';
import { isClosed, isFatal, isItemError, isOutage } from './error-kinds.ts';
import { RETRY_DELAY_MS } from './waiter.ts';

export const RETRY_BACKOFF: Backoff = { firstMs: 20, maxMs: RETRY_DELAY_MS };

export interface RetryOptions {
  readonly time: HostTime;
  readonly failures: FailureStreak;
  /** Asked after each transient error. */
  readonly shouldGiveUp: () => boolean;
  /** Called after each error. */
  readonly onFailed?: (() => void) | undefined;
  /** Called with an error that concerns only one item, and that a retry would repeat. */
  readonly onItemError?: (error: Error) => void;
}

/**
 * Retries an operation with backoff for as long as it fails with transient errors.
 * @returns `null` if the error is permanent, or `shouldGiveUp` returns true
 * @throws a fatal error, or RINGLET_CLOSED
 */
export async function retryTransient<T>(
  operation: () => Promise<T>,
  { time, failures, shouldGiveUp, onFailed, onItemError }: RetryOptions,
): Promise<T | null> {
  for (let retryCount = 0; ; retryCount++) {
    try {
      return await operation();
    } catch (error) {
      onFailed?.();
      if (isFatal(error) || isClosed(error)) throw error;
      if (isItemError(error)) onItemError?.(error);
      if (!isOutage(error) || shouldGiveUp()) return null;
      failures.add(error);
    }
    await time.sleep(backoffMs(RETRY_BACKOFF, retryCount));
  }
}

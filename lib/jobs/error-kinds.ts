/**
 * Classifies the errors that the background loops of a job queue can hit. A loop stops when the
 * store is closed, reports a fatal error, skips a job with an item error, and waits out anything
 * else as an outage.
 */
import { isRingletError, type RingletError } from '../core/errors.ts';

export function isClosed(error: unknown): boolean {
  return isRingletError(error, 'RINGLET_CLOSED');
}

/** Returns true for a bug, an unusable table or a rejected queue name, which a retry would only hide. */
export function isFatal(error: unknown): boolean {
  return !isRingletError(error) || /^RINGLET_(TABLE|UNSUPPORTED|SUSPICIOUS_CALL)$/.test(error.code);
}

/** Returns true for an error that concerns only one item, and that a retry would repeat. */
export function isItemError(error: unknown): error is RingletError {
  return isRingletError(error) && /^RINGLET_(VALUE|KEY|RECORD)_/.test(error.code);
}

/**
 * Returns true if the store is unavailable. This includes more than the transient errors, because a
 * worker also outlasts failures that need an operator, such as a full disk.
 */
export function isOutage(error: unknown): boolean {
  if (isFatal(error) || isItemError(error)) return false;
  return !/^RINGLET_(CLOSED|JOB_|OPTION_)/.test((error as RingletError).code);
}

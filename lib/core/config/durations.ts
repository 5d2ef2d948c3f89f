/**
 * The validation of timeouts and TTLs, which clusters, buckets, maps and requests all accept.
 */
import { invalidOption, isNumber } from '../base/check.ts';

export const REQUEST_TIMEOUT_MS_MAX = 3_600_000;

/** @throws {RingletError} RINGLET_OPTION_DEADLINE */
export function checkTimeout(name: string, timeoutMs: unknown): number {
  if (!isNumber(timeoutMs, Number.MIN_VALUE, REQUEST_TIMEOUT_MS_MAX)) {
    const expected = `a number of milliseconds greater than 0 and at most ${REQUEST_TIMEOUT_MS_MAX}`;
    throw invalidOption(name, timeoutMs, expected, 'RINGLET_OPTION_DEADLINE');
  }
  return timeoutMs;
}

/**
 * The maximum TTL, 20 years. A larger value is most likely a timestamp that was passed by mistake.
 */
export const TTL_MS_MAX = 20 * 365 * 86_400_000;

/** Validates a `ttlMs` option. @throws {RingletError} RINGLET_OPTION_INVALID */
export function checkTtl(ttlMs: unknown): number {
  if (ttlMs === Number.POSITIVE_INFINITY || isNumber(ttlMs, 1, TTL_MS_MAX)) return ttlMs;
  throw invalidOption(
    'ttlMs',
    ttlMs,
    `a duration of 1 to ${TTL_MS_MAX} ms (20 years), or Infinity`,
  );
}

/** The expiry options of map items: a time to live (TTL) or an absolute expiry time. */
import {
  conflictingOptions,
  invalidOption,
  isNumber,
  readOptions,
} from '../../../core/base/check.ts';
import { rejectExpiryWrapper, throwMisplacedExpiry } from '../../../core/base/codec.ts';
import { NO_EXPIRY } from '../../../core/clock/version-set.ts';
import { checkTtl } from '../../../core/config/durations.ts';
import type { Expiry } from '../../contract/store/item-change.ts';

/** The options that set when a map item expires. Pass at most one of them. */
export interface ExpiryOptions {
  /**
   * The item's time to live (TTL) in milliseconds, from 1 ms to 20 years, or `Infinity` for no
   * expiry.
   *
   * @default the map's `ttlMs`
   */
  readonly ttlMs?: number | undefined;
  /**
   * The item's expiry as Unix time in milliseconds, or `null` for no expiry. A time in the past is
   * allowed, and makes the item expire immediately.
   *
   * @default the expiry that `ttlMs` gives
   */
  readonly expiresMs?: number | null | undefined;
}

export const expiryOptionNames = { ttlMs: true, expiresMs: true } as const;

/**
 * The earliest accepted expiry time, in September 2001. A smaller number is probably in seconds by
 * mistake.
 */
export const EXPIRES_MS_MIN = 1e12;

/** The latest time that a `Date` can represent. */
const EXPIRES_MS_MAX = 8.64e15;

const NEVER_EXPIRES: Expiry = Object.freeze({ ttlMs: NO_EXPIRY, expiresMs: NO_EXPIRY });

/**
 * Validates expiry options.
 *
 * @param usual The expiry to return if neither option is set.
 * @throws {RingletError} RINGLET_OPTION_INVALID
 */
export function checkExpiry({ ttlMs, expiresMs }: ExpiryOptions, usual: Expiry): Expiry {
  if (expiresMs === undefined) {
    return ttlMs === undefined ? usual : { ttlMs: checkTtl(ttlMs), expiresMs: NO_EXPIRY };
  }
  if (ttlMs !== undefined) throw conflictingOptions('ttlMs', 'expiresMs');
  if (expiresMs === null) return NEVER_EXPIRES;
  if (isNumber(expiresMs, EXPIRES_MS_MIN, EXPIRES_MS_MAX)) {
    return { ttlMs: NO_EXPIRY, expiresMs: Math.ceil(expiresMs) };
  }
  const expected = `null, or a Unix time in milliseconds (not seconds) from ${EXPIRES_MS_MIN} to ${EXPIRES_MS_MAX}`;
  throw invalidOption('expiresMs', expiresMs, expected);
}

/** A value together with its expiry, as returned by {@link withExpiry}. */
export class ValueWithExpiry<T> {
  /** The value to write. */
  readonly value: T;
  /** The value's TTL or expiry time. */
  readonly expiry: ExpiryOptions;

  /** For internal use. Applications call {@link withExpiry}. */
  constructor(value: T, expiry: ExpiryOptions) {
    this.value = value;
    this.expiry = expiry;
    // As an own property, the method survives a spread, and makes a structured clone fail too.
    Object.assign(this, { toJSON: throwMisplacedExpiry });
  }
}

/**
 * Attaches a TTL or an expiry time to the value of a map item. Every write of a map and every
 * transaction accepts the result in place of a value, and prefers its expiry to the call's options.
 * Inside another value, in a bucket or in a job, it is rejected with RINGLET_VALUE_TYPE.
 *
 * @throws {RingletError} RINGLET_OPTION_INVALID, RINGLET_OPTION_UNKNOWN, RINGLET_VALUE_TYPE
 * @example
 * await failures.update('ann', (count = 0) => withExpiry(count + 1, { ttlMs: 1000 * 2 ** count }));
 */
export function withExpiry<T>(value: T, expiry: ExpiryOptions): ValueWithExpiry<T> {
  const given = readOptions('expiry option', expiry, expiryOptionNames);
  checkExpiry(given, NEVER_EXPIRES);
  rejectExpiryWrapper(value);
  return new ValueWithExpiry(value, given);
}

/** Unwraps a value and its expiry. A value without its own expiry gets `usual`. */
export function splitExpiry<T>(
  decided: T | ValueWithExpiry<T>,
  usual: ExpiryOptions,
): { readonly value: T; readonly expiry: ExpiryOptions } {
  if (!(decided instanceof ValueWithExpiry)) return { value: decided, expiry: usual };
  const { ttlMs, expiresMs } = decided.expiry;
  const hasOwn = ttlMs !== undefined || expiresMs !== undefined;
  return hasOwn ? decided : { value: decided.value, expiry: usual };
}

/** Decides what an update or a transaction does with the expiry of the item that it replaces. */
import { checkBoolean, show } from '../../../core/base/check.ts';
import { type CallPolicy, reportSuspicious } from '../../../core/base/suspicious-call.ts';
import { NO_EXPIRY } from '../../../core/clock/version-set.ts';
import type { Item } from '../../contract/format/item.ts';
import type { Expiry, NewValue } from '../../contract/store/item-change.ts';
import type { ExpiryOptions } from '../options/expiry.ts';

/** Validates `keepExpiry`. It has no default, because `false` differs from not having chosen. */
export function checkKeepExpiry(keepExpiry: boolean | undefined): boolean | undefined {
  return keepExpiry === undefined ? undefined : checkBoolean('keepExpiry', keepExpiry);
}

/**
 * Returns the expiry time that an item keeps, or `null` if the new value decides. An update must call it
 * before its callback runs, because reading the time ends a chain of remote updates.
 */
export function keptExpiryOf(item: Item, keepExpiry: boolean | undefined): number | null {
  return keepExpiry === true && item.value !== null ? item.expiresMs : null;
}

/** True if the item exists and has an expiry. */
export function isExpiring(item: Item): boolean {
  return item.value !== null && (item.hasExpiry ?? item.expiresMs !== NO_EXPIRY);
}

/** True if a write stores a value with an expiry. */
export function willExpire(next: Expiry & Pick<NewValue, 'value'>): boolean {
  return next.value !== null && (next.ttlMs !== NO_EXPIRY || next.expiresMs !== NO_EXPIRY);
}

/** True if a write makes an expiring item permanent, although the caller has given no expiry. */
export function dropsExpiry(item: Item, next: NewValue, given: ExpiryOptions): boolean {
  if (!isExpiring(item) || next.value === null || willExpire(next)) return false;
  return given.ttlMs === undefined && given.expiresMs === undefined;
}

/** @throws {RingletError} RINGLET_SUSPICIOUS_CALL */
export function reportDroppedExpiry(
  policy: CallPolicy,
  call: string,
  map: string,
  advice = 'Pass `{ keepExpiry: true }` to keep its expiry, or `{ keepExpiry: false }` to remove it.',
): void {
  reportSuspicious(
    policy,
    'RINGLET_EXPIRY_DROPPED',
    `${call} makes an expiring item of the map ${show(map)} permanent`,
    advice,
  );
}

/** The public version strings of map items, and the compare-and-set check for `ifVersion`. */
import { invalidOption } from '../../../core/base/check.ts';
import { RingletError } from '../../../core/errors.ts';
import type { Item } from '../../contract/format/item.ts';

const LOW_DIGIT_COUNT = 5;
const LOW_LIMIT = 36 ** LOW_DIGIT_COUNT;

/** Formats a sequence number or an etag as a public version string, in base 36. */
export function versionOf(version: number): string {
  if (version < LOW_LIMIT) return version.toString(36);
  // V8 formats two 32-bit integers three times as fast as one large number, and each item of a page has a version.
  const low = version % LOW_LIMIT;
  const high = ((version - low) / LOW_LIMIT) | 0;
  return high.toString(36) + (low | 0).toString(36).padStart(LOW_DIGIT_COUNT, '0');
}

export function checkVersion(version: string, { value, itemVersion }: Item): void {
  if (version === versionOf(value === null ? 0 : itemVersion)) return;
  if (typeof version !== 'string' || !/^[0-9a-z]{1,11}$/.test(version)) {
    throw invalidOption('ifVersion', version, 'a version string from entry() or set()');
  }
  throw new RingletError(
    'RINGLET_CONTEXT_STALE',
    "The item's version no longer matches `ifVersion`",
    {
      advice:
        'Read the item again with entry(), and retry with its current version if the change still applies.',
    },
  );
}

/**
 * The tag byte that marks deleted items in the records of maps, indexes and transactions. In these
 * records, a delete is stored as an expired value (`lib/maps/contract/format/item.ts`). Because of clock skew,
 * nodes treat a value as expired only a minute after its expiry time. The tag lets them recognize a
 * delete immediately.
 */
import { isBucketKey, type RecordKey } from '../base/address.ts';
import { SiblingCursor } from './sibling-cursor.ts';

/**
 * The first byte of each value in a map's record, which tells whether the item is deleted or
 * present (`held`).
 */
export const ItemTag = { deleted: 0, held: 1 } as const;

/**
 * True if a stored record has no value that a reader could see, because the key was deleted or all
 * its values had expired by `expiredMs`.
 * @param record An encoded record that still has its values (see `withoutValues`).
 */
export function hasNoValue(key: RecordKey, record: Uint8Array, expiredMs: number): boolean {
  for (const sibling = new SiblingCursor(record); sibling.next(); ) {
    const { valueStart, valueLength, expiresMs } = sibling;
    if (valueLength < 0 || expiresMs <= expiredMs) continue;
    if (valueLength === 0 || record[valueStart] !== ItemTag.deleted || isBucketKey(key))
      return false;
  }
  return true;
}

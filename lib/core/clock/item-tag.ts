/**
 * What tells a deleted item from others in the records of maps, their indexes and transactions. There a
 * delete is a value that has expired (`lib/api/map/item.ts`), and nodes let a minute pass before they rely on
 * that, because their clocks may differ. The first byte of the value says it at once.
 */
import { isBucketKey, type RecordKey } from '../base/address.ts';
import { everySibling } from './version-set.ts';

/** The first byte of each value in such a record. */
export const ItemTag = { deleted: 0, held: 1 } as const;

/**
 * True if a record of a node has no value that a reader could find: the key was deleted, or all its values
 * had expired by then.
 *
 * @param record With its values: see `withoutValues`.
 */
export function hasNoValue(key: RecordKey, record: Uint8Array, expiredMs: number): boolean {
  const isOfBucket = isBucketKey(key);
  return everySibling(
    record,
    (firstByte, expiresMs) =>
      firstByte === null ||
      expiresMs <= expiredMs ||
      (!isOfBucket && firstByte === ItemTag.deleted),
  );
}

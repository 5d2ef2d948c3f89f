/**
 * Looks for duplicates in a unique index after its backfill. Equal values are adjacent, so the scan reads
 * an item only if its entry has such a neighbor.
 *
 * No write can add a duplicate meanwhile, so two items that still share a value at the end have had their
 * entries throughout the scan. Expired items count too, because they return if the clock is set back. The
 * store deletes those that have a duplicate.
 */
import { mapPrefix, type RecordKey, recordKey } from '../../../core/base/address.ts';
import type { Batches } from '../../../core/base/batches.ts';
import { publicItemKey } from '../../../core/base/item-key.ts';
import { formatItemKey } from '../../../core/base/json-form.ts';
import { splitEntry } from '../../contract/format/entry-keys.ts';
import type { IndexFailure, MapIndex } from '../../contract/format/map-index.ts';
import { describeFields, mustBeUnique } from '../../contract/format/unique-values.ts';
import type { ListedKey } from '../../contract/store/listing.ts';

/** Calls `IndexAccess.holds` for an item and the encoded values of its entry. */
export type HoldsValues = (item: RecordKey, values: string) => Promise<boolean>;

/**
 * Returns the failure that names the first two items with the same values, or `null` if there are none.
 *
 * @param entries All entries of the index in ascending order, including the expired ones.
 */
export async function findDuplicate(
  map: string,
  index: MapIndex,
  entries: Batches<ListedKey>,
  holds: HoldsValues,
): Promise<IndexFailure | null> {
  const holdsEntry = (itemKey: string, values: string) =>
    holds(recordKey(mapPrefix(map), itemKey), values);
  let earlier: ReturnType<typeof splitEntry> | null = null;
  for await (const batch of entries) {
    for (const { key } of batch) {
      const entry = splitEntry(map, index, key);
      const { values, itemKey } = entry;
      if (earlier?.values === values && mustBeUnique(values)) {
        if (!(await holdsEntry(itemKey, values))) continue;
        if (await holdsEntry(earlier.itemKey, values))
          return duplicateFailure(index, earlier.itemKey, itemKey);
      }
      earlier = entry;
    }
  }
  return null;
}

function duplicateFailure(index: MapIndex, key: string, otherKey: string): IndexFailure {
  const [one, other] = [key, otherKey].map((itemKey) => formatItemKey(publicItemKey(itemKey)));
  const problem = `Items ${one} and ${other} have the same ${describeFields(index)}`;
  return { key, otherKey, code: 'RINGLET_UNIQUE_VIOLATION', problem };
}

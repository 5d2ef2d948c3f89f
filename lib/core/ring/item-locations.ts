/** Derives the location of a map item on the ring from a record key. */
import {
  indexPrefix,
  mapPrefix,
  type PartitionId,
  type RecordKey,
  recordKey,
  splitRecordKey,
} from '../base/address.ts';
import { GROUP_SEPARATOR } from '../base/key.ts';
import { partitionOf, type Ring } from './ring.ts';

/** The maximum number of fields in an index. */
export const FIELD_COUNT_MAX = 8;

/** Returns the partition of an item, given the key prefix of its map. */
export function partitionOfItem(ring: Ring, prefix: string, key: RecordKey): PartitionId {
  const end = key.indexOf(GROUP_SEPARATOR, prefix.length);
  return partitionOf(ring, end < 0 ? key : key.slice(0, end));
}

/**
 * Returns the locations of the items to which an index entry may belong. The item's key follows the
 * last indexed value. Only the index definition has the number of values, so each number is tried.
 */
export function possibleItemsOf(
  ring: Ring,
  entry: RecordKey,
): { readonly partition: PartitionId; readonly recordKey: RecordKey }[] {
  const { name } = splitRecordKey(entry);
  const prefix = mapPrefix(name);
  const keys: RecordKey[] = [];
  let end = entry.indexOf(GROUP_SEPARATOR, indexPrefix(name, 0).length);
  while (end >= 0 && keys.length < FIELD_COUNT_MAX) {
    keys.push(recordKey(prefix, entry.slice(end + GROUP_SEPARATOR.length)));
    end = entry.indexOf(GROUP_SEPARATOR, end + GROUP_SEPARATOR.length);
  }
  return keys.map((key) => ({ partition: partitionOfItem(ring, prefix, key), recordKey: key }));
}

/** Derives the location of a map item on the ring from a record key. */
import type { PartitionId, RecordKey } from '../base/address.ts';
import { GROUP_SEPARATOR } from '../base/key.ts';
import { partitionOf, type Ring } from './ring.ts';

/** Returns the partition of an item, given the key prefix of its map. */
export function partitionOfItem(ring: Ring, prefix: string, key: RecordKey): PartitionId {
  const end = key.indexOf(GROUP_SEPARATOR, prefix.length);
  return partitionOf(ring, end < 0 ? key : key.slice(0, end));
}

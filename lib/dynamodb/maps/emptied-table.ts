/**
 * Recovers from a table being emptied while stores are open, as tests do. Emptying also deletes the
 * table's settings and the records of its maps.
 *
 * An open store does not notice that until it rereads a map's record. In the meantime it writes items
 * and index entries according to the record that it has cached. Two things follow:
 *
 * 1. A store that finds the record missing writes it again. Its indexes are complete, because only
 *    stores that had cached the record can have written items. If another store has created a new
 *    record first, {@link mergeRecords} combines the two.
 * 2. A table can contain items but no settings. `openTable` accepts it if the items are Ringlet's.
 */

import { splitRecordKey } from '../../core/base/address.ts';
import { publicKey } from '../../core/base/key.ts';
import { defaultLimits } from '../../core/config/limits.ts';
import { MapFormat } from '../../maps/api/format/map-format.ts';
import {
  asIncomplete,
  type DeclaredIndexes,
  describeEntries,
  isSameDefinition,
  type MapIndex,
  withIndexes,
} from '../../maps/contract/format/map-index.ts';
import { type Attributes, createTableRing, isRecord, itemLocationOf } from './table-format.ts';

/**
 * Matches the partition keys that stores write: `maps`, or a map's name followed by a partition.
 */
const OWN_PARTITION_KEY = /^maps$|^.+\/\d+(?:#\d+!?|~)?$/s;

/**
 * Merges two catalog records of a map after the table was emptied. `found` is the new record that
 * another store has created. `cached` is the old record from this store's cache. If an index is in
 * only one of the records, it may be missing entries. Such an index gets a new id and is
 * backfilled. An index that is unique in either record stays unique.
 *
 * @returns `found` itself if it needs no change
 */
export function mergeRecords<Declared extends DeclaredIndexes>(
  found: Declared,
  cached: DeclaredIndexes,
): Declared {
  const definitionOf = (index: MapIndex) =>
    JSON.stringify([index.id, index.name, describeEntries(index), index.unique]);
  const known = new Set(cached.indexes.map(definitionOf));
  const shared = found.indexes.filter((index) => known.has(definitionOf(index)));
  const lost = cached.indexes.filter((index) =>
    found.indexes.every(({ name, codec }) => name !== index.name && codec === index.codec),
  );
  const wasUnique = (index: MapIndex) =>
    cached.indexes.some(
      (old) => old.unique && old.name === index.name && isSameDefinition(old, index),
    );
  const rebuilt = [...found.indexes.filter((index) => !shared.includes(index)), ...lost].map(
    ({ failure: _, replacesId: __, ...index }) =>
      asIncomplete(wasUnique(index) ? { ...index, unique: true } : index),
  );
  if (rebuilt.length === 0) return found;
  const lastId = Math.max(found.lastId, cached.lastId);
  return withIndexes({ ...found, lastId, indexes: shared }, rebuilt);
}

/** True if a table item has the form of a record that a store writes. */
export function isOwnItem(item: Attributes): boolean {
  const hasOwnNames = Object.keys(item).every((name) => name.length === 1);
  return hasOwnNames && isRecord(item) && OWN_PARTITION_KEY.test(item.p?.S ?? '');
}

/**
 * True if each item is in the partition that a store with this number of partitions would assign.
 */
export function fitPartitions(items: readonly Attributes[], partitions: number): boolean {
  const environment = { ring: createTableRing(partitions), limits: defaultLimits };
  return items.every((item) => {
    const location = itemLocationOf(item);
    if (location === null) return true;
    const name = publicKey(splitRecordKey(location.recordKey).name) as string;
    return new MapFormat(name, environment).partitionOf(location.recordKey) === location.partition;
  });
}

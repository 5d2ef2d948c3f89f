/**
 * The key format of secondary index entries. An entry states that an item has certain field values.
 * It can be stale, so the item itself is authoritative.
 *
 * | part of an entry's key | content |
 * | --- | --- |
 * | prefix | a byte common to all indexes, the length and name of the map, and the index ID |
 * | values | each encoded by {@link orderedValue}, with 255 after each 0 byte, and terminated by the bytes 0 and 1 |
 * | item | the item's key, as the map stores it |
 *
 * The first value determines the partition, so entries with the same first value are stored in
 * order on the same nodes.
 */
import {
  indexPrefix,
  type PartitionId,
  type RecordKey,
  splitRecordKey,
} from '../../../core/base/address.ts';
import { show } from '../../../core/base/check.ts';
import type { Codec } from '../../../core/base/codec.ts';
import { GROUP_SEPARATOR } from '../../../core/base/key.ts';
import {
  escapeZeros,
  keyPartOf,
  ORDERED_BYTES_MAX,
  orderedValue,
  unescapeZeros,
} from '../../../core/base/ordered-value.ts';
import type { HostTime } from '../../../core/base/time.ts';
import { isRingletError, problemOf, RingletError, typeName } from '../../../core/errors.ts';
import { partitionOf, type Ring } from '../../../core/ring/ring.ts';
import { foldCase } from './case-folding.ts';
import type { ItemLocation } from './item.ts';
import type { MapIndex } from './map-index.ts';

/** The maximum number of entries for one item in one index. A write with more is rejected. */
const ENTRY_COUNT_MAX = 5000;
/** The same limit in a DynamoDB table, whose transactions hold this many records. */
const TABLE_ENTRY_COUNT_MAX = 100;
/** Releases up to 0.6.0 allowed this many entries, which may therefore have any size. */
export const EARLIER_ENTRY_COUNT_MAX = 100;
/** The maximum total size of the values in more entries than that. */
const ENTRIES_BYTES_MAX = 1024 * 1024;
/** The part of an entry's key that encodes the indexed values. */
type EntryValues = string;

/**
 * The result of a path that leads through an array, such as `lines.sku`. Stored indexes have no entries
 * for such fields, and indexing them could reject writes that have always succeeded.
 */
const THROUGH_ARRAY = Symbol('through an array');

/**
 * Returns the encoded values under which an item appears in an index. There are none if an indexed
 * field is missing or a partial index excludes the item, and several if a field is an array.
 *
 * @throws {RingletError} RINGLET_VALUE_TYPE, RINGLET_KEY_TOO_LARGE
 */
export function entriesOf<T>(
  { name, fields, folded, where }: MapIndex,
  value: T,
  bytesMax: number,
  fieldAt: NonNullable<Codec<T>['fieldAt']> = ownFieldAt,
  host?: Pick<HostTime, 'warn'>,
  isTable = false,
): readonly EntryValues[] {
  if (where !== undefined) {
    for (const [path, required] of where) {
      const field = fieldAt(value, path);
      if (field === THROUGH_ARRAY) warnOfArrayPath(name, path, host);
      if ((field ?? null) !== required) return [];
    }
  }
  let found: string[] = [''];
  for (let position = 0; position < fields.length; position++) {
    const path = fields[position]!;
    let field = fieldAt(value, path);
    if (field === THROUGH_ARRAY) warnOfArrayPath(name, path, host);
    if (field === undefined || field === THROUGH_ARRAY) return [];
    if (folded?.includes(position))
      field = Array.isArray(field) ? field.map(withFoldedCase) : withFoldedCase(field);
    const what = () => `field ${show(path)} for index ${show(name)}`;
    if (!Array.isArray(field)) {
      const part = encoded(field, what, bytesMax);
      for (let at = 0; at < found.length; at++) found[at] += part;
      continue;
    }
    const parts = new Set(field.map((part) => encoded(part, what, bytesMax)));
    // The count is checked first, because the product of two arrays may not fit in memory.
    const count = found.length * parts.size;
    if (count > (isTable ? TABLE_ENTRY_COUNT_MAX : ENTRY_COUNT_MAX)) {
      const limit = isTable ? `${TABLE_ENTRY_COUNT_MAX} in a DynamoDB table` : ENTRY_COUNT_MAX;
      throw tooManyEntries(`${count} entries`, name, limit);
    }
    found = found.flatMap((start) => Array.from(parts, (part) => start + part));
  }
  if (found.length > EARLIER_ENTRY_COUNT_MAX) {
    const bytes = found.reduce((sum, { length }) => sum + length, 0);
    if (bytes > ENTRIES_BYTES_MAX)
      throw tooManyEntries(`${bytes} bytes of entries`, name, ENTRIES_BYTES_MAX);
  }
  return found;
}

function withFoldedCase(value: unknown): unknown {
  return typeof value === 'string' ? foldCase(value) : value;
}

/** Folds the case of an encoded value, with or without its terminator, if it is a string. */
export function foldEncoded(encoded: string): string {
  const end = encoded.endsWith(GROUP_SEPARATOR) ? GROUP_SEPARATOR : '';
  const value = keyPartOf(unescapeZeros(encoded.slice(0, encoded.length - end.length)));
  if (typeof value !== 'string') return encoded;
  return escapeZeros(orderedValue(foldCase(value), Number.POSITIVE_INFINITY)!) + end;
}

function warnOfArrayPath(index: string, path: string, host?: Pick<HostTime, 'warn'>): void {
  host?.warn?.(
    'RINGLET_INDEX_ARRAY_PATH',
    `The index ${show(index)} omits items, because its path ${show(path)} leads through an array. Store the values to index in an array field of their own, and declare an index on that field.`,
  );
}

function tooManyEntries(amount: string, index: string, limit: number | string): RingletError {
  const problem = `The item would have ${amount} in index ${show(index)}, but the limit is ${limit}`;
  return new RingletError('RINGLET_VALUE_TYPE', problem, {
    advice: 'Shorten the indexed arrays, because each element adds an index entry.',
  });
}

function ownFieldAt(value: unknown, path: string): unknown {
  if (typeof value !== 'object' || value === null) return undefined;
  const dot = path.indexOf('.');
  const name = dot < 0 ? path : path.slice(0, dot);
  if (!Object.hasOwn(value, name)) return selectsElements(value, name) ? THROUGH_ARRAY : undefined;
  const field = (value as Record<string, unknown>)[name];
  return dot < 0 ? field : ownFieldAt(field, path.slice(dot + 1));
}

/** True if a missing property is meant for the elements of an array, as `sku` or `lines[]` can be. */
function selectsElements(value: object, name: string): boolean {
  if (Array.isArray(value)) return value.length > 0 && !/^\d+$/.test(name);
  if (!name.endsWith(']')) return false;
  return Array.isArray((value as Record<string, unknown>)[name.slice(0, name.indexOf('['))]);
}

/**
 * Encodes one indexed value, including its terminator.
 *
 * @param what Describes the value for an error message.
 */
export function encoded(value: unknown, what: () => string, bytesMax: number): string {
  return encodedStart(value, what, bytesMax) + GROUP_SEPARATOR;
}

/**
 * Encodes one indexed value without its terminator. For strings and bytes, the result is a prefix
 * of all values that start with it.
 */
export function encodedStart(value: unknown, what: () => string, bytesMax: number): string {
  let ordered: string | null;
  try {
    ordered = orderedValue(value, bytesMax);
  } catch (error) {
    // A RingletError here means that the value is too long, or is a string that is not well-formed
    // Unicode.
    if (!isRingletError(error)) throw error;
    const advice =
      error.code === 'RINGLET_KEY_TOO_LARGE'
        ? 'Use a shorter value, such as a prefix or a hash.'
        : 'Use a well-formed string or a Uint8Array.';
    const problem = `Cannot use the value of ${what()} as an index key. ${problemOf(error)}`;
    throw new RingletError(error.code, problem, { advice, cause: error });
  }
  if (ordered === null) {
    const problem = `Cannot use the value of ${what()} as an index key: this ${typeName(value)} value has no sort order`;
    throw new RingletError('RINGLET_VALUE_TYPE', problem, {
      advice:
        'Use a string, a number other than NaN, a boolean, a bigint, a valid Date, a Uint8Array or null.',
    });
  }
  return escapeZeros(ordered);
}

/**
 * Returns the locations of an item's index entries, by their keys.
 *
 * @param entries The item's encoded values for each index.
 */
export function entryLocations(
  ring: Ring,
  item: RecordKey,
  indexes: readonly MapIndex[],
  entries: readonly (readonly EntryValues[])[],
): Map<RecordKey, ItemLocation> {
  const locations = locateEntries(ring, item, indexes, entries, null);
  return new Map(locations.map((location) => [location.recordKey, location]));
}

/** Lists the locations of an item's index entries, except for the `excluded` ones. */
export function locateEntries(
  ring: Ring,
  item: RecordKey,
  indexes: readonly MapIndex[],
  entries: readonly (readonly EntryValues[])[],
  excluded: readonly (readonly EntryValues[])[] | null,
): ItemLocation[] {
  const { name, key: itemKey } = splitRecordKey(item);
  const locations: ItemLocation[] = [];
  for (let at = 0; at < indexes.length; at++) {
    const start = indexPrefix(name, indexes[at]!.id);
    const skipped = excluded?.[at]?.length ? new Set(excluded[at]) : null;
    for (const values of entries[at]!) {
      if (skipped?.has(values) === true) continue;
      const partition = partitionOfValues(ring, start, values);
      // Unlike `+`, `join` creates a flat string, which Node.js copies into messages much faster.
      locations.push({ partition, recordKey: [start, values, itemKey].join('') as RecordKey });
    }
  }
  return locations;
}

/** Returns the partition of an index entry, which depends only on its first value. */
function partitionOfValues(ring: Ring, start: string, values: EntryValues): PartitionId {
  return partitionOf(ring, start + values.slice(0, values.indexOf(GROUP_SEPARATOR)));
}

/** Splits the key of an index entry into its encoded values and its item key. */
export function splitEntry(
  map: string,
  { id, fields }: MapIndex,
  key: RecordKey,
): { readonly values: EntryValues; readonly itemKey: string } {
  const start = indexPrefix(map, id).length;
  let end = start;
  for (let count = 0; count < fields.length; count++) {
    end = key.indexOf(GROUP_SEPARATOR, end) + GROUP_SEPARATOR.length;
  }
  return { values: key.slice(start, end), itemKey: key.slice(end) };
}

/** Returns the partition that an index entry with this key would be in. */
export function entryPartition(
  ring: Ring,
  map: string,
  { id }: MapIndex,
  key: string,
): PartitionId {
  const start = indexPrefix(map, id);
  return partitionOfValues(ring, start, key.slice(start.length));
}

/**
 * Returns the maximum combined length of the indexed values and the item key in an index entry's
 * key. Escaping zero bytes can double the length of each part.
 */
export function entryBytesMax({ fields }: MapIndex, keyBytesMax: number): number {
  return (fields.length + 2) * 2 * (Math.max(keyBytesMax, ORDERED_BYTES_MAX) + 2);
}

/**
 * Indexes of a map, and the keys of their entries. An entry says that an item has some values; the item
 * has the last word on that.
 *
 * | part of an entry's key | |
 * | --- | --- |
 * | start | a byte for all indexes, the length and the name of the map, the number of the index |
 * | values | each as {@link orderedValue} has it, with 255 after each 0, and then 0 and 1 |
 * | item | its key, as the map stores it |
 *
 * The first value decides the partition. So entries with the same first value are on the same nodes, in
 * order.
 */
import {
  indexPrefix,
  type PartitionId,
  type RecordKey,
  recordKey,
  splitRecordKey,
} from '../../../core/base/address.ts';
import { isBytes } from '../../../core/base/bytes.ts';
import { invalidOption, show } from '../../../core/base/check.ts';
import type { Codec } from '../../../core/base/codec.ts';
import { GROUP_SEPARATOR } from '../../../core/base/key.ts';
import { isRingletError, problemOf, RingletError, typeName } from '../../../core/errors.ts';
import { partitionOf, type Ring } from '../../../core/ring/ring.ts';
import { keyAfterPrefix } from '../../bucket/scan.ts';
import type { ItemLocation } from '../item-requests.ts';
import { type IndexedValue, ORDERED_BYTES_MAX, orderedValue } from './ordered-value.ts';

/** An index as it is stored with its map. */
export interface MapIndex {
  readonly name: string;
  /** It comes again after 65,534 others. Entries of an index that was removed are gone by then. */
  readonly id: number;
  /** Paths of fields in the value, such as `owner.id`. */
  readonly fields: readonly string[];
  /** The name of the codec of the map that has declared it. */
  readonly codec: string;
  /** False while items that were there before may lack their entries. */
  readonly isWhole: boolean;
}

/** Entries of one item in one index. More are refused. */
const ENTRY_COUNT_MAX = 100;
const INDEX_COUNT_MAX = 32;
/** Numbers of indexes: see `indexPrefix`. */
const ID_MAX = 0xffff;
const FIELD_COUNT_MAX = 8;

export function nextId(id: number): number {
  return (id % ID_MAX) + 1;
}

/** The part of an entry's key that tells the values. */
type EntryValues = string;

/**
 * The values by which an item is found in an index: none if it lacks one of the fields, several if one is a
 * list.
 *
 * @throws {RingletError} RINGLET_VALUE_TYPE, RINGLET_KEY_TOO_LARGE
 */
export function entriesOf<T>(
  { name, fields }: MapIndex,
  value: T,
  bytesMax: number,
  fieldAt: NonNullable<Codec<T>['fieldAt']> = ownFieldAt,
): readonly EntryValues[] {
  let found: string[] = [''];
  for (const path of fields) {
    const field = fieldAt(value, path);
    if (field === undefined) return [];
    const what = () => `field ${show(path)} for index ${show(name)}`;
    if (!Array.isArray(field)) {
      const part = encoded(field, what, bytesMax);
      found = found.map((start) => start + part);
      continue;
    }
    const parts = new Set(field.map((part) => encoded(part, what, bytesMax)));
    found = found.flatMap((start) => Array.from(parts, (part) => start + part));
    if (found.length > ENTRY_COUNT_MAX) {
      const problem = `The item would have ${found.length} entries in index ${show(name)}, but the limit is ${ENTRY_COUNT_MAX}`;
      throw new RingletError('RINGLET_VALUE_TYPE', problem, {
        advice: 'Shorten the indexed arrays, because each element adds an index entry.',
      });
    }
  }
  return found;
}

function ownFieldAt(value: unknown, path: string): unknown {
  let field = value;
  for (const name of path.split('.')) {
    if (typeof field !== 'object' || field === null || !Object.hasOwn(field, name))
      return undefined;
    field = (field as Record<string, unknown>)[name];
  }
  return field;
}

/** @param what Names the value, if there is an error. */
function encoded(value: unknown, what: () => string, bytesMax: number): string {
  return encodedStart(value, what, bytesMax) + GROUP_SEPARATOR;
}

/** The beginning of all values that begin with this one, if it is text or bytes. */
function encodedStart(value: unknown, what: () => string, bytesMax: number): string {
  let ordered: string | null;
  try {
    ordered = orderedValue(value, bytesMax);
  } catch (error) {
    // The text is too long, or none.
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
  return ordered.replaceAll('\0', '\0\xff');
}

/** Where the entries of an item are, by their keys. @param entries For each index the item's values. */
export function entryLocations(
  ring: Ring,
  item: RecordKey,
  indexes: readonly MapIndex[],
  entries: readonly (readonly EntryValues[])[],
): Map<RecordKey, ItemLocation> {
  const { name, key: itemKey } = splitRecordKey(item);
  const locations = new Map<RecordKey, ItemLocation>();
  for (const [at, { id }] of indexes.entries()) {
    const start = indexPrefix(name, id);
    for (const values of entries[at]!) {
      const key = recordKey(start, values + itemKey);
      locations.set(key, { partition: partitionOfValues(ring, start, values), recordKey: key });
    }
  }
  return locations;
}

/** The partition of the entries with a first value. */
function partitionOfValues(ring: Ring, start: string, values: EntryValues): PartitionId {
  return partitionOf(ring, start + values.slice(0, values.indexOf(GROUP_SEPARATOR)));
}

/** The values and the item of an entry. */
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

// ------------------------------------------------------------------------------- questions

/** Which items are listed by an index. */
export interface IndexBounds {
  /** The value of the first field, or a list of those of the first ones. */
  readonly equals?: IndexedValue | readonly IndexedValue[];
  /** Bounds of the next field, or arrays with bounds of the next fields. */
  readonly gt?: unknown;
  readonly gte?: unknown;
  readonly lt?: unknown;
  readonly lte?: unknown;
  readonly prefix?: string | Uint8Array | undefined;
}

/** The entries that a query selects. */
export interface EntryRange {
  readonly from: RecordKey;
  readonly to: RecordKey;
  /** The common prefix of their keys, which ends with the values of `equals`. */
  readonly start: string;
  /** Whether they all have the same first value, and are therefore in one partition. */
  readonly isHomeOnly: boolean;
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

/** Returns the greatest length of an entry's values and item key. Escaping can double each of them. */
export function entryBytesMax({ fields }: MapIndex, keyBytesMax: number): number {
  return (fields.length + 2) * 2 * (Math.max(keyBytesMax, ORDERED_BYTES_MAX) + 2);
}

export function entryRange(
  map: string,
  index: MapIndex,
  bounds: IndexBounds,
  bytesMax: number,
): EntryRange {
  const { equals, gt, gte, lt, lte, prefix: wanted } = bounds;
  // A variable that is not set would list the items of everybody.
  if (equals === undefined && 'equals' in bounds) {
    throw new RingletError('RINGLET_OPTION_INVALID', 'The query option `equals` is undefined', {
      advice: 'Pass a value, or omit `equals` to list all items in the index.',
    });
  }
  const values = valuesOf(equals);
  const { name, fields } = index;
  const boundCounts = [gt, gte, lt, lte, wanted].map((bound) => valuesOf(bound).length);
  if (values.length + Math.max(...boundCounts) > fields.length) {
    const problem = `The query has conditions on more fields than index ${show(name)} has (${fields.join(', ')})`;
    throw new RingletError('RINGLET_OPTION_INVALID', problem, {
      advice:
        'Pass fewer values. Each value of `equals` uses one field, and a bound or `prefix` uses the next ones.',
    });
  }
  const encodedAll = (option: string, given: unknown) =>
    valuesOf(given)
      .map((value) => encoded(value, () => `\`${option}\``, bytesMax))
      .join('');
  const start = indexPrefix(map, index.id) + encodedAll('equals', equals);
  const at = (option: string, bound: unknown) => {
    if (valuesOf(bound).length > 0) return start + encodedAll(option, bound);
    throw invalidOption(option, bound, 'a value, or an array of at least one value');
  };
  const starts = [start];
  if (gte !== undefined) starts.push(at('gte', gte));
  if (gt !== undefined) starts.push(keyAfterPrefix(at('gt', gt)));
  const ends = [keyAfterPrefix(start)];
  if (lt !== undefined) ends.push(at('lt', lt));
  if (lte !== undefined) ends.push(keyAfterPrefix(at('lte', lte)));
  if (wanted !== undefined) {
    if (typeof wanted !== 'string' && !isBytes(wanted)) {
      throw invalidOption('prefix', wanted, 'a string or a Uint8Array');
    }
    const first = start + encodedStart(wanted, () => '`prefix`', bytesMax);
    starts.push(first);
    ends.push(keyAfterPrefix(first));
  }
  return {
    from: starts.sort().at(-1) as RecordKey,
    to: ends.sort()[0] as RecordKey,
    start,
    isHomeOnly: values.length > 0,
  };
}

function valuesOf(given: unknown): readonly unknown[] {
  return given === undefined ? [] : Array.isArray(given) ? given : [given];
}

// ------------------------------------------------------------------------------- declarations

/**
 * The secondary index definitions of a map. Each property maps an index name to a field path such
 * as `'owner.id'`, or to an array of up to 8 paths for a compound index. A map can have up to 32
 * indexes.
 */
export type IndexOptions = Readonly<Record<string, string | readonly string[]>>;

/** An index that an application wants. */
export type WantedIndex = Pick<MapIndex, 'name' | 'fields' | 'codec'>;

/** @throws {RingletError} RINGLET_OPTION_INVALID */
export function checkIndexes(indexes: IndexOptions, codec: string): readonly WantedIndex[] {
  const isObject = typeof indexes === 'object' && indexes !== null && !Array.isArray(indexes);
  const given = isObject ? Object.entries(indexes) : [];
  if (!isObject || given.length > INDEX_COUNT_MAX) {
    throw invalidOption('indexes', indexes, `an object with at most ${INDEX_COUNT_MAX} indexes`);
  }
  return given.map(([name, paths]) => {
    const fields = (Array.isArray(paths) ? [...paths] : [paths]) as string[];
    const isPath = (path: unknown) => typeof path === 'string' && /^[^.]+(\.[^.]+)*$/.test(path);
    if (
      name !== '' &&
      fields.length >= 1 &&
      fields.length <= FIELD_COUNT_MAX &&
      fields.every(isPath)
    ) {
      return { name, fields, codec };
    }
    const expected = `a field path such as 'owner.id', or an array of 1 to ${FIELD_COUNT_MAX} field paths`;
    throw invalidOption(`indexes.${name}`, paths, expected);
  });
}

/** The indexes of a map, as its store keeps them. */
export interface DeclaredIndexes {
  /** The number of the index that was added last. */
  readonly lastId: number;
  readonly indexes: readonly MapIndex[];
  /** Indexes that were removed, and may still have entries. */
  readonly dropped: readonly MapIndex[];
}

/**
 * Adds indexes that are not whole yet.
 *
 * @returns the same object if it has them all
 * @throws {RingletError} RINGLET_OPTION_INVALID if it has one of the name with other fields
 */
export function withIndexes<Declared extends DeclaredIndexes>(
  present: Declared,
  wanted: readonly WantedIndex[],
): Declared {
  const added = wanted.filter(({ name, fields }) => {
    const same = present.indexes.find((index) => index.name === name);
    const [has, wants] = [same?.fields, fields].map((paths) => JSON.stringify(paths));
    if (same === undefined || has === wants) return same === undefined;
    const problem = `The index ${show(name)} already exists with the fields ${has}, but the map was opened with ${wants}`;
    throw new RingletError('RINGLET_OPTION_INVALID', problem, {
      advice: 'Give the new index another name, or remove the old one with removeIndex() first.',
    });
  });
  const [other] = present.indexes;
  if (other !== undefined && wanted.some(({ codec }) => codec !== other.codec)) {
    const problem = `The map's indexes were created with the codec ${show(other.codec)}, but it was opened with ${show(wanted[0]!.codec)}`;
    throw new RingletError('RINGLET_OPTION_INVALID', problem, {
      advice:
        'Open the map with the original codec, or remove its indexes with removeIndex() first.',
    });
  }
  if (added.length === 0) return present;
  if (present.indexes.length + added.length > INDEX_COUNT_MAX) {
    const problem = `The map has ${present.indexes.length} indexes, and ${added.length} more would exceed the limit of ${INDEX_COUNT_MAX}`;
    throw new RingletError('RINGLET_OPTION_INVALID', problem, {
      advice: 'Remove unused indexes with removeIndex().',
    });
  }
  let { lastId } = present;
  const indexes = added.map((index) => {
    lastId = nextId(lastId);
    return { ...index, id: lastId, isWhole: false };
  });
  return { ...present, lastId, indexes: [...present.indexes, ...indexes] };
}

/** @returns the same object if it has no such index */
export function withoutIndex<Declared extends DeclaredIndexes>(
  present: Declared,
  name: string,
): Declared {
  const gone = present.indexes.find((index) => index.name === name);
  if (gone === undefined) return present;
  const indexes = present.indexes.filter((index) => index !== gone);
  return { ...present, indexes, dropped: [...present.dropped, gone] };
}

export function withCompleteIndexes<Declared extends DeclaredIndexes>(
  present: Declared,
  ids: readonly number[],
): Declared {
  const indexes = present.indexes.map((index) =>
    ids.includes(index.id) ? { ...index, isWhole: true } : index,
  );
  return { ...present, indexes };
}

/**
 * Secondary indexes: another order of a table's items. An index has an entry for each item that has the
 * attributes of its key.
 *
 * Several items may have the same index key, so an entry's place is the index key and then the item's
 * own. After each sort attribute of the index come two zero bytes, and each zero byte before them is
 * followed by 255: that keeps the order.
 */
import { DynamoError, schemaMismatch, validationError } from '../errors.ts';
import {
  type AttributeValue,
  attributeOf,
  contentOf,
  type Item,
  typeOf,
} from '../values/attribute-value.ts';
import type { SortRange } from './key-layout.ts';
import {
  checkSortLength,
  type KeyAttribute,
  type KeySchema,
  keyAttributes,
  keyOfItem,
  lengthOf,
  namesOf,
  type PrimaryKey,
  partitionAttributes,
  partitionBytes,
  partitionBytesOf,
  sortAttributes,
  sortBytes,
} from './key-schema.ts';
import type { Throughput } from './throughput-settings.ts';

export interface SecondaryIndex extends Throughput {
  readonly name: string;
  /** The name of the map's index that a global one is. */
  readonly id: string;
  /** A local index is made from the items of a partition key when it is read. */
  readonly kind: 'local' | 'global';
  readonly keys: KeySchema;
  readonly projection: 'ALL' | 'KEYS_ONLY' | 'INCLUDE';
  /** Attributes that `INCLUDE` adds to the keys. */
  readonly included: readonly string[];
  /** Entries for the items that were there before are still being made. */
  readonly isFilling: boolean;
}

type IndexKeys = Pick<SecondaryIndex, 'keys'>;

/**
 * Where the entry of an item is; `null` if the index has none for it. That is also so if a value cannot be
 * a key, such as an empty text that was written before there was the index.
 */
export function entryKeyOf(index: IndexKeys, table: KeySchema, item: Item): PrimaryKey | null {
  try {
    return findEntryKey(index, table, item);
  } catch (error) {
    if (error instanceof DynamoError) return null;
    throw error;
  }
}

/** @throws {DynamoError} ValidationException */
function findEntryKey(index: IndexKeys, table: KeySchema, item: Item): PrimaryKey | null {
  const first = keyValuesOf(partitionAttributes(index.keys), item);
  const second = keyValuesOf(sortAttributes(index.keys), item);
  if (first === null || second === null) return null;
  const own = keyOfItem(table, item);
  const sorts = sortPartsOf(index.keys, second);
  const ownParts = [lengthOf(own.partition), own.partition, own.sort ?? new Uint8Array()];
  return {
    partition: partitionBytesOf(index.keys, first),
    sort: new Uint8Array(Buffer.concat([...sorts.flatMap(ended), ...ownParts])),
  };
}

/** `null` if one is missing, or of another type. */
function keyValuesOf(
  attributes: readonly KeyAttribute[],
  item: Item,
): readonly AttributeValue[] | null {
  const values: AttributeValue[] = [];
  for (const { name, type } of attributes) {
    const value = attributeOf(item, name);
    if (value === undefined || typeOf(value) !== type) return null;
    values.push(value);
  }
  return values;
}

/**
 * The bytes of the first sort attributes of an index, one for each value.
 *
 * @throws {DynamoError} ValidationException
 */
export function sortPartsOf(
  keys: KeySchema,
  values: readonly AttributeValue[],
): readonly Uint8Array[] {
  const attributes = sortAttributes(keys);
  const parts = values.map((value, index) => sortBytes(attributes[index]!, value));
  checkSortLength(parts.reduce((sum, { length }) => sum + length, 0));
  return parts;
}

function ended(part: Uint8Array): readonly Uint8Array[] {
  return [escaped(part), END];
}

const END = Uint8Array.of(0, 0);
const AFTER_END = Uint8Array.of(0, 1);

function escaped(bytes: Uint8Array): Uint8Array {
  if (!bytes.includes(0)) return bytes;
  return Uint8Array.from([...bytes].flatMap((byte) => (byte === 0 ? [0, 255] : [byte])));
}

/** The condition of a Query on the sort attributes. */
export interface KeyRange extends SortRange {
  /** The values of those before the last one that it names. The range is that of the last one. */
  readonly equal?: readonly Uint8Array[];
}

/** The range of entries whose index sort keys are in a range. */
export function entryRange({ equal = [], gte, gt, lte, lt, prefix }: KeyRange): SortRange {
  const start = equal.flatMap(ended);
  const joined = (...parts: readonly Uint8Array[]) =>
    new Uint8Array(Buffer.concat([...start, ...parts]));
  const at = (key: SortRange['gt'], end: Uint8Array) =>
    key === undefined ? undefined : joined(escaped(key as Uint8Array), end);
  return {
    gte: at(gte, END) ?? at(gt, AFTER_END),
    lt: at(lte, AFTER_END) ?? at(lt, END),
    ...(prefix === undefined && equal.length === 0
      ? {}
      : { prefix: joined(escaped((prefix ?? new Uint8Array()) as Uint8Array)) }),
  };
}

/** The attributes that an index shows of an item. */
export function projected(index: SecondaryIndex, table: KeySchema, item: Item): Item {
  if (index.projection === 'ALL') return item;
  const names = new Set([...namesOf(index.keys), ...namesOf(table), ...index.included]);
  return Object.fromEntries(Object.entries(item).filter(([name]) => names.has(name)));
}

/**
 * Checks an item that is written: what an index takes for its key must be able to be one.
 *
 * @throws {DynamoError} ValidationException
 */
export function checkIndexKeys(indexes: readonly SecondaryIndex[], item: Item): void {
  for (const { name: indexName, keys } of indexes) {
    for (const attribute of keyAttributes(keys)) {
      const { name, type } = attribute;
      const value = attributeOf(item, name);
      if (value === undefined) continue;
      if (typeOf(value) !== type) {
        throw schemaMismatch(
          `Type mismatch for Index Key ${name} Expected: ${type} Actual: ${typeOf(value)} IndexName: ${indexName}`,
        );
      }
      if (contentOf(value) === '') {
        throw validationError(
          `One or more parameter values are not valid. A value specified for a secondary index key is not supported. The AttributeValue for a key attribute cannot contain an empty ${type === 'B' ? 'binary' : 'string'} value. IndexName: ${indexName}, IndexKey: ${name}`,
        );
      }
      if (partitionAttributes(keys).includes(attribute)) partitionBytes(attribute, value);
      else sortBytes(attribute, value);
    }
    if (keys.further === undefined) continue;
    const partition = keyValuesOf(partitionAttributes(keys), item);
    const sort = keyValuesOf(sortAttributes(keys), item);
    if (partition !== null) partitionBytesOf(keys, partition);
    if (sort !== null) sortPartsOf(keys, sort);
  }
}

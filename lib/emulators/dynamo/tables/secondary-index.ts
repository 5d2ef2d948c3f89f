/**
 * Secondary indexes: their definition, entry keys and projections. An index is sparse: it has an
 * entry only for items that have all of its key attributes.
 *
 * Index keys are not unique, so an entry's key is the index key followed by the item's primary key.
 * To preserve the order, each sort attribute is terminated by two zero bytes, and each zero byte
 * within it is followed by 255.
 */
import { DynamoError, schemaMismatch, validationError } from '../errors.ts';
import {
  type AttributeValue,
  attributeOf,
  contentOf,
  type Item,
  typeOf,
} from '../values/attribute-value.ts';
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
} from '../values/key-schema.ts';
import type { SortRange } from './key-layout.ts';
import type { Throughput } from './throughput-settings.ts';

export interface SecondaryIndex extends Throughput {
  readonly name: string;
  /** The index's unique ID. For a global index, it is also the name of the map's index. */
  readonly id: string;
  /**
   * A local index has no stored entries. It is computed from the items of a partition key at read
   * time.
   */
  readonly kind: 'local' | 'global';
  readonly keys: KeySchema;
  readonly projection: 'ALL' | 'KEYS_ONLY' | 'INCLUDE';
  /** The non-key attributes of an `INCLUDE` projection. */
  readonly included: readonly string[];
  /** True while the index is being backfilled with entries for existing items. */
  readonly isFilling: boolean;
}

type IndexKeys = Pick<SecondaryIndex, 'keys'>;

/**
 * Returns the key of an item's index entry, or `null` if the item has no entry. An invalid key
 * value, such as an empty string written before the index existed, also gives `null`.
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

/**
 * Returns an item's values for these key attributes, or `null` if one is missing or has the wrong
 * type.
 */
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
 * Encodes values for the leading sort key attributes of an index.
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

/** The sort key condition of a Query, in encoded form. */
export interface KeyRange extends SortRange {
  /**
   * The values of the leading sort attributes, which must match exactly. The range applies to the
   * next attribute.
   */
  readonly equal?: readonly Uint8Array[];
}

/** Converts a range of index sort keys into the corresponding range of entry keys. */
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

/** Returns the attributes of an item that an index projects. */
export function projected(index: SecondaryIndex, table: KeySchema, item: Item): Item {
  if (index.projection === 'ALL') return item;
  const names = new Set([...namesOf(index.keys), ...namesOf(table), ...index.included]);
  return Object.fromEntries(Object.entries(item).filter(([name]) => names.has(name)));
}

/**
 * Checks that an item's index key attributes, where present, have valid types and sizes.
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

/**
 * The key schema of a table or index, and the functions that extract, validate and encode primary
 * keys.
 */
import {
  invalidParameter,
  SchemaMismatchError,
  schemaMismatch,
  validationError,
} from '../errors.ts';
import { type AttributeValue, attributeOf, type Item, typeOf } from './attribute-value.ts';
import { type KeyType, keyBytes } from './key-bytes.ts';

export interface KeyAttribute {
  readonly name: string;
  readonly type: KeyType;
}

export interface KeySchema {
  /** The partition key. Items with the same value are stored together. */
  readonly partition: KeyAttribute;
  /** The sort key, which orders the items of a partition key, or `null` if there is none. */
  readonly sort: KeyAttribute | null;
  /**
   * The second to fourth attributes of a multi-attribute key, which only global indexes can have.
   */
  readonly further?: {
    readonly partition: readonly KeyAttribute[];
    readonly sort: readonly KeyAttribute[];
  };
}

/** A primary key in an order-preserving binary encoding. */
export interface PrimaryKey {
  readonly partition: Uint8Array;
  readonly sort: Uint8Array | null;
}

const PARTITION_KEY_BYTES_MAX = 2048;
const SORT_KEY_BYTES_MAX = 1024;

/** Returns a string that uniquely identifies a key within its table or index. */
export function nameOfKey({ partition, sort }: PrimaryKey): string {
  return [partition, sort ?? []].map((bytes) => Buffer.from(bytes).toString('hex')).join();
}

export function partitionAttributes({ partition, further }: KeySchema): readonly KeyAttribute[] {
  return further === undefined ? [partition] : [partition, ...further.partition];
}

export function sortAttributes({ sort, further }: KeySchema): readonly KeyAttribute[] {
  if (sort === null) return [];
  return further === undefined ? [sort] : [sort, ...further.sort];
}

export function keyAttributes(schema: KeySchema): readonly KeyAttribute[] {
  return [...partitionAttributes(schema), ...sortAttributes(schema)];
}

export function namesOf(schema: KeySchema): string[] {
  return keyAttributes(schema).map(({ name }) => name);
}

export function keyOf(schema: KeySchema, item: Item): Item {
  return Object.fromEntries(namesOf(schema).map((name) => [name, item[name]!]));
}

/**
 * Extracts the primary key from an item.
 * @throws {DynamoError} ValidationException, which is a {@link SchemaMismatchError} if a key
 * attribute is missing or has the wrong type
 */
export function keyOfItem(schema: KeySchema, item: Item): PrimaryKey {
  for (const { name, type } of keyAttributes(schema)) {
    const value = attributeOf(item, name);
    if (value === undefined) throw schemaMismatch(`Missing the key ${name} in the item`);
    const actual = typeOf(value);
    if (actual === type) continue;
    throw schemaMismatch(`Type mismatch for key ${name} expected: ${type} actual: ${actual}`);
  }
  return encodeKey(schema, item);
}

/**
 * Parses a request's `Key`, which must contain exactly the key attributes.
 * @throws {DynamoError} ValidationException, which is a {@link SchemaMismatchError} if the
 * attributes or types differ
 */
export function readKey(schema: KeySchema, key: Item): PrimaryKey {
  const attributes = keyAttributes(schema);
  const isMatching =
    Object.keys(key).length === attributes.length &&
    attributes.every(({ name, type }) => {
      const value = attributeOf(key, name);
      return value !== undefined && typeOf(value) === type;
    });
  if (isMatching) return encodeKey(schema, key);
  throw new SchemaMismatchError('The provided key element does not match the schema');
}

function encodeKey({ partition, sort }: KeySchema, item: Item): PrimaryKey {
  return {
    partition: partitionBytes(partition, item[partition.name]!),
    sort: sort === null ? null : sortBytes(sort, item[sort.name]!),
  };
}

/** @throws {DynamoError} ValidationException */
export function partitionBytes(attribute: KeyAttribute, value: AttributeValue): Uint8Array {
  return checkPartition(bytesOf(attribute, value));
}

/**
 * Encodes a partition key that may have several attributes. Multiple attributes are
 * length-prefixed, so the encoding is unambiguous.
 * @param values One value for each attribute.
 */
export function partitionBytesOf(schema: KeySchema, values: readonly AttributeValue[]): Uint8Array {
  const parts = partitionAttributes(schema).map((one, index) => bytesOf(one, values[index]!));
  if (parts.length === 1) return checkPartition(parts[0]!);
  checkPartition(Buffer.concat(parts));
  return new Uint8Array(
    Buffer.concat(parts.flatMap((part) => [lengthOf(part), part] as readonly Uint8Array[])),
  );
}

/** Encodes the length of a byte array in two bytes, big-endian. */
export function lengthOf({ length }: Uint8Array): Uint8Array {
  return Uint8Array.of(length >> 8, length & 255);
}

function checkPartition(bytes: Uint8Array): Uint8Array {
  if (bytes.length <= PARTITION_KEY_BYTES_MAX) return bytes;
  // The space before the number is missing in DynamoDB's message too.
  throw invalidParameter(
    `Size of hashkey has exceeded the maximum size limit of${PARTITION_KEY_BYTES_MAX} bytes`,
  );
}

/** @throws {DynamoError} ValidationException */
export function sortBytes(attribute: KeyAttribute, value: AttributeValue): Uint8Array {
  const bytes = bytesOf(attribute, value);
  checkSortLength(bytes.length);
  return bytes;
}

/**
 * @param length The total size of all sort key attributes, in bytes.
 * @throws {DynamoError} ValidationException
 */
export function checkSortLength(length: number): void {
  if (length <= SORT_KEY_BYTES_MAX) return;
  throw invalidParameter(
    `Aggregated size of all range keys has exceeded the size limit of ${SORT_KEY_BYTES_MAX} bytes`,
  );
}

function bytesOf({ name, type }: KeyAttribute, value: AttributeValue): Uint8Array {
  const content = (value as Readonly<Record<KeyType, string>>)[type];
  if (content !== '') return keyBytes(type, content);
  const kind = type === 'B' ? 'binary' : 'string';
  throw validationError(
    `One or more parameter values are not valid. The AttributeValue for a key attribute cannot contain an empty ${kind} value. Key: ${name}`,
  );
}

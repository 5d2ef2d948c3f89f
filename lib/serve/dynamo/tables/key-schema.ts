/** The key of a table or an index: what it is made of, and how it is found in items and requests. */
import {
  invalidParameter,
  SchemaMismatchError,
  schemaMismatch,
  validationError,
} from '../errors.ts';
import { type AttributeValue, attributeOf, type Item, typeOf } from '../values/attribute-value.ts';
import { type KeyType, keyBytes } from '../values/key-bytes.ts';

export interface KeyAttribute {
  readonly name: string;
  readonly type: KeyType;
}

export interface KeySchema {
  /** All items with the same value are together. */
  readonly partition: KeyAttribute;
  /** The order of items within a partition key. */
  readonly sort: KeyAttribute | null;
  /** The second to fourth attributes of either part, which only global indexes may have. */
  readonly further?: {
    readonly partition: readonly KeyAttribute[];
    readonly sort: readonly KeyAttribute[];
  };
}

/** A primary key as bytes, which have its order. */
export interface PrimaryKey {
  readonly partition: Uint8Array;
  readonly sort: Uint8Array | null;
}

const PARTITION_KEY_BYTES_MAX = 2048;
const SORT_KEY_BYTES_MAX = 1024;

/** A name for a key, which no other key of its table or index has. */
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
 * Finds the key in an item that is written.
 *
 * @throws {DynamoError} ValidationException, as a {@link SchemaMismatchError} if it is missing or has another type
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
 * Reads a `Key` of a request, which has nothing but the key.
 *
 * @throws {DynamoError} ValidationException, as a {@link SchemaMismatchError} if it has other attributes or types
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
 * The same for a key that may have several attributes. Each of several has its length before it, so no two
 * keys have the same bytes.
 *
 * @param values One for each attribute.
 */
export function partitionBytesOf(schema: KeySchema, values: readonly AttributeValue[]): Uint8Array {
  const parts = partitionAttributes(schema).map((one, index) => bytesOf(one, values[index]!));
  if (parts.length === 1) return checkPartition(parts[0]!);
  checkPartition(Buffer.concat(parts));
  return new Uint8Array(
    Buffer.concat(parts.flatMap((part) => [lengthOf(part), part] as readonly Uint8Array[])),
  );
}

/** A length in two bytes. */
export function lengthOf({ length }: Uint8Array): Uint8Array {
  return Uint8Array.of(length >> 8, length & 255);
}

function checkPartition(bytes: Uint8Array): Uint8Array {
  if (bytes.length <= PARTITION_KEY_BYTES_MAX) return bytes;
  // The service's message lacks this space too.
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

/** @param length Of all sort attributes together. @throws {DynamoError} ValidationException */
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

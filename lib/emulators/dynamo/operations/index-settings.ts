/**
 * Parses and validates the key schemas and secondary indexes of `CreateTable` and `UpdateTable`.
 */

import { randomUUID } from 'node:crypto';
import { invalidParameter, validationError } from '../errors.ts';
import {
  type CreateTable,
  INCLUDED_COUNT_MAX,
  type IndexRequest,
} from '../requests/table-requests.ts';
import type { SecondaryIndex } from '../tables/secondary-index.ts';
import { unitsOf } from '../tables/throughput-settings.ts';
import { type KeyAttribute, type KeySchema, keyAttributes } from '../values/key-schema.ts';

const LOCAL_COUNT_MAX = 5;
export const GLOBAL_COUNT_MAX = 20;
/**
 * The maximum number of attributes in the partition key, and in the sort key, of a global index.
 */
const KIND_COUNT_MAX = 4;

type GivenKeys = CreateTable['KeySchema'];

/** The `AttributeDefinitions` of a request: the type of each attribute that keys may use. */
export type Definitions = ReadonlyMap<string, KeyAttribute['type']>;

/** @throws {DynamoError} ValidationException */
export function readDefinitions(given: NonNullable<CreateTable['AttributeDefinitions']>) {
  const types = new Map<string, KeyAttribute['type']>();
  for (const { AttributeName: name, AttributeType: type } of given) {
    if (types.has(name)) throw validationError(`Attribute Name is duplicated: ${name}`);
    types.set(name, type);
  }
  return types;
}

/** @throws {DynamoError} ValidationException */
export function readIndex(
  { IndexName: name, KeySchema, Projection, ...request }: IndexRequest,
  definitions: Definitions,
  how: Pick<SecondaryIndex, 'kind' | 'isFilling'>,
): SecondaryIndex {
  const { ProjectionType: projection, NonKeyAttributes: included = [] } = Projection;
  const { ProvisionedThroughput: units, OnDemandThroughput, WarmThroughput } = request;
  if (projection === undefined) {
    throw invalidParameter('Unknown ProjectionType: null');
  }
  if ((projection === 'INCLUDE') !== included.length > 0) {
    throw invalidParameter(
      projection === 'INCLUDE'
        ? 'ProjectionType is INCLUDE, but NonKeyAttributes is not specified'
        : `ProjectionType is ${projection}, but NonKeyAttributes is specified`,
    );
  }
  const twice = included.find((one, index) => included.indexOf(one) < index);
  if (twice !== undefined) {
    throw invalidParameter(`Duplicate element in NonKeyAttributes: ${twice}`);
  }
  const isGlobal = how.kind === 'global';
  return {
    name,
    ...how,
    projection,
    included,
    id: randomUUID().slice(0, 8),
    keys: (isGlobal ? readGlobalIndexKeys : readKeys)(KeySchema, definitions),
    ...unitsOf(units),
    ...(OnDemandThroughput && { onDemand: OnDemandThroughput }),
    ...(WarmThroughput && { warm: WarmThroughput }),
  };
}

/**
 * Parses the key schema of a table or a local index.
 * @throws {DynamoError} ValidationException
 */
export function readKeys(schema: GivenKeys, definitions: Definitions): KeySchema {
  const [first, second] = schema;
  const [partition, sort = null] = attributesOf(schema, definitions);
  if (first!.AttributeName === second?.AttributeName) {
    throw validationError(
      'Both the Hash Key and the Range Key element in the KeySchema have the same name',
    );
  }
  checkFirst(schema);
  if (second !== undefined && second.KeyType !== 'RANGE') {
    throw validationError('Invalid KeySchema: The second KeySchemaElement is not a RANGE key type');
  }
  return { partition: partition!, sort };
}

/**
 * Parses the key schema of a global index, whose partition key and sort key can each have several
 * attributes.
 */
function readGlobalIndexKeys(schema: GivenKeys, definitions: Definitions): KeySchema {
  const partitionCount = schema.filter(({ KeyType }) => KeyType === 'HASH').length;
  const sortCount = schema.length - partitionCount;
  if (partitionCount <= 1 && sortCount <= 1) return readKeys(schema, definitions);
  checkFirst(schema);
  if (schema.slice(0, partitionCount).some(({ KeyType }) => KeyType !== 'HASH')) {
    throw invalidParameter(
      'All HASH key attributes must precede RANGE key attributes in the KeySchema',
    );
  }
  for (const [kind, count] of [
    ['HASH', partitionCount],
    ['RANGE', sortCount],
  ] as const) {
    if (count <= KIND_COUNT_MAX) continue;
    throw invalidParameter(
      `The KeySchema exceeds the maximum allowed number of ${kind} key attributes`,
    );
  }
  if (new Set(schema.map(({ AttributeName }) => AttributeName)).size < schema.length) {
    throw validationError('The KeySchema contains multiple key attributes with the same name');
  }
  const attributes = attributesOf(schema, definitions);
  const [partition, ...partitions] = attributes.slice(0, partitionCount);
  const [sort = null, ...sorts] = attributes.slice(partitionCount);
  return { partition: partition!, sort, further: { partition: partitions, sort: sorts } };
}

function checkFirst([first]: GivenKeys): void {
  if (first!.KeyType === 'HASH') return;
  throw validationError('Invalid KeySchema: The first KeySchemaElement is not a HASH key type');
}

function attributesOf(schema: GivenKeys, definitions: Definitions): readonly KeyAttribute[] {
  const names = schema.map(({ AttributeName }) => AttributeName);
  if (!names.every((name) => definitions.has(name))) {
    const defined = [...definitions.keys()].join(', ');
    throw invalidParameter(
      `Some index key attributes are not defined in AttributeDefinitions. Keys: [${names.join(', ')}], AttributeDefinitions: [${defined}]`,
    );
  }
  return names.map((name) => ({ name, type: definitions.get(name)! }));
}

/** @throws {DynamoError} ValidationException */
export function checkIndexes(keys: KeySchema, indexes: readonly SecondaryIndex[]): void {
  const names = indexes.map(({ name }) => name);
  const twice = names.find((name, index) => names.indexOf(name) < index);
  if (twice !== undefined) throw invalidParameter(`Duplicate index name: ${twice}`);
  for (const { kind, name, keys: own } of indexes) {
    if (kind === 'global') continue;
    if (keys.sort === null) {
      throw invalidParameter(
        'Table KeySchema does not have a range key, which is required when specifying a LocalSecondaryIndex',
      );
    }
    if (own.partition.name !== keys.partition.name) {
      throw invalidParameter(
        `Index KeySchema does not have the same leading hash key as table KeySchema for index: ${name}. index hash key: ${own.partition.name}, table hash key: ${keys.partition.name}`,
      );
    }
    if (own.sort === null) {
      throw invalidParameter(`Index KeySchema does not have a range key for index: ${name}`);
    }
  }
  const count = (kind: SecondaryIndex['kind']) => indexes.filter((one) => one.kind === kind).length;
  if (count('local') > LOCAL_COUNT_MAX) {
    throw invalidParameter(
      `Number of LocalSecondaryIndexes exceeds per-table limit of ${LOCAL_COUNT_MAX}`,
    );
  }
  if (count('global') > GLOBAL_COUNT_MAX) {
    throw invalidParameter(
      `GlobalSecondaryIndex count exceeds the per-table limit of ${GLOBAL_COUNT_MAX}`,
    );
  }
  const includedCount = indexes.reduce((sum, { included }) => sum + included.length, 0);
  if (includedCount > INCLUDED_COUNT_MAX) {
    throw invalidParameter(
      `Number of projected attributes in all indexes exceeds limit of ${INCLUDED_COUNT_MAX}, number of projected attributes:${includedCount}`,
    );
  }
}

/**
 * Rejects attribute definitions that no key uses, as DynamoDB does.
 * @param keyed The table and its indexes.
 * @throws {DynamoError} ValidationException
 */
export function checkAllUsed(
  keyed: readonly { readonly KeySchema: GivenKeys }[],
  definitions: Definitions,
): void {
  const elements = keyed.flatMap(({ KeySchema }) => KeySchema);
  const used = new Set(elements.map(({ AttributeName }) => AttributeName));
  const defined = [...definitions.keys()];
  if (defined.every((name) => used.has(name))) return;
  throw invalidParameter(
    keyed.length > 1
      ? `Some AttributeDefinitions are not used. AttributeDefinitions: [${defined.join(', ')}], keys used: [${[...used].join(', ')}]`
      : 'Number of attributes in KeySchema does not exactly match number of attributes defined in AttributeDefinitions',
  );
}

/**
 * Returns the attribute types that a new index may use: those of the existing keys, and those in
 * the request.
 * @throws {DynamoError} ValidationException if the index redefines the type of an existing key
 * attribute, which would make it impossible to write that attribute
 */
export function definitionsFor(
  request: IndexRequest,
  schemas: readonly KeySchema[],
  given: Definitions,
): Definitions {
  const present = new Map(schemas.flatMap(keyAttributes).map(({ name, type }) => [name, type]));
  for (const { AttributeName: name } of request.KeySchema) {
    const [before, type] = [present.get(name), given.get(name)];
    if (before === undefined || type === undefined || before === type) continue;
    throw invalidParameter(
      `The attribute ${name} is already a key attribute of type ${before} in this table, so the index ${request.IndexName} cannot define it as type ${type}`,
    );
  }
  return new Map([...given, ...present]);
}

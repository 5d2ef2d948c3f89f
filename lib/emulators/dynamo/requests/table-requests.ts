/** The request schemas of the operations on tables, tags and streams. */
import { isArn } from '../values/arns.ts';
import { wrongType } from '../values/attribute-value.ts';
import {
  flag,
  ignored,
  integer,
  list,
  oneOf,
  type RequestOf,
  required,
  requiredWithMessage,
  type Shape,
  structure,
  text,
  unsupportedParameter,
} from './shapes.ts';

const NO_TABLE_NAME = "The parameter 'TableName' is required but was not present in the request";
const NAME_PATTERN = '[a-zA-Z0-9_.-]+';

export const tableNames = { min: 3, max: 255, pattern: NAME_PATTERN, isExempt: isArn };
const anyName = text(tableNames);
/**
 * Builds the schema of a table name. An empty name violates several constraints, but DynamoDB
 * reports only one, so an empty name is checked against `notEmpty` alone.
 */
const nameOrElse = (notEmpty: Shape<string>): Shape<string> => ({
  read: anyName.read,
  check: (value, path, problems) =>
    (value === '' ? notEmpty : anyName).check(value, path, problems),
});
const ownName = nameOrElse(text({ min: 1 }));
const arn = text({ max: 1024 });
const orArn = (name: Shape<string>): Shape<string> => ({
  read: name.read,
  check: (value, path, problems) => (isArn(value) ? arn : name).check(value, path, problems),
});
/** A table name or ARN. Every request accepts an ARN, except those that create a table. */
export const tableName = orArn(ownName);
/**
 * A table name or ARN in an item request, where DynamoDB words the error for an empty name
 * differently.
 */
export const itemTableName = orArn(nameOrElse(text({ min: 1, isHidden: true })));

/** A 64-bit integer, which is not clamped to 32 bits as {@link integer} is. */
const long: Shape<number> = {
  read(given) {
    if (typeof given === 'number') return Math.trunc(given);
    throw wrongType(given, 'Long');
  },
  check: integer({ min: 1 }).check,
};
const units = required(long);
export const throughput = structure({ ReadCapacityUnits: units, WriteCapacityUnits: units });
export type ThroughputRequest = RequestOf<typeof throughput>;

const limit = integer();
export const onDemand = structure({ MaxReadRequestUnits: limit, MaxWriteRequestUnits: limit });
export type OnDemandRequest = RequestOf<typeof onDemand>;

const warm = structure({ ReadUnitsPerSecond: long, WriteUnitsPerSecond: long });

export const encryption = structure({
  Enabled: flag,
  SSEType: oneOf('AES256', 'KMS'),
  KMSMasterKeyId: text(),
});
export type EncryptionRequest = RequestOf<typeof encryption>;

const keyAttributeName = required(text({ min: 1, max: 255 }));
const notYet = 'omit this parameter';

const attributeDefinitions = list(
  structure({
    AttributeName: keyAttributeName,
    AttributeType: required(oneOf('B', 'N', 'S')),
  }),
);
const keyElement = structure(
  { AttributeName: keyAttributeName, KeyType: required(oneOf('HASH', 'RANGE')) },
  'KeySchemaElement',
);
const keySchema = required(list(keyElement, { min: 1, max: 2 }));
/**
 * The key schema of a global index, with up to four partition and four sort attributes. The limit
 * for each kind is checked later.
 */
const longKeySchema = required(list(keyElement, { min: 1, max: 8 }));
/** The shape of index names, which backup names share. */
export const indexName = text({ min: 3, max: 255, pattern: NAME_PATTERN });
/** The maximum number of `NonKeyAttributes` of one index. */
export const NON_KEY_COUNT_MAX = 20;
/** The maximum number of `NonKeyAttributes`, summed over all indexes of a table. */
export const INCLUDED_COUNT_MAX = 100;
const index = {
  IndexName: required(indexName),
  KeySchema: keySchema,
  Projection: required(
    structure({
      ProjectionType: oneOf('ALL', 'INCLUDE', 'KEYS_ONLY'),
      NonKeyAttributes: list(text({ min: 1, max: 255 }), { min: 1, max: NON_KEY_COUNT_MAX }),
    }),
  ),
};
export const localIndex = structure(index);
const indexThroughput = {
  ProvisionedThroughput: throughput,
  OnDemandThroughput: onDemand,
  WarmThroughput: warm,
};
export const globalIndex = structure({ ...index, KeySchema: longKeySchema, ...indexThroughput });
export type IndexRequest = RequestOf<typeof globalIndex>;

const stream = structure({
  StreamEnabled: required(flag),
  StreamViewType: oneOf('NEW_IMAGE', 'OLD_IMAGE', 'NEW_AND_OLD_IMAGES', 'KEYS_ONLY'),
});
export type StreamRequest = RequestOf<typeof stream>;

/**
 * The constraints on tags are checked in `tables/tags.ts`, because DynamoDB words those errors
 * differently.
 */
const tags = list(structure({ Key: text(), Value: text() }));
export type Tags = RequestOf<typeof tags>;

const settings = {
  BillingMode: oneOf('PROVISIONED', 'PAY_PER_REQUEST'),
  ProvisionedThroughput: throughput,
  DeletionProtectionEnabled: flag,
  TableClass: oneOf('STANDARD', 'STANDARD_INFREQUENT_ACCESS'),
  StreamSpecification: stream,
  SSESpecification: encryption,
  WarmThroughput: warm,
  OnDemandThroughput: onDemand,
  GlobalTableSettingsReplicationMode: unsupportedParameter(
    'GlobalTableSettingsReplicationMode',
    notYet,
  ),
};

export const createTable = structure({
  ...settings,
  TableName: requiredWithMessage(ownName, NO_TABLE_NAME),
  AttributeDefinitions: required(attributeDefinitions),
  KeySchema: keySchema,
  GlobalSecondaryIndexes: list(globalIndex),
  LocalSecondaryIndexes: list(localIndex),
  VectorIndexes: unsupportedParameter('VectorIndexes', notYet),
  GlobalTableSourceArn: unsupportedParameter('GlobalTableSourceArn', notYet),
  Tags: tags,
  ResourcePolicy: text(),
});
export type CreateTable = RequestOf<typeof createTable>;

const indexUpdate = structure({
  Create: globalIndex,
  Delete: structure({ IndexName: required(indexName) }),
  Update: structure({ IndexName: required(indexName), ...indexThroughput }),
});
export type IndexUpdate = RequestOf<typeof indexUpdate>;

export const updateTable = structure({
  ...settings,
  TableName: requiredWithMessage(tableName, NO_TABLE_NAME),
  AttributeDefinitions: attributeDefinitions,
  GlobalSecondaryIndexUpdates: list(indexUpdate),
  DisassociationProtectionEnabled: ignored,
  VectorIndexUpdates: unsupportedParameter('VectorIndexUpdates', notYet),
  ReplicaUpdates: unsupportedParameter('ReplicaUpdates', notYet),
  GlobalTableWitnessUpdates: unsupportedParameter('GlobalTableWitnessUpdates', notYet),
  MultiRegionConsistency: unsupportedParameter('MultiRegionConsistency', notYet),
});
export type UpdateTable = RequestOf<typeof updateTable>;

export const updateTimeToLive = structure({
  TableName: requiredWithMessage(tableName, NO_TABLE_NAME),
  TimeToLiveSpecification: required(
    structure({
      Enabled: required(flag),
      AttributeName: required(text({ min: 1, max: 255 })),
    }),
  ),
});
export type UpdateTimeToLive = RequestOf<typeof updateTimeToLive>;

export const namedTable = structure({ TableName: requiredWithMessage(tableName, NO_TABLE_NAME) });
export type NamedTable = RequestOf<typeof namedTable>;

export const listTables = structure({
  ExclusiveStartTableName: ownName,
  Limit: integer({ min: 1, max: 100 }),
});
export type ListTables = RequestOf<typeof listTables>;

const ResourceArn = requiredWithMessage(text({ min: 1, max: 1283 }), 'Invalid TableArn');

export const taggedResource = structure({ ResourceArn, NextToken: text() });
export type TaggedResource = RequestOf<typeof taggedResource>;

export const tagResource = structure({
  ResourceArn,
  Tags: requiredWithMessage(tags, 'Atleast one Tag needs to be provided as Input.'),
});
export type TagResource = RequestOf<typeof tagResource>;

export const untagResource = structure({
  ResourceArn,
  TagKeys: requiredWithMessage(list(text()), 'Atleast one Tag Key needs to be provided as Input.'),
});
export type UntagResource = RequestOf<typeof untagResource>;

/** The shape of a request without parameters. */
export const nothing = structure({});

const streamArn = text({ min: 37, max: 1024 });
const shardId = text({ min: 28, max: 65 });

export const listStreams = structure({
  TableName: tableName,
  Limit: integer({ min: 1, max: 100 }),
  ExclusiveStartStreamArn: streamArn,
});
export type ListStreams = RequestOf<typeof listStreams>;

export const describeStream = structure({
  StreamArn: required(streamArn),
  Limit: integer({ min: 1, max: 100 }),
  ExclusiveStartShardId: shardId,
  ShardFilter: structure({ Type: oneOf('CHILD_SHARDS'), ShardId: shardId }),
});
export type DescribeStream = RequestOf<typeof describeStream>;

export const getShardIterator = structure({
  StreamArn: required(streamArn),
  ShardId: required(shardId),
  ShardIteratorType: required(
    oneOf('TRIM_HORIZON', 'LATEST', 'AT_SEQUENCE_NUMBER', 'AFTER_SEQUENCE_NUMBER'),
  ),
  SequenceNumber: text({ min: 21, max: 40 }),
});
export type GetShardIterator = RequestOf<typeof getShardIterator>;

export const getRecords = structure({
  ShardIterator: required(text({ min: 1, max: 2048 })),
  Limit: integer({ min: 1, max: 1000 }),
});
export type GetRecords = RequestOf<typeof getRecords>;

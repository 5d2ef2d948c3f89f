/**
 * The request schemas of item operations: single items, queries, scans, batches, transactions and
 * PartiQL statements.
 */
import type { Condition } from '../expressions/condition-nodes.ts';
import type { Path } from '../expressions/paths.ts';
import type { Action } from '../expressions/update.ts';
import { legacy } from './legacy-parameters.ts';
import {
  attributeValue,
  flag,
  integer,
  list,
  oneOf,
  type RequestOf,
  record,
  required,
  requiredWithMessage,
  type Shape,
  structure,
  text,
} from './shapes.ts';
import { indexName, itemTableName, tableName, tableNames } from './table-requests.ts';

const names = record(text());
const item = record(attributeValue);
const Key = required(item);
const capacity = oneOf('INDEXES', 'TOTAL', 'NONE');
const collectionMetrics = oneOf('SIZE', 'NONE');
const valuesOnFailure = oneOf('ALL_OLD', 'NONE');
const clientToken = text({ min: 1, max: 36 });
const SEGMENT_COUNT_MAX = 1_000_000;

/**
 * Clients send a string. Legacy parameters and PartiQL statements supply an already parsed
 * condition instead.
 */
const conditionExpression: Shape<string | Condition> = text();

const projection = {
  ProjectionExpression: text() as Shape<string | readonly Path[]>,
  AttributesToGet: legacy('AttributesToGet'),
};

/** The members that a single-item write shares with a write in a transaction. */
const action = {
  TableName: required(itemTableName),
  ConditionExpression: conditionExpression,
  ExpressionAttributeNames: names,
  ExpressionAttributeValues: item,
  ReturnValuesOnConditionCheckFailure: valuesOnFailure,
};

/**
 * Validation errors are reported in the order of a schema's members. DynamoDB reports
 * `ReturnValuesOnConditionCheckFailure` last, so it is split off here and appended below.
 */
const { ReturnValuesOnConditionCheckFailure, ...leading } = action;

const conditional = {
  ...leading,
  Expected: legacy('Expected'),
  ConditionalOperator: legacy('ConditionalOperator'),
  ReturnConsumedCapacity: capacity,
  ReturnItemCollectionMetrics: collectionMetrics,
  ReturnValuesOnConditionCheckFailure,
};
const returnValues = oneOf('ALL_NEW', 'UPDATED_OLD', 'ALL_OLD', 'NONE', 'UPDATED_NEW');

export const getItem = structure({
  TableName: required(itemTableName),
  Key,
  ConsistentRead: flag,
  ExpressionAttributeNames: names,
  ReturnConsumedCapacity: capacity,
  ...projection,
});
export type GetItem = RequestOf<typeof getItem>;

/** DynamoDB reports an empty table name differently for writes than for reads. */
const TableName = required(tableName);

export const putItem = structure({
  ...conditional,
  TableName,
  Item: required(item),
  ReturnValues: returnValues,
});
export type PutItem = RequestOf<typeof putItem>;

export const deleteItem = structure({
  ...conditional,
  TableName,
  Key,
  ReturnValues: returnValues,
});
export type DeleteItem = RequestOf<typeof deleteItem>;

export const updateItem = structure({
  ...conditional,
  TableName,
  Key,
  UpdateExpression: text() as Shape<string | readonly Action[]>,
  AttributeUpdates: legacy('AttributeUpdates'),
  ReturnValues: returnValues,
});
export type UpdateItem = RequestOf<typeof updateItem>;

const listing = {
  TableName: required(itemTableName),
  IndexName: indexName,
  ConsistentRead: flag,
  Limit: integer({ min: 1, isHidden: true }),
  ExclusiveStartKey: item,
  Select: oneOf('SPECIFIC_ATTRIBUTES', 'COUNT', 'ALL_ATTRIBUTES', 'ALL_PROJECTED_ATTRIBUTES'),
  FilterExpression: conditionExpression,
  ExpressionAttributeNames: names,
  ExpressionAttributeValues: item,
  ReturnConsumedCapacity: capacity,
  ConditionalOperator: legacy('ConditionalOperator'),
  ...projection,
};

export const query = structure({
  ...listing,
  KeyConditionExpression: conditionExpression,
  ScanIndexForward: flag,
  KeyConditions: legacy('KeyConditions'),
  QueryFilter: legacy('QueryFilter'),
});
export type Query = RequestOf<typeof query>;

export const scan = structure({
  ...listing,
  Limit: integer({ min: 1 }),
  Segment: integer({ min: 0, max: SEGMENT_COUNT_MAX - 1 }),
  TotalSegments: integer({ min: 1, max: SEGMENT_COUNT_MAX }),
  ScanFilter: legacy('ScanFilter'),
});
export type Scan = RequestOf<typeof scan>;

export const batchGetItem = structure({
  RequestItems: requiredWithMessage(
    record(
      structure({
        Keys: required(list(item, { min: 1, max: 100, isHidden: true })),
        ConsistentRead: flag,
        ExpressionAttributeNames: names,
        ...projection,
      }),
      { max: 100, names: tableNames },
    ),
    'The requestItems parameter is required for BatchGetItem',
  ),
  ReturnConsumedCapacity: capacity,
});
export type BatchGetItem = RequestOf<typeof batchGetItem>;

export const batchWriteItem = structure({
  RequestItems: requiredWithMessage(
    record(
      list(
        structure(
          {
            PutRequest: structure({ Item: required(item) }, 'PutRequest'),
            DeleteRequest: structure({ Key }, 'DeleteRequest'),
          },
          'WriteRequest',
        ),
      ),
      { max: 25, names: tableNames, lengths: { min: 1, max: 25 } },
    ),
    'The requestItems parameter is required for BatchWriteItem',
  ),
  ReturnConsumedCapacity: capacity,
  ReturnItemCollectionMetrics: collectionMetrics,
});
export type BatchWriteItem = RequestOf<typeof batchWriteItem>;

export const transactWriteItems = structure({
  TransactItems: required(
    list(
      structure({
        ConditionCheck: structure({ ...action, Key, ConditionExpression: required(text()) }),
        Put: structure({ ...action, Item: required(item) }),
        Delete: structure({ ...action, Key }),
        Update: structure({ ...action, Key, UpdateExpression: required(text()) }),
      }),
      { min: 1, max: 100 },
    ),
  ),
  ClientRequestToken: clientToken,
  ReturnConsumedCapacity: capacity,
  ReturnItemCollectionMetrics: collectionMetrics,
});
export type TransactWriteItems = RequestOf<typeof transactWriteItems>;
export type TransactAction = TransactWriteItems['TransactItems'][number];

export const transactGetItems = structure({
  TransactItems: required(
    list(
      structure({
        Get: required(
          structure({
            TableName: action.TableName,
            Key,
            ExpressionAttributeNames: names,
            ProjectionExpression: projection.ProjectionExpression,
          }),
        ),
      }),
      { min: 1, max: 100 },
    ),
  ),
  ReturnConsumedCapacity: capacity,
});
export type TransactGetItems = RequestOf<typeof transactGetItems>;

const transactStatement = {
  Statement: required(text({ min: 1, max: 8192 })),
  Parameters: list(attributeValue, { min: 1 }),
  ReturnValuesOnConditionCheckFailure: valuesOnFailure,
};
const statement = { ...transactStatement, ConsistentRead: flag };

export const executeStatement = structure({
  ...statement,
  ReturnConsumedCapacity: capacity,
  Limit: integer({ min: 1 }),
  NextToken: text({ min: 1, max: 32_768 }),
});
export type ExecuteStatement = RequestOf<typeof executeStatement>;

export const batchExecuteStatement = structure({
  ReturnConsumedCapacity: capacity,
  Statements: required(list(structure(statement), { min: 1, max: 25 })),
});
export type BatchExecuteStatement = RequestOf<typeof batchExecuteStatement>;

export const executeTransaction = structure({
  ReturnConsumedCapacity: capacity,
  TransactStatements: required(list(structure(transactStatement), { min: 1, max: 100 })),
  ClientRequestToken: clientToken,
});
export type ExecuteTransaction = RequestOf<typeof executeTransaction>;

/**
 * Emulates the limitations of Alternator, the DynamoDB API of ScyllaDB. Requests that Alternator
 * does not support are rejected with Alternator's errors, so an application that plans to migrate
 * finds the gaps in its tests.
 *
 * The lists come from Alternator's source files `alternator/server.cc` and
 * `alternator/executor.cc`.
 */
import { DynamoError, validationError } from './errors.ts';

/**
 * The operations that Alternator supports. It has no transactions, PartiQL, backups or global
 * tables.
 */
const operations: ReadonlySet<string> = new Set([
  ...['CreateTable', 'DescribeTable', 'UpdateTable', 'DeleteTable', 'ListTables'],
  ...['GetItem', 'PutItem', 'UpdateItem', 'DeleteItem', 'BatchGetItem', 'BatchWriteItem'],
  ...['Query', 'Scan', 'UpdateTimeToLive', 'DescribeTimeToLive'],
  ...['ListStreams', 'DescribeStream', 'GetShardIterator', 'GetRecords'],
  ...['TagResource', 'UntagResource', 'ListTagsOfResource'],
  ...['DescribeEndpoints', 'DescribeContinuousBackups'],
]);

interface IndexRequest {
  readonly IndexName?: unknown;
}

interface TableRequest {
  readonly TableName?: unknown;
  readonly SSESpecification?: { readonly Enabled?: unknown };
  readonly LocalSecondaryIndexes?: readonly IndexRequest[];
  readonly GlobalSecondaryIndexes?: readonly IndexRequest[];
  readonly GlobalSecondaryIndexUpdates?: readonly {
    readonly Create?: IndexRequest;
    readonly Update?: unknown;
  }[];
}

const NAME_LENGTH_MAX = 192;
/**
 * The maximum combined length of a table name and an index name. ScyllaDB builds one directory name
 * from both.
 */
const NAMES_LENGTH_MAX = { local: 220, global: 221 };

/**
 * Rejects a request that Alternator does not support.
 * @throws {DynamoError} UnknownOperationException, ValidationException
 */
export function checkAlternatorSupport(name: string, given: unknown): void {
  if (!operations.has(name)) {
    throw new DynamoError('UnknownOperationException', `Unsupported operation ${name}`);
  }
  const request = Object(given) as TableRequest;
  if (name === 'CreateTable' && request.SSESpecification?.Enabled === true) {
    throw validationError('SSESpecification: configuring encryption-at-rest is not yet supported.');
  }
  if (name === 'CreateTable') checkNames(request);
  if (name !== 'UpdateTable') return;
  for (const parameter of ['ProvisionedThroughput', 'ReplicaUpdates', 'SSESpecification']) {
    if (parameter in request) throw validationError(`${parameter} not supported`);
  }
  if (request.GlobalSecondaryIndexUpdates?.[0]?.Update !== undefined) {
    throw validationError('GlobalSecondaryIndexUpdates Update not yet supported');
  }
  checkNames(request);
}

/**
 * Checks the lengths of table and index names. Names that are not strings are left to the normal
 * request validation.
 */
function checkNames(request: TableRequest): void {
  const { TableName: table, GlobalSecondaryIndexUpdates: updates } = request;
  if (typeof table !== 'string') return;
  if (table.length > NAME_LENGTH_MAX) {
    throw validationError(
      `TableName must be at least 3 characters long and at most ${NAME_LENGTH_MAX} characters long`,
    );
  }
  const created = [updates].flat().map((update) => update?.Create);
  for (const [kind, indexes] of [
    ['local', request.LocalSecondaryIndexes],
    ['global', [request.GlobalSecondaryIndexes, created].flat()],
  ] as const) {
    for (const index of [indexes].flat()) {
      const name = index?.IndexName;
      const max = NAMES_LENGTH_MAX[kind];
      if (typeof name !== 'string' || table.length + name.length <= max) continue;
      throw validationError(
        `The total length of table name ('${table}') and index name ('${name}') cannot exceed ${max} characters`,
      );
    }
  }
}

/**
 * Refuses what Alternator lacks, the API of DynamoDB in ScyllaDB, with the errors that it gives. So a program that will
 * move there meets the gaps in its tests.
 *
 * The lists are those of Alternator's source, `alternator/server.cc` and `alternator/executor.cc`.
 */
import { DynamoError, validationError } from './errors.ts';

/** All that it has. So transactions, PartiQL, backups and global tables are missing. */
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
/** Longest names of a table and an index together, because ScyllaDB makes one folder name of both. */
const NAMES_LENGTH_MAX = { local: 220, global: 221 };

/** @throws {DynamoError} UnknownOperationException, ValidationException */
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

/** Names that are no text are refused later, as the service does it. */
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

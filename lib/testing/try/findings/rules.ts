/**
 * The mistakes that `ringlet try` can diagnose, each with a title and a fix. The IDs appear in JSON
 * and SARIF output, so they must not change.
 */
import { isRedis, operationOf } from '../trial/suspects.ts';

interface Rule {
  /** States the mistake, given the operation. It contains no text from the tests. */
  title(operation: string): string;
  /** Explains how to fix the mistake for this operation, in Markdown. */
  fix(operation: string): string;
}

const unprocessedOf = (operation: string) =>
  operation.includes('Get') ? 'UnprocessedKeys' : 'UnprocessedItems';

const fixPages = (operation: string) =>
  `Repeat the \`${operation}\` with \`ExclusiveStartKey\` set to the last response's \`LastEvaluatedKey\`, and collect the items of all pages, until a response has no \`LastEvaluatedKey\`. A page can be empty although more follow. The SDKs have paginators for this, such as \`paginate${operation}\` in JavaScript and \`get_paginator("${operation.toLowerCase()}")\` in boto3. If the function returns the cursor instead, every caller must follow it, including the tests.`;

const fixBatch = (operation: string) =>
  `Send the response's \`${unprocessedOf(operation)}\` as the \`RequestItems\` of another \`${operation}\`, with exponential backoff, until none remain.${operation.includes('Get') ? ' Merge the `Responses` of all attempts.' : ''}`;

const fixConflict = () =>
  'Retry the transaction with backoff if one of its `CancellationReasons` has the code `TransactionConflict`. Only the code `ConditionalCheckFailed` means that a condition was false.';

const fixRedis = (operation: string) =>
  operation === 'SET'
    ? 'If `SET` with `NX` reports that the key exists, compare its value with the unique value that you sent, and treat a match as success.'
    : 'Give each logical request a unique ID, and run the command in a Lua script that does nothing if `SET` with `NX` of that ID fails. Store the result under the ID if the caller needs it.';

const fixTiming = () =>
  'Check the failing test and the code that it calls for short timeouts, requests that are not awaited, and assumptions about the order of concurrent requests.';

function fixRepeatedWrite(operation: string): string {
  if (isRedis(operation)) return fixRedis(operation);
  if (operation.startsWith('Transact'))
    return 'Set a `ClientRequestToken` that stays the same for all attempts, so that DynamoDB applies the transaction once.';
  return 'Send the update in a `TransactWriteItems` request, whose `ClientRequestToken` lets DynamoDB recognize a retry. Alternatively, store a unique request ID in the item with the same update, add the condition that it differs, and treat a failed condition as success.';
}

function fixFailedRetry(operation: string): string {
  if (operation === 'DeleteItem')
    return 'Treat a failed condition as success if the item no longer exists, or delete it in a `TransactWriteItems` request, which is idempotent.';
  return "Write a unique request ID into the item. If the condition fails, get the stored item with `ReturnValuesOnConditionCheckFailure: 'ALL_OLD'`, and treat it as success if it has your ID. Alternatively, use `TransactWriteItems`, which is idempotent.";
}

function fixDifferentRetry(operation: string): string {
  if (isRedis(operation)) return fixRedis(operation);
  return 'Do not rely on the old values in `ReturnValues`, because a retry returns what the first attempt left. Read the item first with `ConsistentRead`, and make the write conditional on it in a `TransactWriteItems` request, which is idempotent.';
}

function fixLostUpdate(operation: string): string {
  if (operation === 'DeleteItem')
    return 'If the decision to delete depends on the read, add a `ConditionExpression` that the attributes which you checked still have the values that you read.';
  const version =
    'keep a version number in the item, increment it with each write, add a `ConditionExpression` that it still has the value that you read, and start over if the condition fails.';
  return operation === 'UpdateItem'
    ? `Let DynamoDB compute the new value, with \`ADD\`, \`list_append\` or \`SET a = a + :n\`. If the application has to compute it, ${version}`
    : `Change only the necessary attributes with \`UpdateItem\`. If their new values depend on the read, ${version}${operation === 'BatchWriteItem' ? ' `BatchWriteItem` does not support conditions.' : ''}`;
}

export const rules = {
  'ignored-page': {
    title: (operation) => `${operation} ignores LastEvaluatedKey, so only the first page is read`,
    fix: fixPages,
  },
  'repeated-page': {
    title: (operation) =>
      `${operation} is repeated without ExclusiveStartKey, so the loop never ends`,
    fix: fixPages,
  },
  'returned-page': {
    title: (operation) => `${operation} reads one page, and leaves the others to its caller`,
    fix: () => 'No change is needed if every caller follows the cursor.',
  },
  'mishandled-pages': {
    title: (operation) => `${operation} gives a wrong result if its items span several pages`,
    fix: fixPages,
  },
  'dropped-unprocessed': {
    title: (operation) => `${operation} drops ${unprocessedOf(operation)}`,
    fix: fixBatch,
  },
  'unretried-batch': {
    title: (operation) => `${operation} does not retry ${unprocessedOf(operation)}`,
    fix: fixBatch,
  },
  'mishandled-batch': {
    title: (operation) => `${operation} gives a wrong result if it is processed in parts`,
    fix: fixBatch,
  },
  'applied-twice': {
    title: (operation) =>
      `${operation} is not idempotent: it is applied twice when the client retries`,
    fix: fixRepeatedWrite,
  },
  'retry-fails': {
    title: (operation) =>
      `${operation} fails its own condition when the client retries, although it was applied`,
    fix: fixFailedRetry,
  },
  'retry-differs': {
    title: (operation) => `${operation} is not idempotent: its retry has a different result`,
    fix: fixDifferentRetry,
  },
  'lost-response': {
    title: (operation) =>
      `${operation} is treated as failed when its response is lost, although it was applied`,
    fix: () =>
      'Make the write idempotent and retry it, or tell the caller that its outcome is unknown.',
  },
  'unretried-conflict': {
    title: (operation) =>
      `${operation} is not retried after a conflict, so the caller gets an error`,
    fix: fixConflict,
  },
  'mishandled-conflict': {
    title: (operation) =>
      `${operation} gives a wrong result when it conflicts with another transaction`,
    fix: fixConflict,
  },
  'stale-read': {
    title: (operation) =>
      `${operation} is eventually consistent, so it can miss a write that it depends on`,
    fix: (operation) =>
      `Set \`ConsistentRead: true\` on the \`${operation}\`, or use the item that the write returns through \`ReturnValues\`.`,
  },
  'stale-index': {
    title: (operation) =>
      `${operation} reads a global secondary index, so it can miss a write that it depends on`,
    fix: () =>
      'Read from the table with `ConsistentRead: true`, or use the data that the application has just written instead of reading it back from the index.',
  },
  'lost-update': {
    title: (operation) =>
      `${operation} overwrites changes that were made after the item was read (lost update)`,
    fix: fixLostUpdate,
  },
  'racing-create': {
    title: (operation) =>
      `${operation} overwrites an item that was created after a read found none`,
    fix: () =>
      'Add the `ConditionExpression` `attribute_not_exists` of the partition key to the write, and handle a failed condition as if the read had found the item.',
  },
  'invalid-table': {
    title: () => 'CreateTable has a definition that AWS rejects',
    fix: () => 'Correct the definition, and check whether your deployment uses the same one.',
  },
  throttled: {
    title: (operation) => `${operation} gives a wrong result or fails when it is throttled`,
    fix: () =>
      "Raise the SDK's maximum number of attempts, and make timeouts long enough to cover the retries.",
  },
  'inactive-table': {
    title: (operation) => `${operation} uses a new table before it is active`,
    fix: () =>
      "Wait until the table is active before you use it, for example with the SDK's `waitUntilTableExists`.",
  },
  'expired-item': {
    title: () => 'The application uses expired items that have not been deleted yet',
    fix: () =>
      'Compare the TTL attribute with the current time when you read an item, or exclude expired items with a filter expression.',
  },
  'node-down': { title: () => 'The tests fail while one storage node is down', fix: fixTiming },
  'slow-response': { title: () => 'The tests fail when responses are slow', fix: fixTiming },
  'mixed-faults': {
    title: () => 'The tests fail with a combination of faults',
    fix: () =>
      'Find out which fault causes the failure, by passing each of their names to `--only`.',
  },
} as const satisfies Readonly<Record<string, Rule>>;

export type RuleId = keyof typeof rules;

interface Diagnosed {
  readonly rule: RuleId;
  readonly request: string;
}

export function titleOf({ rule, request }: Diagnosed): string {
  return rules[rule].title(operationOf(request));
}

export function fixOf({ rule, request }: Diagnosed): string {
  return rules[rule].fix(operationOf(request));
}

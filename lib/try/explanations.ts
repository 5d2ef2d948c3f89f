/**
 * The explanations in bug reports: why each fault occurs in production, where it is documented, and
 * how to handle it.
 */
import type { FaultName } from '../serve/fault-options.ts';
import { MIXED, type Plan } from './plans.ts';

export interface Explanation {
  /**
   * A noun phrase for the fault, which completes the bug report's sentences "mishandles ..." and
   * "fails on ...".
   */
  readonly condition: string;
  readonly what: string;
  /** The URL of the service's documentation for this behavior. */
  readonly page?: string;
  readonly fix: string;
}

const GUIDE = 'https://docs.aws.amazon.com/amazondynamodb/latest/developerguide';

/** The explanation of each fault for applications that use DynamoDB. */
export const explanations: Readonly<Partial<Record<FaultName, Explanation>>> = {
  lostAnswers: {
    condition: 'a retry after a lost response',
    what: 'DynamoDB can apply a write and still respond with HTTP 500. The AWS SDK then retries the request automatically, so the same write runs twice.',
    page: `${GUIDE}/Programming.Errors.html`,
    fix: [
      'Make the write idempotent, in one of these ways:',
      '',
      '- Set an absolute value instead of incrementing or appending.',
      '- Use `TransactWriteItems`, whose `ClientRequestToken` lets DynamoDB recognize a retry. Retry the transaction if it conflicts with another one.',
      '- If a conditional write fails, check whether the item is already in the state that you wrote, and treat that as success.',
    ].join('\n'),
  },
  partialBatches: {
    condition: 'a partly processed batch',
    what: 'DynamoDB can process only part of a batch request. The request still succeeds, and the response lists the remainder in `UnprocessedItems` or `UnprocessedKeys`. The AWS SDK does not retry them.',
    page: `${GUIDE}/Programming.Errors.html#Programming.Errors.BatchOperations`,
    fix: 'Resend `UnprocessedItems` or `UnprocessedKeys` in a loop, with backoff, until none remain.',
  },
  conflicts: {
    condition: 'a transaction conflict',
    what: 'DynamoDB rejects a request for an item that a concurrent transaction is changing. The AWS SDK does not retry the request.',
    page: `${GUIDE}/transaction-apis.html`,
    fix: 'Retry with backoff if the error is a `TransactionConflictException` or a cancellation reason is `TransactionConflict`. Do not retry if a condition check failed.',
  },
  smallPages: {
    condition: 'a paginated result',
    what: 'A `Query` or `Scan` can return only some of the matching items, together with a `LastEvaluatedKey`. One page covers at most 1 MB of data.',
    page: `${GUIDE}/Query.Pagination.html`,
    fix: 'Request the next page, passing `LastEvaluatedKey` as `ExclusiveStartKey`, until a response has no `LastEvaluatedKey`.',
  },
  staleReads: {
    condition: 'a stale read',
    what: 'DynamoDB reads are eventually consistent unless they set `ConsistentRead`. A read can miss recent writes, usually for less than a second.',
    page: `${GUIDE}/HowItWorks.ReadConsistency.html`,
    fix: 'Set `ConsistentRead: true` on the read, or use the item that the write returns through `ReturnValues`.',
  },
  indexLagMs: {
    condition: 'a stale read from a global secondary index',
    what: 'DynamoDB updates a global secondary index asynchronously, so the index can miss recent writes to its table. Such an index does not support `ConsistentRead`.',
    page: `${GUIDE}/HowItWorks.ReadConsistency.html`,
    fix: 'Read from the table with `ConsistentRead: true`, or use the data that the application has just written instead of reading it back from the index.',
  },
  throttled: {
    condition: 'a throttled request',
    what: 'DynamoDB throttles requests that exceed the available throughput. The AWS SDK retries them with backoff, but only a limited number of times.',
    page: `${GUIDE}/Programming.Errors.html`,
    fix: "Raise the SDK's maximum number of attempts, and make timeouts long enough to cover the retries.",
  },
  tableLagMs: {
    condition: 'a table that is not active yet',
    what: '`CreateTable` returns before the table is ready. The table cannot be used until its status is `ACTIVE`.',
    page: 'https://docs.aws.amazon.com/amazondynamodb/latest/APIReference/API_CreateTable.html',
    fix: "Wait until the table is active before you use it, for example with the SDK's `waitUntilTableExists`.",
  },
  expiryLagMs: {
    condition: 'an expired item that has not been deleted yet',
    what: 'DynamoDB can take a few days to delete an item after its TTL has expired. Until then, reads still return the item.',
    page: `${GUIDE}/TTL.html`,
    fix: 'Compare the TTL attribute with the current time when you read an item, or exclude expired items with a filter expression.',
  },
  killed: {
    condition: 'the outage of one storage node',
    what: 'A replicated database keeps serving requests while one of its nodes is down, but the timing of responses can change.',
    fix: 'Check the failing test and the code that it calls for short timeouts and for assumptions about the order of concurrent requests.',
  },
  latencyMs: {
    condition: 'a slow response',
    what: 'Requests take longer over a real network than on a local server, so timeouts can expire and concurrent requests can finish in a different order.',
    fix: 'Check the failing test and the code that it calls for short timeouts, requests that are not awaited, and assumptions about the order of concurrent requests.',
  },
};

/** The explanation for applications that use Redis, which is always about a lost response. */
export const redisExplanation: Explanation = {
  condition: 'a retry after a lost response',
  what: 'A Redis connection can close after the server has executed a command but before the client receives the response. Clients such as ioredis then reconnect and resend the command, so it runs twice.',
  page: 'https://redis.io/docs/latest/develop/reference/clients/',
  fix: 'Make the command idempotent. For example, give each request a unique ID, and let a Lua script change the counter only if `SET` with `NX` of that ID succeeds.',
};

/**
 * Returns the explanation for a run that injects several faults at once, and so cannot blame one of
 * them.
 */
export function mixedExplanation({ kinds }: Plan): Explanation {
  const names = kinds.map(({ name }) => name);
  const conditions = kinds.map(({ name, fault }) => explanations[fault]?.condition ?? name);
  return {
    condition: 'a combination of faults',
    what: `Several faults can occur at the same time. This run combined the following: ${conditions.join('; ')}.`,
    fix: `Find out which fault causes the failure: run the command below with each of these names in place of \`${MIXED}\`: ${names.join(', ')}.`,
  };
}

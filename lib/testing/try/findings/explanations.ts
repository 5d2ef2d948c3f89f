/** Explains why each fault can occur in production, and says where that is documented. */
import { MIXED } from '../plans.ts';
import { isRedis } from '../trial/suspects.ts';
import type { Finding } from './finding.ts';

export interface Explanation {
  readonly what: string;
  /** The URL of the service's documentation for this behavior. */
  readonly page?: string;
}

const GUIDE = 'https://docs.aws.amazon.com/amazondynamodb/latest/developerguide';
const CREATE_TABLE =
  'https://docs.aws.amazon.com/amazondynamodb/latest/APIReference/API_CreateTable.html';

/** The explanations for DynamoDB, by the names in `--only`. */
const explanations: Readonly<Record<string, Explanation>> = {
  'lost-answers': {
    what: 'DynamoDB can apply a write and still respond with HTTP 500. The AWS SDK then retries the request automatically, so the same write runs twice.',
    page: `${GUIDE}/Programming.Errors.html`,
  },
  'partial-batches': {
    what: 'DynamoDB can process only part of a batch request. The request still succeeds, and the response lists the remainder in `UnprocessedItems` or `UnprocessedKeys`. The AWS SDK does not retry them.',
    page: `${GUIDE}/Programming.Errors.html#Programming.Errors.BatchOperations`,
  },
  conflicts: {
    what: 'DynamoDB cancels a transaction if another request is changing one of its items at the same time. The AWS SDK does not retry it.',
    page: `${GUIDE}/transaction-apis.html`,
  },
  'small-pages': {
    what: 'A `Query` or `Scan` can return only some of the matching items, together with a `LastEvaluatedKey`. One page covers at most 1 MB of data, before any filter is applied.',
    page: `${GUIDE}/Query.Pagination.html`,
  },
  'stale-reads': {
    what: 'DynamoDB reads are eventually consistent unless they set `ConsistentRead`. A read can miss recent writes, usually for less than a second.',
    page: `${GUIDE}/HowItWorks.ReadConsistency.html`,
  },
  'late-indexes': {
    what: 'DynamoDB updates a global secondary index asynchronously, so the index can miss recent writes to its table. Such an index does not support `ConsistentRead`.',
    page: `${GUIDE}/HowItWorks.ReadConsistency.html`,
  },
  throttling: {
    what: 'DynamoDB throttles requests that exceed the available throughput. The AWS SDK retries them with backoff, but only a limited number of times.',
    page: `${GUIDE}/Programming.Errors.html`,
  },
  'slow-tables': {
    what: '`CreateTable` returns before the table is ready. The table cannot be used until its status is `ACTIVE`.',
    page: CREATE_TABLE,
  },
  'late-expiry': {
    what: 'DynamoDB can take a few days to delete an item after its TTL has expired. Until then, reads still return the item.',
    page: `${GUIDE}/TTL.html`,
  },
  'dead-node': {
    what: 'A replicated database keeps serving requests while one of its nodes is down, but the timing of responses can change.',
  },
  'slow-links': {
    what: 'Requests take longer over a real network than on a local server, so timeouts can expire and concurrent requests can finish in a different order.',
  },
  'lost-updates': {
    what: 'Another request can change an item between a read and a write. DynamoDB does not lock an item for a read, so only a condition on the write can detect that change.',
    page: `${GUIDE}/WorkingWithItems.html#WorkingWithItems.ConditionalUpdate`,
  },
  'table-definitions': {
    what: 'Local emulators accept some table definitions that DynamoDB rejects with a `ValidationException`. Ringlet created the table anyway, so that the tests could run.',
    page: CREATE_TABLE,
  },
};

/** The explanation for applications that use Redis, which is always about a lost response. */
const redisExplanation: Explanation = {
  what: 'A Redis connection can close after the server has executed a command but before the client receives the response. Clients such as ioredis then reconnect and resend the command, so it runs twice.',
  page: 'https://redis.io/docs/latest/develop/reference/clients/',
};

export function explanationOf({ fault, plan, request }: Finding): Explanation {
  if (!fault.startsWith(MIXED)) return isRedis(request) ? redisExplanation : explanations[fault]!;
  const names = plan?.kinds.map(({ name }) => name).join(', ');
  return { what: `Several faults can occur at the same time. This run combined these: ${names}.` };
}

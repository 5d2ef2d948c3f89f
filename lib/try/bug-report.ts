/** Writes a finding as a Markdown bug report, for a maintainer who does not know Ringlet. */
import fs from 'node:fs';
import path from 'node:path';
import { shorten } from '../core/base/check.ts';
import type { FaultName } from '../serve/fault-options.ts';
import { isSameTest } from './cause-search.ts';
import type { Finding } from './plan-runner.ts';
import { MIXED, type Plan, planNames } from './plans.ts';
import { firstOf, nameOfFault } from './report.ts';
import type { RequestEvent } from './trial/trial.ts';

/**
 * The number of requests that a bug report lists before the first injected fault, and from that
 * fault onward.
 */
const BEFORE_COUNT_MAX = 3;
const AFTER_COUNT_MAX = 9;
const TEXT_LINE_COUNT_MAX = 25;
/**
 * A request's target is truncated to this length, because a batch request names all of its items.
 */
const ABOUT_LENGTH_MAX = 200;

const REPORT_FILE = new RegExp(`^\\d+-(?:${planNames.join('|')})(?:-\\d+)?\\.md$`);

export interface BugReportOptions {
  readonly directory: string;
  readonly number: number;
  /** The command that reproduces the finding. */
  readonly repeat: string;
}

/** Deletes the bug reports that an earlier invocation left in the log directory. */
export function removeBugReports(directory: string): void {
  const names = fs.readdirSync(directory).filter((name) => REPORT_FILE.test(name));
  for (const name of names) fs.rmSync(path.join(directory, name));
}

/** Writes the bug report for a finding, and returns its path. */
export function writeBugReport(
  finding: Finding,
  { directory, number, repeat }: BugReportOptions,
): string {
  const file = path.join(directory, `${number}-${nameOfFault(finding)}.md`);
  fs.writeFileSync(file, bugReportOf(finding, repeat));
  return file;
}

export function bugReportOf(finding: Finding, repeat: string): string {
  const { condition, what, page, fix } = explanationOf(finding);
  const events = eventsOf(finding, finding.run.events);
  const link = page === undefined ? '' : ` See ${page}`;
  const lines = [
    `# ${subjectOf(finding)} mishandles ${condition}`,
    '',
    summaryOf(finding, condition),
    '',
    ...section('Why this can happen in production', [`${what}${link}`]),
    ...section('Requests during the test', events),
    ...section('Test failure', failureOf(finding)),
    ...section('Suggested fix', [fix]),
    ...section('Steps to reproduce', [
      'Install the `ringlet` package as a development dependency, then run this command in the project directory:',
      '',
      '```sh',
      repeat,
      '```',
    ]),
  ];
  return lines.join('\n');
}

function section(title: string, lines: readonly string[]): string[] {
  return lines.length === 0 ? [] : [`## ${title}`, '', ...lines, ''];
}

function subjectOf({ suspect: { request, place } }: Finding): string {
  if (request === '') return 'The application';
  const [operation, ...targets] = request.split(' ');
  const target = targets.join(' ');
  return `\`${operation}\`${target && ` on \`${target}\``}${place && ` at \`${place}\``}`;
}

function summaryOf(finding: Finding, condition: string): string {
  const { tests, withFault, without } = finding;
  const subject = tests[0] ? `The test \`${tests[0]}\`` : 'The test command';
  return [
    `${subject} passes normally, but fails on ${condition}.`,
    `It failed in ${withFault.failed} of ${withFault.runs} runs with this fault injected, and in ${without.failed} of ${without.runs} runs without it.`,
    `The fault (\`${nameOfFault(finding)}\`) was injected by Ringlet, a tool that runs a project's own tests against a local server compatible with DynamoDB and Redis.`,
  ].join(' ');
}

function failureOf({ tests, text, error }: Finding): string[] {
  const others = tests.slice(1);
  return [
    '```text',
    ...(text || error).split('\n').slice(0, TEXT_LINE_COUNT_MAX),
    '```',
    ...(others.length === 0
      ? []
      : ['', 'These tests also fail with the same fault:', '', ...firstOf(others, '-')]),
  ];
}

/**
 * True if the request is a Redis command. Those are written in capitals, and DynamoDB operations
 * are not.
 */
function isRedis(request: string): boolean {
  return /^[A-Z]+\b/.test(request);
}

function explanationOf({ plan, suspect: { fault, request } }: Finding): Explanation {
  if (plan.name.startsWith(MIXED)) return mixedExplanation(plan);
  return isRedis(request) ? redisExplanation : (explanations[fault] ?? mixedExplanation(plan));
}

function eventsOf({ suspect, tests }: Finding, events: readonly RequestEvent[]): string[] {
  const own = events.filter(({ test }) => test === '' || isSameTest(test, tests[0] ?? ''));
  const start = own.findIndex(({ faults }) => faults.includes(suspect.fault));
  if (start === -1) return [];
  const from = Math.max(0, start - BEFORE_COUNT_MAX);
  const told = own.slice(from, start + AFTER_COUNT_MAX);
  return told.map((event, index) => `${index + 1}. ${lineOf(event)}`);
}

const outcomes: Readonly<Partial<Record<string, string>>> = {
  lostAnswers: 'applied, but the response was lost and the SDK received an InternalServerError',
  partialBatches: 'partly processed, and the remaining items were returned as unprocessed',
  smallPages: 'returned only the first item, with a LastEvaluatedKey',
  staleReads: 'returned stale data, without the latest write',
  indexLagMs: 'returned stale data, because the index did not have the latest write yet',
};

function lineOf(event: RequestEvent): string {
  const { request, about, place, isByTest, isAgain, faults } = event;
  const [operation] = request.split(' ', 1);
  const who = isByTest ? 'Test code: ' : place && `\`${place}\`: `;
  const again = isAgain ? ' (automatic retry by the SDK)' : '';
  const mark = faults.length === 0 ? '' : ' **(injected fault)**';
  return `${who}${operation} \`${shorten(about, ABOUT_LENGTH_MAX)}\`${again}: ${outcomeOf(event)}${mark}`;
}

function outcomeOf({ request, faults: [fault], outcome }: RequestEvent): string {
  if (fault === 'lostAnswers' && isRedis(request)) {
    return 'applied, but the connection closed before the response arrived';
  }
  return outcomes[fault ?? ''] ?? (outcome === 'ok' ? 'succeeded' : `failed with ${outcome}`);
}

// The explanations in bug reports: why each fault occurs in production, where it is documented, and
// how to handle it.

interface Explanation {
  /** A noun phrase that completes "mishandles ..." and "fails on ...". */
  readonly condition: string;
  readonly what: string;
  /** The URL of the service's documentation for this behavior. */
  readonly page?: string;
  readonly fix: string;
}

const GUIDE = 'https://docs.aws.amazon.com/amazondynamodb/latest/developerguide';

/** The explanation of each fault for applications that use DynamoDB. */
const explanations: Readonly<Partial<Record<FaultName, Explanation>>> = {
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
const redisExplanation: Explanation = {
  condition: 'a retry after a lost response',
  what: 'A Redis connection can close after the server has executed a command but before the client receives the response. Clients such as ioredis then reconnect and resend the command, so it runs twice.',
  page: 'https://redis.io/docs/latest/develop/reference/clients/',
  fix: 'Make the command idempotent. For example, give each request a unique ID, and let a Lua script change the counter only if `SET` with `NX` of that ID succeeds.',
};

/**
 * Returns the explanation for a run that injects several faults at once, and so cannot blame one of
 * them.
 */
function mixedExplanation({ kinds }: Plan): Explanation {
  const names = kinds.map(({ name }) => name);
  const conditions = kinds.map(({ name, fault }) => explanations[fault]?.condition ?? name);
  return {
    condition: 'a combination of faults',
    what: `Several faults can occur at the same time. This run combined the following: ${conditions.join('; ')}.`,
    fix: `Find out which fault causes the failure: run the command below with each of these names in place of \`${MIXED}\`: ${names.join(', ')}.`,
  };
}

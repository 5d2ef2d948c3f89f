/** Tells a finding as a text that can be pasted into an issue. */
import fs from 'node:fs';
import path from 'node:path';
import { shorten } from '../../base/check.ts';
import type { FaultName } from '../../serve/fault-options.ts';
import type { TriedEvent } from '../../serve/tried/trial.ts';
import { isSameTest } from './causes.ts';
import { planNames } from './plans.ts';
import { firstOf, nameOfFault } from './report.ts';
import type { Finding } from './trial-runs.ts';

/** Requests that are told before the first one that met the fault, and from there on. */
const BEFORE_COUNT_MAX = 3;
const AFTER_COUNT_MAX = 9;
const TEXT_LINE_COUNT_MAX = 25;
/** A batch names all of its items. */
const ABOUT_LENGTH_MAX = 200;

const STORY = new RegExp(`^\\d+-(?:${planNames.join('|')})(?:-\\d+)?\\.md$`);

export interface StoryOptions {
  readonly folder: string;
  readonly number: number;
  /** The command that shows it again. */
  readonly repeat: string;
}

/** An earlier run may have left some in the same folder. */
export function removeStories(folder: string): void {
  const names = fs.readdirSync(folder).filter((name) => STORY.test(name));
  for (const name of names) fs.rmSync(path.join(folder, name));
}

/** @returns the file */
export function writeStory(finding: Finding, { folder, number, repeat }: StoryOptions): string {
  const file = path.join(folder, `${number}-${nameOfFault(finding)}.md`);
  fs.writeFileSync(file, storyOf(finding, repeat));
  return file;
}

export function storyOf(finding: Finding, repeat: string): string {
  const { suspect, tests, run, text, error, withFault, without } = finding;
  const { place, request } = suspect;
  const fault = nameOfFault(finding);
  const explanation = explanationOf(finding);
  const [first = '', ...others] = tests;
  const events = eventsOf(finding, run.events);
  const where = place === '' ? '' : ` at \`${place}\``;
  const subject = request === '' ? 'A test' : `\`${request}\`${where}`;
  const lines = [
    `# ${subject} does not bear ${fault.replaceAll('-', ' ')}`,
    '',
    ...(explanation === undefined ? [] : [`${explanation.what} See ${explanation.page}`, '']),
    ...(events.length === 0 ? [] : ['What happened in the test:', '', ...events, '']),
    first === '' ? 'The tests then failed:' : `The test \`${first}\` then failed:`,
    '',
    '```text',
    ...(text || error).split('\n').slice(0, TEXT_LINE_COUNT_MAX),
    '```',
    '',
    `It failed in ${withFault.failed} of ${withFault.runs} runs with this fault, and in ${without.failed} of ${without.runs} without.`,
    ...(others.length === 0 ? [] : ['So did:', '', ...firstOf(others, '-')]),
    '',
    ...(explanation === undefined ? [] : [`What helps: ${explanation.cure}`, '']),
    'To see it again, with the package `ringlet` in the project:',
    '',
    '```sh',
    repeat,
    '```',
    '',
  ];
  return lines.join('\n');
}

function explanationOf({ suspect: { fault, request } }: Finding): Explanation | undefined {
  // Redis's commands are written in capitals.
  return /^[A-Z]+\b/.test(request) ? redisExplanation : explanations[fault];
}

function eventsOf({ suspect, tests }: Finding, events: readonly TriedEvent[]): string[] {
  const own = events.filter(({ test }) => test === '' || isSameTest(test, tests[0] ?? ''));
  const start = own.findIndex(({ faults }) => faults.includes(suspect.fault));
  if (start === -1) return [];
  const from = Math.max(0, start - BEFORE_COUNT_MAX);
  const told = own.slice(from, start + AFTER_COUNT_MAX);
  return told.map((event, index) => `${index + 1}. ${lineOf(event)}`);
}

const outcomes: Readonly<Partial<Record<string, string>>> = {
  lostAnswers: 'took place, but its answer got lost: the SDK got an InternalServerError',
  partialBatches: 'carried out in part, the rest was returned as unprocessed',
  smallPages: 'ended after the first item, with a LastEvaluatedKey',
  staleReads: 'did not find the last write',
  indexLagMs: 'did not find the last write',
};

function lineOf({ request, about, place, isByTest, isAgain, faults, outcome }: TriedEvent): string {
  const [operation] = request.split(' ', 1);
  const who = isByTest ? 'the test' : place === '' ? '' : `\`${place}\``;
  const again = isAgain ? ', sent again by the SDK' : '';
  const end = outcomes[faults[0] ?? ''] ?? (outcome === 'ok' ? 'done' : outcome);
  return `${[who, `${operation} \`${shorten(about, ABOUT_LENGTH_MAX)}\``].filter(Boolean).join(': ')}${again}: ${end}`;
}

// Why each fault takes place in production, where it is documented, and what helps.

interface Explanation {
  readonly what: string;
  /** A page of the service's documentation. */
  readonly page: string;
  readonly cure: string;
}

const GUIDE = 'https://docs.aws.amazon.com/amazondynamodb/latest/developerguide';

/** For programs that use DynamoDB. */
const explanations: Readonly<Partial<Record<FaultName, Explanation>>> = {
  lostAnswers: {
    what: 'DynamoDB may carry out a write and answer with a status of 500, and the SDK then sends the write again.',
    page: `${GUIDE}/Programming.Errors.html`,
    cure: 'Make the write one that may come twice: set a value instead of adding to it, put it into a transaction, whose token tells DynamoDB that it is the same (and send that again if it meets another one), or take a failed condition for success if the item is the one that was written.',
  },
  partialBatches: {
    what: 'DynamoDB may carry out a part of a batch, and return the rest as UnprocessedItems or UnprocessedKeys.',
    page: `${GUIDE}/Programming.Errors.html#Programming.Errors.BatchOperations`,
    cure: 'Send the rest again until nothing is left.',
  },
  conflicts: {
    what: 'DynamoDB refuses a request for an item that a transaction is changing at the same moment, and the SDK does not send it again.',
    page: `${GUIDE}/transaction-apis.html`,
    cure: 'Send it again if the reason is a TransactionConflict, but not if a condition has failed.',
  },
  smallPages: {
    what: 'A Query or a Scan may return a part of the items, with a LastEvaluatedKey: after 1 MB at the latest.',
    page: `${GUIDE}/Query.Pagination.html`,
    cure: 'Ask for further pages, with LastEvaluatedKey as ExclusiveStartKey, until there is none.',
  },
  staleReads: {
    what: 'A read without ConsistentRead may miss the last writes, usually for less than a second.',
    page: `${GUIDE}/HowItWorks.ReadConsistency.html`,
    cure: 'Set ConsistentRead, or take what the write itself returns (ReturnValues).',
  },
  indexLagMs: {
    what: 'A global secondary index has a change a little after its table, and cannot be read consistently.',
    page: `${GUIDE}/HowItWorks.ReadConsistency.html`,
    cure: 'Ask the table with ConsistentRead, or use what the program has just written.',
  },
  throttled: {
    what: 'DynamoDB refuses requests when there are too many, and the SDK sends them again for a while.',
    page: `${GUIDE}/Programming.Errors.html`,
    cure: 'Allow more attempts, and give requests the time that they take.',
  },
  tableLagMs: {
    what: 'A new table cannot be used until its status is ACTIVE.',
    page: 'https://docs.aws.amazon.com/amazondynamodb/latest/APIReference/API_CreateTable.html',
    cure: 'Wait for the table: the SDK has waitUntilTableExists.',
  },
  expiryLagMs: {
    what: 'Items stay for some days after their time to live has ended.',
    page: `${GUIDE}/TTL.html`,
    cure: 'Compare the time when an item is read, or filter by it.',
  },
};

/** For programs that use Redis. */
const redisExplanation: Explanation = {
  what: 'A connection to Redis may end after a command has taken place and before its reply. Clients such as ioredis then send the command again.',
  page: 'https://redis.io/docs/latest/develop/reference/clients/',
  cure: 'Make the command one that may come twice, such as adding an id to a set in place of counting.',
};

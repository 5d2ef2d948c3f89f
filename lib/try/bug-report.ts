/**
 * Writes a finding (a fault that is confirmed to make tests fail) as a Markdown bug report, for a
 * maintainer who does not know Ringlet.
 */
import fs from 'node:fs';
import path from 'node:path';
import { shorten } from '../core/base/check.ts';
import { isSameTest } from './cause-search.ts';
import {
  type Explanation,
  explanations,
  mixedExplanation,
  redisExplanation,
} from './explanations.ts';
import type { Finding } from './plan-runner.ts';
import { MIXED, planNames } from './plans.ts';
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
  /** The command that reproduces the test failure. */
  readonly repeat: string;
}

/** Deletes the bug reports that an earlier invocation left in the log directory. */
export function removeBugReports(directory: string): void {
  const names = fs.readdirSync(directory).filter((name) => REPORT_FILE.test(name));
  for (const name of names) fs.rmSync(path.join(directory, name));
}

/** Writes the bug report for a fault that is confirmed to make tests fail, and returns its path. */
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
  const shown = own.slice(from, start + AFTER_COUNT_MAX);
  return shown.map((event, index) => `${index + 1}. ${lineOf(event)}`);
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

/** Writes a finding as a Markdown bug report, for a maintainer who does not know Ringlet. */
import fs from 'node:fs';
import path from 'node:path';
import { explanationOf } from '../findings/explanations.ts';
import type { Finding } from '../findings/finding.ts';
import { fixOf, titleOf } from '../findings/rules.ts';
import { onlyNames } from '../plans.ts';
import { splitPlace } from '../source-code.ts';
import type { RequestEvent } from '../trial/request-events.ts';
import { isRedis, operationOf } from '../trial/suspects.ts';
import { firstOf } from './console.ts';
import type { ReportedFinding } from './outcome.ts';
import { code, codeBlock } from './text.ts';

const TEXT_LINE_COUNT_MAX = 25;
const TEXT_LINE_LENGTH_MAX = 300;

const REPORT_FILE = new RegExp(`^\\d+-(?:${onlyNames.join('|')})(?:-\\d+)?\\.md$`);

/** Deletes the bug reports that an earlier invocation left in the log directory. */
export function removeBugReports(directory: string): void {
  const names = fs.readdirSync(directory).filter((name) => REPORT_FILE.test(name));
  for (const name of names) fs.rmSync(path.join(directory, name));
}

export function bugReportFileOf(directory: string, { fault }: Finding, number: number): string {
  return path.join(directory, `${number}-${fault}.md`);
}

export function bugReportOf(finding: ReportedFinding): string {
  const { what, page } = explanationOf(finding);
  const { place, request, source, severity, details } = finding;
  const tables = request.slice(operationOf(request).length + 1);
  return [
    `# ${titleOf(finding)}`,
    '',
    `- Severity: ${severity}`,
    ...(place === '' ? [] : [`- Location: ${placeOf(place, source?.functionName ?? '')}`]),
    ...(tables === '' ? [] : [`- ${isRedis(request) ? 'Key' : 'Table'}: ${code(tables)}`]),
    ...details.map(([label, text]) => `- ${label}: ${code(text)}`),
    '',
    `${what}${page === undefined ? '' : ` See ${page}`}`,
    '',
    ...section('Code', codeOf(finding)),
    ...section(
      'Requests',
      finding.events.map((event, index) => `${index + 1}. ${lineOf(event)}`),
    ),
    ...section('Effect on the tests', effectOf(finding)),
    ...section('Suggested fix', [fixOf(finding)]),
    ...section('Steps to reproduce', [
      "This report comes from Ringlet, a tool that runs a project's own tests against a local server that is compatible with DynamoDB and Redis. Install the `ringlet` package as a development dependency, and run this command in the project directory:",
      '',
      ...codeBlock('sh', finding.repeat.split('\n')),
    ]),
  ].join('\n');
}

function section(title: string, lines: readonly string[]): string[] {
  return lines.length === 0 ? [] : [`## ${title}`, '', ...lines, ''];
}

function placeOf(place: string, functionName: string): string {
  return `${code(place)}${functionName && ` in ${code(functionName)}`}`;
}

function codeOf({ place, source, chain }: Finding): string[] {
  if (place === '') return [];
  const { line } = splitPlace(place);
  const width = String(source?.excerpt.at(-1)?.[0]).length;
  const excerpt = source?.excerpt.map(
    ([number, text]) =>
      `${number === line ? '>' : ' '} ${String(number).padStart(width)} | ${text}`,
  );
  return [
    ...(excerpt === undefined
      ? ['The source is not shown, because the file is missing, too large or minified.']
      : codeBlock('text', excerpt)),
    ...(chain.length > 1
      ? [
          '',
          'The request has this call chain, innermost first:',
          '',
          ...chain.map((one) => `- ${placeOf(one.place, one.functionName)}`),
        ]
      : []),
  ];
}

function effectOf({ tests, test, text, error, withFault, without, rule }: Finding): string[] {
  if (rule === 'invalid-table') return [];
  const [first, ...others] = tests;
  if (first === undefined) {
    const during = test === '' ? '' : ` They were sent during the test ${code(test)}.`;
    return [`The requests above show the mistake, although no test fails because of it.${during}`];
  }
  const subject = first === '' ? 'The test command' : `The test ${code(first)}`;
  const lines = (text || error).split('\n').slice(0, TEXT_LINE_COUNT_MAX);
  return [
    `${subject} failed in ${withFault.failed} of ${withFault.runs} runs with the fault, and in ${without.failed} of ${without.runs} runs without it:`,
    '',
    ...codeBlock(
      'text',
      lines.map((line) => line.slice(0, TEXT_LINE_LENGTH_MAX)),
    ),
    ...(others.length === 0
      ? []
      : ['', 'These tests also failed with the fault:', '', ...firstOf(others.map(code))]),
  ];
}

const faultEffects: Readonly<Partial<Record<string, string>>> = {
  lostAnswers: 'applied, but the response was lost and the SDK received an InternalServerError',
  partialBatches: 'partly processed',
  smallPages: 'returned only its first page',
  staleReads: 'returned stale data, without the latest write',
  indexLagMs: 'returned stale data, because the index did not have the latest write yet',
};

function lineOf(event: RequestEvent): string {
  const { request, about, place, isByTest, isAgain, faults, detail } = event;
  const facts = detail && ` (${code(detail)})`;
  if (request === '') return `Another client changes the item${facts} **(simulated)**`;
  const who = isByTest ? 'Test code: ' : place && `${code(place)}: `;
  const again = isAgain ? ' (automatic retry)' : '';
  const mark = faults.length === 0 ? '' : ' **(injected fault)**';
  return `${who}${operationOf(request)} ${code(about)}${again}: ${outcomeOf(event)}${facts}${mark}`;
}

function outcomeOf({ request, faults: [fault], outcome }: RequestEvent): string {
  if (fault === 'lostAnswers' && isRedis(request)) {
    return 'applied, but the connection closed before the response arrived';
  }
  return faultEffects[fault ?? ''] ?? (outcome === 'ok' ? 'succeeded' : `failed with ${outcome}`);
}

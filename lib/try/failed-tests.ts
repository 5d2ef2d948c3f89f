/** Finds the names of failed tests in what runners print. */
import { stripVTControlCharacters } from 'node:util';
import { shorten } from '../core/base/check.ts';

const DURATION = /\s+\(?[\d.]+\s?m?s\)?$/;

/** Each takes the name from a line, for one runner or several. */
const patterns: readonly RegExp[] = [
  // Vitest
  /^\s*FAIL\s+(?:\|[^|]+\|\s+)?(\S+ > .+)$/,
  // A file of it that cannot be loaded
  /^\s*FAIL\s+(?:\|[^|]+\|\s+)?(\S+) \[ .+ \]$/,
  // Jest
  /^\s*● (.+ › .+|(?!Console|Test suite failed).+)$/,
  // AVA
  /^\s*✘ \[fail\]: (.+)$/,
  // Mocha, while it runs
  /^\s{4,}\d+\) (.+)$/,
  // pytest
  /^(?:FAILED|ERROR) (\S+::.+?)(?: - .*)?$/,
  // unittest
  /^(?:FAIL|ERROR): (\w+ \(.+\))$/,
  // Go
  /^\s*--- FAIL: (\S+)/,
  // Cargo
  /^test (\S+) \.\.\. FAILED$/,
];

/** In these outputs a group fails after its tests, and is indented less. */
const grouped: readonly RegExp[] = [
  // node:test and other reporters of specs
  /^\s*✖ (?!failing tests:)(.+)$/,
  // TAP
  /^\s*not ok \d+ (?:- )?(?!.*# TODO\b)(.+?)(?: # .*)?$/i,
];

const PATH = /^(?:file:\/\/)?[^\s:>]*[\\/][^\s:>]*\.\w+$/;

/** Each name once, in the order of the output. Empty if no runner is known by it. */
export function failedTests(output: string): string[] {
  const names = new Set<string>();
  let lastIndent = 0;
  const add = (name: string) => names.add(name.replace(DURATION, '').trim());
  for (const line of stripVTControlCharacters(output).split(/\r?\n/)) {
    const found = firstMatch(patterns, line);
    if (found !== undefined) add(found);
    const part = firstMatch(grouped, line);
    if (part === undefined) continue;
    const indent = line.search(/\S/);
    if (indent >= lastIndent) add(part);
    lastIndent = indent;
  }
  const all = [...names];
  // Runners also report the file of a test, or the group that it is part of.
  const tests = all.filter((name) => !PATH.test(name));
  return (tests.length > 0 ? tests : all).filter(
    (name) => !all.some((other) => other.startsWith(`${name}/`)),
  );
}

const PASSED = /\b[1-9]\d* (?:passed|passing)\b|^(?:#|ℹ) pass [1-9]|^ok\s/m;

/** Whether a runner says that tests have passed. */
export function reportsPasses(output: string): boolean {
  return PASSED.test(stripVTControlCharacters(output));
}

/** The lines after the name of a failed test that may say why. */
const REASON_LINE_COUNT_MAX = 40;
const REASON = /^\s*(?:E\s+|→ )?((?:Uncaught )?[\w.]*(?:Error|Exception)\b.*|expect\(.*)$/;
const COMPARED = /^\s*((?:Expected|Received)\b.*?: .+)$/;
/** The summary of Vitest and Jest begins so, after the failures. */
const SUMMARY = /^\s*(?:⎯{3,}|(?:Test Files|Test Suites:|Tests:?|Snapshots:|Time:)\s{2,})/;
/** Jest shows what differs so. */
const DIFFERENT = /^\s*([+-] (?!Expected|Received).*\S)/;
/** Mocha begins each failure of its summary so, with the group of the test. */
const NUMBERED = /^ {2}\d+\) (.+)$/;
const SUMMED_UP = /^(?:FAILED|ERROR) \S+::.+? - (.+)$/;

/** Finds the reason that a runner prints for a failed test, with all that follows; empty if it prints none. */
export function reasonOf(output: string, name: string): { error: string; text: string } {
  const lines = stripVTControlCharacters(output).split(/\r?\n/);
  const isHead = (line: string) =>
    firstMatch([...patterns, ...grouped], line)
      ?.replace(DURATION, '')
      .trim() === name || line.trim() === `${name}:`;
  let found = { error: '', text: '' };
  for (const [index, line] of lines.entries()) {
    if (!isHead(line)) continue;
    const rest = lines.slice(index + 1);
    const end = rest.findIndex(
      (one) => firstMatch([...patterns, ...grouped, NUMBERED], one) || SUMMARY.test(one),
    );
    const length = Math.min(end === -1 ? rest.length : end, REASON_LINE_COUNT_MAX);
    const own = rest.slice(0, length);
    const error = SUMMED_UP.exec(line)?.[1] ?? errorIn(own);
    // Runners name a test several times, and the error only once.
    if (error !== '') found = { error: shorten(error, LINE_LENGTH_MAX), text: dedented(own) };
  }
  return found;
}

function dedented(lines: readonly string[]): string {
  // `node:test` names the place of the next test.
  const own = lines.filter((line) => !line.startsWith('test at '));
  const indents = own.filter((line) => line.trim() !== '').map((line) => line.search(/\S/));
  const indent = Math.min(...indents);
  return own
    .map((line) => line.slice(indent))
    .join('\n')
    .trim();
}

function errorIn(lines: readonly string[]): string {
  const index = lines.findIndex((line) => REASON.test(line));
  // Jest leaves out the name of a plain error.
  if (index === -1) return lines.find((line) => line.trim() !== '')?.trim() ?? '';
  const first = REASON.exec(lines[index]!)![1]!.replace(' [ERR_ASSERTION]', '').trim();
  const rest = lines.slice(index + 1);
  if (first.startsWith('expect(')) {
    const shownAs = (pattern: RegExp) => rest.flatMap((line) => pattern.exec(line)?.[1] ?? []);
    const compared = shownAs(COMPARED).slice(0, 2);
    if (compared.length > 0) return compared.join(', ');
    const different = shownAs(DIFFERENT).slice(0, 4);
    return different.length > 0 ? `Different: ${different.join(' ').replace(/\s+/g, ' ')}` : first;
  }
  if (!first.endsWith(':')) return first;
  // The difference is on further lines, up to the stack trace.
  const end = rest.findIndex((line) => TRACE_LINE.test(line));
  const told = rest
    .slice(0, Math.max(end, 0))
    .filter((line) => !/^\s*(?:\+ actual - expected.*)?$/.test(line));
  const [name] = first.split(':', 1);
  return told.length === 0 ? first : `${name}: ${told.join(' ').replace(/\s+/g, ' ').trim()}`;
}

function firstMatch(candidates: readonly RegExp[], line: string): string | undefined {
  return candidates.map((pattern) => pattern.exec(line)?.[1]).find(Boolean);
}

/** A stack trace of Node.js, and what it prints of the error, may be longer than what else is said. */
const TRACE_LINE_COUNT_MAX = 50;
const ERROR_LINE = /^\s*(?:Uncaught )?[\w.]*(?:Error|Exception)\b.*:/;
const TRACE_LINE = /^\s+at /;

/** Some reporters print all that they know as one line. */
const LINE_LENGTH_MAX = 200;

/** The last lines that say something, for output without names. If it ends with a stack trace, they are its error. */
export function lastLines(output: string, count: number): string[] {
  const lines = stripVTControlCharacters(output)
    .split(/\r?\n/)
    .filter((line) => line.trim() !== '')
    .map((line) => shorten(line, LINE_LENGTH_MAX));
  const end = lines.slice(-TRACE_LINE_COUNT_MAX);
  const error = end.findLastIndex((line) => ERROR_LINE.test(line));
  const message = end.slice(Math.max(error, 0));
  const length = message.findIndex((line) => TRACE_LINE.test(line));
  if (error === -1 || length === -1) return lines.slice(-count);
  return message.slice(0, Math.min(length, count));
}

/**
 * Parses the output of common test runners for the names of failed tests and their error messages.
 */
import { stripVTControlCharacters } from 'node:util';
import { shorten } from '../../core/base/check.ts';
import { tapErrorIn } from './tap-error.ts';

const DURATION = /\s+\(?[\d.]+\s?m?s\)?$/;

/** Patterns that capture the name of a failed test from one line of output. */
const patterns: readonly RegExp[] = [
  // A failed test in Vitest.
  /^\s*FAIL\s+(?:\|[^|]+\|\s+)?(\S+ > .+)$/,
  // A test file that Vitest cannot load.
  /^\s*FAIL\s+(?:\|[^|]+\|\s+)?(\S+) \[ .+ \]$/,
  // A failed test in Jest.
  /^\s*● (.+ › .+|(?!Console|Test suite failed).+)$/,
  // A failed test in AVA.
  /^\s*✘ \[fail\]: (.+)$/,
  // A failed test in Mocha's progress output.
  /^\s{4,}\d+\) (.+)$/,
  // A failed test in pytest.
  /^(?:FAILED|ERROR) (\S+::.+?)(?: - .*)?$/,
  // A failed test in Python's unittest.
  /^(?:FAIL|ERROR): (\w+ \(.+\))$/,
  // A failed test in `go test`.
  /^\s*--- FAIL: (\S+)/,
  // A failed test in `cargo test`.
  /^test (\S+) \.\.\. FAILED$/,
];

/**
 * Patterns for formats that also report a suite as failed, after its tests and with less
 * indentation.
 */
const grouped: readonly RegExp[] = [
  // A failure in `node:test` and other spec-style reporters.
  /^\s*✖ (?!failing tests:)(.+)$/,
  // A failure in TAP output.
  /^\s*not ok \d+ (?:- )?(?!.*# TODO\b)(.+?)(?: # .*)?$/i,
];

const PATH = /^(?:file:\/\/)?[^\s:>]*[\\/][^\s:>]*\.\w+$/;

/**
 * Returns the distinct names of the failed tests in order of appearance. It is empty if the
 * output's format is not recognized.
 */
export function failedTests(output: string): string[] {
  const names = new Set<string>();
  let lastIndent = 0;
  const add = (name: string) => names.add(plainName(name));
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
  // Runners also report the file or the parent of a failed test as failed, so those names are
  // dropped.
  const tests = all.filter((name) => !PATH.test(name));
  return (tests.length > 0 ? tests : all).filter(
    (name) => !all.some((other) => other.startsWith(`${name}/`)),
  );
}

/** Removes the duration that reporters append to a test's name, and TAP's escaping of `#`. */
function plainName(printed: string): string {
  return printed.replace(DURATION, '').replaceAll('\\#', '#').trim();
}

const PASSED = /\b[1-9]\d* (?:passed|passing)\b|^(?:#|ℹ) pass [1-9]|^ok\s/m;

/** True if the output contains a runner's summary of passed tests. */
export function reportsPasses(output: string): boolean {
  return PASSED.test(stripVTControlCharacters(output));
}

const PASSED_COUNT = /\b(\d+) (?:tests? )?(?:passed|passing)\b|^(?:#|ℹ) pass (\d+)/gm;
const PASSED_LINE = /^ *(?:[✔✓]|--- PASS:|ok)\s|\.\.\. ok$/gm;

/** Returns the number of passed tests in the runner's summary, or else of those that it lists. */
export function passedCountOf(output: string): number {
  const text = stripVTControlCharacters(output);
  const counts = [...text.matchAll(PASSED_COUNT)].map(([, one, other]) => Number(one ?? other));
  // Some runners also count the files that have passed, which is the smaller number.
  if (counts.length > 0) return counts.reduce((a, b) => Math.max(a, b));
  return text.match(PASSED_LINE)?.length ?? 0;
}

/** The maximum number of lines after a failed test's name that are searched for its error. */
const REASON_LINE_COUNT_MAX = 40;
const REASON = /^\s*(?:E\s+|→ )?((?:Uncaught )?[\w.]*(?:Error|Exception)\b.*|expect\(.*)$/;
const COMPARED = /^\s*((?:Expected|Received)\b.*?: .+)$/;
/** Matches the start of the summary that Vitest and Jest print after the failures. */
const SUMMARY = /^\s*(?:⎯{3,}|(?:Test Files|Test Suites:|Tests:?|Snapshots:|Time:)\s{2,})/;
/** Matches a changed line in one of Jest's diffs. */
const DIFFERENT = /^\s*([+-] (?!Expected|Received).*\S)/;
/** Matches the start of a failure in Mocha's summary, which names the test's suite. */
const NUMBERED = /^ {2}\d+\) (.+)$/;
const SUMMED_UP = /^(?:FAILED|ERROR) \S+::.+? - (.+)$/;

/**
 * Returns a failed test's error message and the full text that the runner printed for it. Both are
 * empty if there is none.
 */
export function reasonOf(output: string, name: string): { error: string; text: string } {
  const lines = stripVTControlCharacters(output).split(/\r?\n/);
  const isHead = (line: string) => {
    const printed = firstMatch([...patterns, ...grouped], line);
    return (printed !== undefined && plainName(printed) === name) || line.trim() === `${name}:`;
  };
  let found = { error: '', text: '' };
  for (const [index, line] of lines.entries()) {
    if (!isHead(line)) continue;
    const rest = lines.slice(index + 1);
    const end = rest.findIndex(
      (one) => firstMatch([...patterns, ...grouped, NUMBERED], one) || SUMMARY.test(one),
    );
    const length = Math.min(end === -1 ? rest.length : end, REASON_LINE_COUNT_MAX);
    const own = tapErrorIn(rest)?.slice(0, REASON_LINE_COUNT_MAX) ?? rest.slice(0, length);
    const error = SUMMED_UP.exec(line)?.[1] ?? errorIn(own);
    // Runners print a test's name several times, but its error only once.
    if (error !== '') found = { error: shorten(error, LINE_LENGTH_MAX), text: dedented(own) };
  }
  return found;
}

function dedented(lines: readonly string[]): string {
  // `node:test` prints the location of the next test here, which is not part of this error.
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
  // Jest omits the class name of a plain Error, so the first nonblank line is used.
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
  // A message that ends with a colon continues with a diff, up to the stack trace.
  const end = rest.findIndex((line) => TRACE_LINE.test(line));
  const shown = rest
    .slice(0, Math.max(end, 0))
    .filter((line) => !/^\s*(?:\+ actual - expected.*)?$/.test(line));
  const [name] = first.split(':', 1);
  return shown.length === 0 ? first : `${name}: ${shown.join(' ').replace(/\s+/g, ' ').trim()}`;
}

function firstMatch(candidates: readonly RegExp[], line: string): string | undefined {
  return candidates.map((pattern) => pattern.exec(line)?.[1]).find(Boolean);
}

/**
 * The number of final output lines that are searched for an uncaught error. It must cover a Node.js
 * stack trace and the error's properties.
 */
const TRACE_LINE_COUNT_MAX = 50;
const ERROR_LINE = /^\s*(?:Uncaught )?[\w.]*(?:Error|Exception)\b.*:/;
const TRACE_LINE = /^\s+at /;

/**
 * Output lines are truncated to this length, because some reporters print their whole report on one
 * line.
 */
const LINE_LENGTH_MAX = 200;

/**
 * Returns the last nonblank lines of an output that names no failed test. If the output ends with a
 * stack trace, it returns that error's message instead.
 */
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

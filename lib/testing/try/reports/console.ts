/** Formats the human-readable console output of `ringlet try`. */
import path from 'node:path';
import { shorten } from '../../../core/base/check.ts';
import { formatCount, plural } from '../../../terminal/output.ts';
import { severities } from '../findings/finding.ts';
import { titleOf } from '../findings/rules.ts';
import type { PlanResult } from '../plan-runner.ts';
import { failureOf } from '../run.ts';
import { WHOLE_RUN } from '../test-names.ts';
import { injectedCountOf, resultOf } from './json-report.ts';
import type { Outcome, ReportedFinding } from './outcome.ts';
import { oneLine } from './text.ts';

/** The maximum number of test names in one list of the output. */
export const NAMED_COUNT_MAX = 5;

/**
 * The faults that hide earlier writes from a read, each with the requests that it can affect. A
 * request on an index is named like `Query orders/byState`, and `read` is a Redis read. The name of
 * a PartiQL request does not show what it reads.
 */
const staleReadFaults: Readonly<Record<string, RegExp>> = {
  'late-indexes': /^(?:(?:Query|Scan) \S+\/|(?:Batch)?ExecuteStatement )/,
  'stale-reads': /^(?:(?:Batch)?(?:GetItem|ExecuteStatement)|Query|Scan|read) /,
};

/** The console shows at most this many characters of an error. The bug report has the full text. */
const ERROR_LENGTH_MAX = 100;

/**
 * Returns the report that is printed after all runs.
 * @param missesEarlierCalls True if stale reads could also miss the writes of earlier calls into
 * the application.
 */
export function linesOfOutcome(outcome: Outcome, missesEarlierCalls: boolean): string[] {
  const { faultFree, results, findings, outdated } = outcome;
  const fresh = findings.filter(({ acceptedBy }) => acceptedBy === null);
  const broken = faultFree?.failed ?? [];
  const entries = outdated.map(
    (one) => `${one.file} ${one.function}: ${one.operation}, ${one.fault}`,
  );
  const paragraphs = [
    fresh.flatMap(linesOfFinding),
    linesOfBroken(outcome),
    faultFree?.outcome === 'failed' && broken.length === 0
      ? [`The test command failed without faults, but named no test. See ${faultFree.logFile}`]
      : [],
    results.flatMap(linesOfUnexplained),
    listOf(
      'These entries of the baseline match no finding. Remove them with --update-baseline:',
      entries,
    ),
    [...linesOfInjected(outcome, missesEarlierCalls), ...linesOfSummary(outcome)],
  ];
  return paragraphs.filter(({ length }) => length > 0).flatMap((lines) => ['', ...lines]);
}

function linesOfBroken({ faultFree: run, isBroken }: Outcome): string[] {
  if (run === null || run.failed.length === 0) return [];
  const { failed, logFile } = run;
  return [
    ...listOf(
      `${plural(failed.length, 'test')} failed without faults and could not be used:`,
      failed,
    ),
    `The first error was: ${oneLine(failureOf(run, failed[0]!).error)}`,
    ...(isBroken
      ? [`Too few tests passed for a meaningful result. Fix the failures in ${logFile} first.`]
      : []),
  ];
}

function listOf(heading: string, names: readonly string[]): string[] {
  return names.length === 0 ? [] : [heading, ...firstOf(names.map(oneLine))];
}

function linesOfFinding(finding: ReportedFinding): string[] {
  const { place, request, severity, fault, error, tests } = finding;
  const where = place || (request === '' ? '' : 'unknown call site');
  const effect =
    tests.length > 0 &&
    `${plural(tests.length, 'test')} failed: ${shorten(error, ERROR_LENGTH_MAX)}`;
  const facts = [fault, request, effect].filter(Boolean).join(', ');
  return [
    oneLine([where.replace(/^::/, './::'), severity, titleOf(finding)].filter(Boolean).join('  ')),
    `    ${oneLine(facts)}`,
  ];
}

function linesOfUnexplained({ run, unexplained, isComplete }: PlanResult): string[] {
  if (unexplained.includes(WHOLE_RUN)) {
    const end = run.outcome === 'timeout' ? 'timed out' : 'failed';
    return [
      `The test command ${end} with faults injected, but the failure could not be traced to a single fault. See ${run.logFile}`,
    ];
  }
  const reason = isComplete
    ? 'not reproducibly (possibly flaky)'
    : 'no cause was confirmed in time';
  const count = plural(unexplained.length, 'test');
  return listOf(`${count} failed with faults injected, but ${reason}:`, unexplained);
}

/**
 * Lists the faults that were injected, and those that remain untested because they applied to no
 * request.
 */
export function linesOfInjected(
  {
    wanted,
    results,
    faultFree,
    isComplete,
  }: Pick<Outcome, 'wanted' | 'results' | 'faultFree' | 'isComplete'>,
  missesEarlierCalls: boolean,
): string[] {
  const counts = wanted.flatMap((plan) =>
    (plan.isByRequest ? plan.kinds : [null]).map((kind) => {
      const result = resultOf(results, plan, kind);
      return { name: kind?.name ?? plan.name, count: result ? injectedCountOf(result, kind) : 0 };
    }),
  );
  const met = counts.filter(({ count }) => count > 0);
  const untested = counts.filter(({ count }) => count === 0).map(({ name }) => name);
  const old = untested.filter((name) =>
    faultFree?.asked.some(({ request }) => staleReadFaults[name]?.test(request)),
  );
  const shown = met.map(({ name, count }) => `${name} (${formatCount(count)})`).join(', ');
  const reason = isComplete ? ', because they applied to no request' : '';
  return [
    ...(met.length > 0 ? [`Faults injected (number of requests): ${shown}.`] : []),
    ...(untested.length > 0 ? [`Faults not tested${reason}: ${untested.join(', ')}.`] : []),
    ...(old.length > 0 && !missesEarlierCalls && isComplete
      ? [
          `By default, a read can only miss writes from the same call into your application. To let it miss earlier writes too, run with --only ${old.join(',')}.`,
        ]
      : []),
  ];
}

const verdicts = { passed: 'Passed', failed: 'Failed', untested: 'Nothing meaningful was tested' };

function linesOfSummary({ findings, isComplete, verdict }: Outcome): string[] {
  const fresh = findings.filter(({ acceptedBy }) => acceptedBy === null);
  const acceptedCount = findings.length - fresh.length;
  const counts = severities
    .map((severity) => [severity, fresh.filter((one) => one.severity === severity).length] as const)
    .filter(([severity, count]) => count > 0 || severity !== 'note')
    .map(([severity, count]) => plural(count, severity));
  if (acceptedCount > 0) counts.push(`${formatCount(acceptedCount)} accepted by the baseline`);
  const [first] = findings;
  const files =
    findings.length === 1 ? first?.reportFile : path.join(first?.reportFile ?? '', '../*.md');
  return [
    ...(first === undefined
      ? []
      : [`${findings.length === 1 ? 'Bug report' : 'Bug reports'}: ${files}`]),
    ...(isComplete
      ? []
      : ['The time budget or the limit on runs was reached, so findings may be missing.']),
    `${verdicts[verdict]}: ${counts.join(', ')}.`,
  ];
}

/** Formats the first few names as a list, followed by the number of the others. */
export function firstOf(names: readonly string[]): string[] {
  const others = names.length - NAMED_COUNT_MAX;
  return [
    ...names.slice(0, NAMED_COUNT_MAX).map((name) => `- ${name}`),
    ...(others > 0 ? [`- and ${plural(others, 'other')}`] : []),
  ];
}

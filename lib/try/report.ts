/** Formats the human-readable console output of `ringlet try`. */
import path from 'node:path';
import { shorten } from '../core/base/check.ts';
import { formatCount, plural } from '../terminal/output.ts';
import { WHOLE_RUN } from './cause-search.ts';
import { formatCommand } from './command-line.ts';
import { injectedCountOf, resultOf, unexplainedIn } from './json-report.ts';
import type { Finding, PlanResult } from './plan-runner.ts';
import { MIXED, type Plan } from './plans.ts';
import type { Run } from './run.ts';
import type { RecordedRequest } from './trial/trial.ts';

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

/** Returns the command-line name of the fault that made tests fail, such as `stale-reads`. */
export function nameOfFault({ plan, suspect }: Finding): string {
  if (plan.name.startsWith(MIXED)) return plan.name;
  return plan.kinds.find(({ fault }) => fault === suspect.fault)?.name ?? plan.name;
}

export function linesOfBaseline(command: readonly string[], run: Run, directory: string): string[] {
  const { durationMs, met, failed } = run;
  const seconds = (durationMs / 1000).toFixed(1);
  const requests = plural(met.requestCount, 'request');
  const fails = `without faults and ${failed.length === 1 ? 'is' : 'are'} ignored:`;
  return [
    `Baseline run without faults: ${formatCommand(command)} (${seconds} s, ${requests})`,
    `Logs: ${directory}`,
    ...(failed.length === 0 ? [] : [`${plural(failed.length, 'test')} failed ${fails}`]),
    ...firstOf(failed),
    '',
  ];
}

export function lineOfFinding(finding: Finding): string {
  const { suspect, error, withFault, without } = finding;
  const { place, request } = suspect;
  const where = [place || (request === '' ? '' : 'unknown call site'), request].filter(Boolean);
  const tally = `failed ${withFault.failed}/${withFault.runs} runs with the fault, ${without.failed}/${without.runs} without`;
  return `${[...where, nameOfFault(finding)].join('  ')}: ${shorten(error, ERROR_LENGTH_MAX)} (${tally})`;
}

/**
 * Returns the summary that is printed after all runs.
 * @param wanted All requested plans (sets of faults that share a run), including those that were
 * skipped because their faults applied to no request.
 * @param missesEarlierCalls True if stale reads could also miss the writes of earlier calls into
 * the application.
 * @param recorded The requests of the baseline run.
 */
export function linesOfEnd(
  wanted: readonly Plan[],
  results: readonly PlanResult[],
  bugReports: readonly string[],
  missesEarlierCalls: boolean,
  recorded: readonly Pick<RecordedRequest, 'request'>[],
): string[] {
  const [bugReport] = bugReports;
  const files = bugReports.length === 1 ? bugReport : `${path.dirname(bugReport ?? '')}/*.md`;
  return [
    ...(bugReport === undefined ? [] : ['']),
    ...results.flatMap(linesOfUnexplained),
    ...(bugReport === undefined
      ? []
      : [`${bugReports.length === 1 ? 'Bug report' : 'Bug reports'}: ${files}`]),
    ...linesOfInjected(wanted, results, missesEarlierCalls, recorded),
    ...(results.length > 0 && results.every(({ failed }) => failed.length === 0)
      ? ['No test failed because of an injected fault.']
      : []),
  ];
}

function linesOfUnexplained(result: PlanResult): string[] {
  const { outcome, logFile } = result.run;
  const unexplained = unexplainedIn(result);
  const otherCount = result.failed.length - result.searched.length;
  const others =
    otherCount === 0
      ? []
      : [
          `${plural(otherCount, 'other test')} also failed with faults. Only the first ${formatCount(result.searched.length)} failures were analyzed.`,
        ];
  if (unexplained.includes(WHOLE_RUN)) {
    const end = outcome === 'timeout' ? 'timed out' : 'failed';
    return [
      `The test command ${end} with faults injected, but the failure could not be traced to a single fault. See ${logFile}`,
    ];
  }
  if (unexplained.length === 0) return others;
  return [
    `${plural(unexplained.length, 'test')} failed with faults injected, but not reproducibly (possibly flaky):`,
    ...firstOf(unexplained),
    ...others,
  ];
}

/**
 * Lists the faults that were injected, and those that remain untested because they applied to no
 * request.
 */
function linesOfInjected(
  wanted: readonly Plan[],
  results: readonly PlanResult[],
  missesEarlierCalls: boolean,
  recorded: readonly Pick<RecordedRequest, 'request'>[],
): string[] {
  const counts = wanted.flatMap((plan) =>
    (plan.isByRequest ? plan.kinds : [null]).map((kind) => {
      const result = resultOf(results, plan, kind);
      return { name: kind?.name ?? plan.name, count: result ? injectedCountOf(result, kind) : 0 };
    }),
  );
  const met = counts.filter(({ count }) => count > 0);
  const untested = counts.filter(({ count }) => count === 0);
  const old = untested
    .map(({ name }) => name)
    .filter((name) => recorded.some(({ request }) => staleReadFaults[name]?.test(request)));
  const shown = met.map(({ name, count }) => `${name} (${formatCount(count)})`).join(', ');
  return [
    ...(met.length > 0 ? [`Faults injected (number of requests): ${shown}.`] : []),
    ...(untested.length > 0
      ? [
          `Faults not tested, because they applied to no request: ${untested.map(({ name }) => name).join(', ')}.`,
        ]
      : []),
    ...(old.length > 0 && !missesEarlierCalls
      ? [
          `By default, a read can only miss writes from the same call into your application. To let it miss earlier writes too, run with --only ${old.join(',')}.`,
        ]
      : []),
  ];
}

/**
 * Formats the first few names as lines that start with `mark`, followed by the number of the
 * others.
 */
export function firstOf(names: readonly string[], mark = ' '): string[] {
  const others = names.length - NAMED_COUNT_MAX;
  return [
    ...names.slice(0, NAMED_COUNT_MAX).map((name) => `${mark} ${name}`),
    ...(others > 0 ? [`${mark} and ${plural(others, 'other')}`] : []),
  ];
}

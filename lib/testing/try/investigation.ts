/** Runs all plans and checks on a test suite, and decides whether anything meaningful was tested. */
import { isMostlyBroken } from './broken-tests.ts';
import { type Finding, mergeFindings } from './findings/finding.ts';
import { checkFirstRun } from './first-run.ts';
import { type PlanResult, PlanRunner } from './plan-runner.ts';
import { checkNames, narrow, type Plan } from './plans.ts';
import type { Progress } from './reports/progress.ts';
import type { Run } from './run.ts';
import { splitPlace } from './source-code.ts';
import type { SuiteOptions } from './suite-runner.ts';

export interface Investigation {
  readonly faultFree: Run | null;
  readonly results: readonly PlanResult[];
  readonly findings: readonly Finding[];
  /** The application's files that a test reached although it fails without faults. */
  readonly untestedFiles: ReadonlySet<string>;
  /** False if the time budget or the limit on runs has cut the tests short. */
  readonly isComplete: boolean;
  /** True if most tests fail without faults. */
  readonly isBroken: boolean;
  /** True if the suite is not broken, and a fault or a check applied to one of its requests. */
  readonly isMeaningful: boolean;
}

/** Matches the requests that the checks for idempotence and lost updates apply to. */
const WRITE = /^(?:PutItem|UpdateItem|DeleteItem|BatchWriteItem|TransactWriteItems) /;

/**
 * @param only The names from `--only`, or `null` for the default faults and all checks.
 * @throws {InputError} if the tests cannot be run, or fail without sending requests
 */
export async function investigate(
  wanted: readonly Plan[],
  only: readonly string[] | null,
  options: SuiteOptions & { readonly listener: Progress },
): Promise<Investigation> {
  const runner = new PlanRunner(options);
  const faultFree = await runner.runWithoutFaults();
  if (faultFree !== null) checkFirstRun(faultFree, options.port === null);
  options.listener.release();
  if (faultFree === null) {
    const nothing = { results: [], findings: [], untestedFiles: new Set<string>() };
    return { ...nothing, faultFree, isComplete: false, isBroken: false, isMeaningful: false };
  }
  const plans = wanted.flatMap((plan) => narrow(plan, (fault) => runner.isInjectable(fault)) ?? []);
  const results: PlanResult[] = [];
  for (const plan of plans) {
    const result = await runner.run(plan);
    if (result !== null) results.push(result);
  }
  const isSelected = (name: string) => only === null || only.includes(name);
  const findings = mergeFindings([
    ...results.flatMap((result) => result.findings),
    ...runner.faultFreeFindings.filter(({ fault }) => isSelected(fault)),
  ]);
  const hasFaults = results.some(({ injectedCounts }) => Object.keys(injectedCounts).length > 0);
  const hasWrites = runner.testable.some(
    // Only the clients that report their callers are checked for lost updates.
    ({ request, places }) => WRITE.test(request) && places.length > 0,
  );
  const isChecked =
    (hasWrites && isSelected(checkNames.lostUpdates)) || only?.includes(checkNames.tables) === true;
  const testable = new Set(runner.testable);
  const untestedFiles = new Set(
    faultFree.asked
      .flatMap((one) => (testable.has(one) ? [] : one.chain))
      .map((place) => splitPlace(place).file),
  );
  const isBroken = isMostlyBroken(faultFree);
  return {
    ...{ faultFree, results, findings, untestedFiles, isBroken },
    isComplete: results.length === plans.length && results.every(({ isComplete }) => isComplete),
    isMeaningful:
      !isBroken && (hasFaults || (isChecked && (plans.length === 0 || results.length > 0))),
  };
}

/** Runs all plans and checks on a test suite, and decides whether anything meaningful was tested. */
import { type Finding, mergeFindings } from './findings/finding.ts';
import { checkFirstRun } from './first-run.ts';
import { type PlanResult, PlanRunner } from './plan-runner.ts';
import { checkNames, narrow, type Plan } from './plans.ts';
import type { Progress } from './reports/progress.ts';
import type { Run } from './run.ts';
import type { SuiteOptions } from './suite-runner.ts';

export interface Investigation {
  readonly faultFree: Run | null;
  readonly results: readonly PlanResult[];
  readonly findings: readonly Finding[];
  /** False if the time budget or the limit on runs has cut the tests short. */
  readonly isComplete: boolean;
  /** True if a fault was injected, or a check was applied to a request of the application. */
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
    return { faultFree, results: [], findings: [], isComplete: false, isMeaningful: false };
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
  const hasWrites = runner.testable.some(({ request }) => WRITE.test(request));
  const isChecked =
    (hasWrites && isSelected(checkNames.lostUpdates)) || only?.includes(checkNames.tables) === true;
  return {
    ...{ faultFree, results, findings },
    isComplete: results.length === plans.length && results.every(({ isComplete }) => isComplete),
    isMeaningful: hasFaults || (isChecked && (plans.length === 0 || results.length > 0)),
  };
}

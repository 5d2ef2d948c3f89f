/**
 * Builds the `runs` array of `ringlet try --json`. It has one entry for each fault, even if several
 * faults shared a run.
 */
import { round } from '../terminal/output.ts';
import { WHOLE_RUN } from './cause-search.ts';
import type { PlanResult } from './plan-runner.ts';
import { type FaultKind, MIXED, type Plan } from './plans.ts';
import type { Run } from './run.ts';

/**
 * Returns the JSON entries for all requested faults.
 * @param wanted All requested plans (sets of faults that share a run), including those that were
 * skipped because their faults applied to no request.
 */
export function describeRuns(
  wanted: readonly Plan[],
  results: readonly PlanResult[],
  baseline: Run,
  repeat: (plan: Plan, only?: string) => string,
) {
  const met = { requestCount: baseline.met.requestCount, counts: {}, last: [] };
  const run: Run = { ...baseline, outcome: 'passed', met, asked: [] };
  return wanted.flatMap((plan) => {
    const kinds = plan.isByRequest ? plan.kinds : [null];
    return kinds.map((kind) => {
      const untested = { plan, run, failed: [], searched: [], findings: [], injectedCounts: {} };
      const result = resultOf(results, plan, kind) ?? untested;
      return { ...describeKind(result, kind), repeat: repeat(plan, kind?.name) };
    });
  });
}

/**
 * Returns the JSON entry for one fault of a plan, or for all of its faults together if `kind` is
 * `null`.
 */
function describeKind(result: PlanResult, kind: FaultKind | null) {
  const { plan, run, failed, findings } = result;
  const isAlone = kind === null || plan.kinds.length === 1;
  const found = findings.filter(({ suspect }) => isAlone || suspect.fault === kind.fault);
  const isFound = (test: string) => found.some(({ tests }) => tests.includes(test));
  const own = isAlone ? failed : failed.filter(isFound);
  const faults = faultsOf(plan, kind);
  const affected = run.asked.filter((one) => faults.some((fault) => one.met[fault] !== undefined));
  const isTimeout = run.outcome === 'timeout';
  return {
    fault: plan.name.startsWith(MIXED) ? MIXED : (kind?.name ?? plan.name),
    seed: plan.seed,
    options: kind?.options ?? plan.faults,
    outcome: isAlone || isTimeout ? run.outcome : own.length > 0 ? 'failed' : 'passed',
    failed: own.filter((name) => name !== WHOLE_RUN),
    lastLines: run.lastLines,
    metCount: injectedCountOf(result, kind),
    met: run.met.counts,
    requests: [...new Set(affected.map(({ request }) => request))],
    durationMs: round(run.durationMs, 0),
    logFile: run.logFile,
  };
}

function faultsOf(plan: Plan, kind: FaultKind | null) {
  return kind === null ? plan.kinds.map(({ fault }) => fault) : [kind.fault];
}

/**
 * Returns the number of requests that a fault was injected into. A `kind` of `null` means all
 * faults of the plan.
 */
export function injectedCountOf(
  { plan, run, injectedCounts }: PlanResult,
  kind: FaultKind | null,
): number {
  const total = faultsOf(plan, kind).reduce((sum, fault) => sum + (injectedCounts[fault] ?? 0), 0);
  // The sum is capped because a request with two injected faults is counted for each of them.
  return Math.min(total, run.met.requestCount);
}

/**
 * Finds the result for a fault. It matches by fault kind, because a plan may have run without the
 * faults that applied to no request.
 */
export function resultOf(
  results: readonly PlanResult[],
  plan: Plan,
  kind: FaultKind | null,
): PlanResult | undefined {
  if (kind === null) return results.find((one) => one.plan === plan);
  return results.find((one) => one.plan.isByRequest && one.plan.kinds.includes(kind));
}

/**
 * Returns the tests that failed with faults, but whose failure could not be reproduced with any
 * single fault.
 */
export function unexplainedIn({ searched, findings }: PlanResult): string[] {
  return searched.filter((test) => !findings.some(({ tests }) => tests.includes(test)));
}

/**
 * True if the test command as a whole failed with faults, and the failure could not be traced to a
 * call site.
 */
export function hasEndedBadly(result: PlanResult): boolean {
  return unexplainedIn(result).includes(WHOLE_RUN);
}

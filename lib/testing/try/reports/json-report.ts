/** Builds the output of `ringlet try --json`. */
import { round } from '../../../terminal/output.ts';
import { fixOf, titleOf } from '../findings/rules.ts';
import type { PlanResult } from '../plan-runner.ts';
import { type FaultKind, MIXED, type Plan } from '../plans.ts';
import { commandForPlan, type Invocation } from '../reproduction.ts';
import type { Run } from '../run.ts';
import { WHOLE_RUN } from '../test-names.ts';
import type { Outcome, ReportedFinding } from './outcome.ts';

/** @param folder The log directory. */
export function jsonOf(outcome: Outcome, invocation: Invocation, folder: string): object {
  const { faultFree, wanted, results, findings, verdict, isComplete, outdated } = outcome;
  const repeat = (plan: Plan, only?: string) => commandForPlan(invocation, plan, only);
  return {
    command: invocation.command,
    folder,
    verdict,
    isComplete,
    requestCount: faultFree?.met.requestCount ?? 0,
    failedBefore: faultFree?.failed ?? [],
    findings: findings.map(describeFinding),
    unexplained: results.flatMap(({ unexplained }) => unexplained),
    outdatedBaseline: outdated,
    runs: faultFree === null ? [] : describeRuns(wanted, results, faultFree, repeat),
  };
}

function describeFinding(finding: ReportedFinding): object {
  const { fault, rule, severity, place, request, error, tests, withFault, without } = finding;
  const { source, chain, repeat, acceptedBy, reportFile } = finding;
  return {
    ...{ fault, rule, severity, title: titleOf(finding), place, request },
    function: source?.functionName ?? '',
    code: source?.text ?? null,
    callChain: chain.map((one) => one.place),
    ...{ error, tests, withFault, without, fix: fixOf(finding), repeat },
    isAccepted: acceptedBy !== null,
    story: reportFile,
  };
}

/**
 * Returns one entry for each requested fault, even if several faults shared a run.
 * @param wanted All requested plans (sets of faults that share a run), including those that were
 * skipped because their faults applied to no request.
 */
function describeRuns(
  wanted: readonly Plan[],
  results: readonly PlanResult[],
  faultFree: Run,
  repeat: (plan: Plan, only?: string) => string,
) {
  const met = { requestCount: faultFree.met.requestCount, counts: {}, last: [] };
  const run: Run = { ...faultFree, outcome: 'passed', met, asked: [] };
  return wanted.flatMap((plan) => {
    const kinds = plan.isByRequest ? plan.kinds : [null];
    return kinds.map((kind) => {
      const untested = { plan, run, failed: [], findings: [], injectedCounts: {} };
      const result = resultOf(results, plan, kind) ?? untested;
      return { ...describeKind(result, kind), repeat: repeat(plan, kind?.name) };
    });
  });
}

/**
 * Returns the JSON entry for one fault of a plan, or for all of its faults together if `kind` is
 * `null`.
 */
function describeKind(
  result: Omit<PlanResult, 'unexplained' | 'isComplete'>,
  kind: FaultKind | null,
) {
  const { plan, run, failed, findings } = result;
  const isAlone = kind === null || plan.kinds.length === 1;
  const found = findings.filter(({ fault }) => isAlone || fault === kind.name);
  const isFound = (test: string) => found.some(({ tests }) => tests.includes(test));
  const own = isAlone ? failed : failed.filter(isFound);
  const faults = faultsOf(plan, kind);
  const affected = run.asked.filter((one) => faults.some((fault) => one.met[fault] !== undefined));
  const isTimeout = run.outcome === 'timeout';
  return {
    fault: plan.name.startsWith(MIXED) ? MIXED : (kind?.name ?? plan.name),
    seed: plan.seed,
    options: kind?.options ?? plan.faults,
    outcome: isTimeout ? run.outcome : own.length > 0 ? 'failed' : isAlone ? run.outcome : 'passed',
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
  { plan, run, injectedCounts }: Pick<PlanResult, 'plan' | 'run' | 'injectedCounts'>,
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

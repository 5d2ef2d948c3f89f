/** The runs of `ringlet try` as JSON: an entry for each fault, also if several shared a run. */
import { round } from '../terminal/output.ts';
import { WHOLE_RUN } from './cause-search.ts';
import type { PlanResult } from './plan-runner.ts';
import { type FaultKind, MIXED, type Plan } from './plans.ts';
import type { Run } from './run.ts';

/** @param wanted Also those that were not tried, because no request could meet their faults. */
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

/** @param kind `null`: all faults of the plan together. */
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

/** How many requests met a fault. */
export function injectedCountOf(
  { plan, run, injectedCounts }: PlanResult,
  kind: FaultKind | null,
): number {
  const total = faultsOf(plan, kind).reduce((sum, fault) => sum + (injectedCounts[fault] ?? 0), 0);
  // In a run with several faults a request may meet two of them, and counts for each.
  return Math.min(total, run.met.requestCount);
}

/** A plan may have been tried without those of its faults that no request could meet. */
export function resultOf(
  results: readonly PlanResult[],
  plan: Plan,
  kind: FaultKind | null,
): PlanResult | undefined {
  if (kind === null) return results.find((one) => one.plan === plan);
  return results.find((one) => one.plan.isByRequest && one.plan.kinds.includes(kind));
}

/** Tests that failed once, and not each time again with one of the faults. */
export function unexplainedIn({ searched, findings }: PlanResult): string[] {
  return searched.filter((test) => !findings.some(({ tests }) => tests.includes(test)));
}

/** Something is wrong, although nobody knows with which line. */
export function hasEndedBadly(result: PlanResult): boolean {
  return unexplainedIn(result).includes(WHOLE_RUN);
}

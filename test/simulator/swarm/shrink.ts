/**
 * Shrinks a failing plan to a minimal one that is easier to debug. Each step simplifies one field
 * and reruns the plan. The change is kept if the same invariant is still violated. Shrinking ends
 * when no step succeeds.
 *
 * @example
 * // 9 nodes, 30 sessions, 12 kinds of faults: I1 lost write
 * [...shrinking(plan, run, 200)].at(-1); // 3 nodes, 2 sessions, faults: ['wipe']
 *
 * Invariants:
 * 1. The shrunk plan violates the same invariant as the original.
 * 2. The result depends only on the plan, the results of `run`, and the budget.
 */

import { defaultLimits } from '../../../lib/core/config/limits.ts';
import { faultKinds, fitPlan, type Plan } from '../../../lib/simulator/model-host/plan/plan.ts';
import { type Move as ShrinkMove, shrinkSteps } from '../../../lib/simulator/shared/shrinker.ts';
import type { Violation } from './run-seed.ts';

/** The progress of shrinking after a run. */
export interface ShrinkProgress {
  /** The smallest plan so far that violates the same invariant. */
  readonly plan: Plan;
  /** The violation of that plan, or `null` if even the original plan passes. */
  readonly violation: Violation | null;
  /** The number of runs so far. */
  readonly tried: number;
}

/** Runs a plan and returns its violation, or `null` if it passes. */
export type RunPlan = (plan: Plan) => Violation | null;

/**
 * Shrinks a failing plan. It yields after every run, so that callers can show progress or stop
 * early.
 * @param budget The maximum number of runs, including that of the original plan. It must be at
 * least 1.
 */
export function* shrinking(
  plan: Plan,
  run: RunPlan,
  budget: number,
): Generator<ShrinkProgress, void> {
  const violation = run(plan);
  yield { plan, violation, tried: 1 };
  if (violation === null) return;
  const state = { best: plan, found: violation, tried: 1 };
  const steps = shrinkSteps(state, moves.map(repeated), budget);
  for (let step = steps.next(); !step.done; ) {
    const found = run(step.value);
    step = steps.next(found?.checker === violation.checker ? found : null);
    yield { plan: state.best, violation: state.found, tried: state.tried };
  }
}

/** A simplification that preserves the failure is repeated, because it may shrink the plan further. */
function repeated(move: Move): ShrinkMove<Plan, Violation> {
  return function* (state) {
    for (let next = move(state.best, state.found); next !== null && (yield next); )
      next = move(state.best, state.found);
  };
}

/**
 * One way to simplify a plan. It returns the simpler plan, or `null` if it would change nothing.
 */
type Move = (plan: Plan, violation: Violation) => Plan | null;

/**
 * The simplifications in the order in which they are tried. Those that speed up later runs come
 * first.
 */
const moves: readonly Move[] = [
  (plan, { timeMs }) => changed(plan, { durationMs: Math.min(plan.durationMs, Math.ceil(timeMs)) }),
  set({ rounds: 1 }),
  lower('durationMs', 1, 1 / 2),
  set({ faults: [] }),
  ...faultKinds.map(without),
  set({ buggify: false }),
  set({ zones: 0 }),
  set({ unevenZones: false }),
  ...downTo('nodes', 1),
  ...downTo('n', 1),
  ...downTo('threads', 1),
  ...downTo('sessions', 1),
  ...downTo('clients', 1),
  ...downTo('keys', 1),
  ...downTo('buckets', 1),
  lower('operationsPerSecond', 1, 1 / 2),
  when(({ faults }) => faults.length > 0, lower('faultsPerSecond', 0, 1 / 2)),
  set({ scheduler: 'ordered' }),
  ...downTo('changePoints', 0).map((move) =>
    when(({ scheduler }) => scheduler === 'priority', move),
  ),
  when(({ faults }) => faults.includes('delay'), set({ latencyMs: 0 })),
  when(({ durability }) => durability === 'full', set({ syncMs: 0 })),
  set({ deleteShare: 0 }),
  set({ blindShare: 0 }),
  set({ staleShare: 0 }),
  set({ setShare: 0 }),
  set({ ownQuorumShare: 0 }),
  set({ sessionShare: 0 }),
  set({ burstMs: 0 }),
  set({ pr: 0 }),
  set({ pw: 0 }),
  (plan) => changed(plan, { dw: plan.w }),
  set({ readRepairSample: 0 }),
  set({ valueBytes: 8 }),
  set({ partitions: 8 }),
  set({ siblingCountMax: defaultLimits.siblingCountMax }),
  set({ turnCountMax: defaultLimits.turnCountMax }),
  set({ mailboxCountMax: defaultLimits.mailboxCountMax }),
  set({ coordinatorCountMax: defaultLimits.coordinatorCountMax }),
  set({ clientSentCountMax: defaultLimits.clientSentCountMax }),
  set({ clientHeldCountMax: defaultLimits.clientHeldCountMax }),
  set({ hintCountMax: defaultLimits.hintCountMax }),
  set({ hintBytesMax: defaultLimits.hintBytesMax }),
  set({ handoffCountMax: defaultLimits.handoffCountMax }),
  set({ syncCountMax: defaultLimits.syncCountMax }),
  set({ collectCountMax: defaultLimits.collectCountMax }),
  set({ spentCountMax: defaultLimits.spentCountMax }),
  lower('durationMs', 1, 7 / 8),
];

/**
 * Returns the plan with these fields overridden and the rest adjusted to fit, or `null` if nothing
 * changed.
 */
function changed(plan: Plan, fields: Partial<Plan>): Plan | null {
  const fitted = fitPlan({ ...plan, ...fields });
  return JSON.stringify(fitted) === JSON.stringify(plan) ? null : fitted;
}

function set(fields: Partial<Plan>): Move {
  return (plan) => changed(plan, fields);
}

/**
 * Restricts a simplification to the plans that satisfy `condition`, because it has no effect on
 * other plans.
 */
function when(condition: (plan: Plan) => boolean, move: Move): Move {
  return (plan, violation) => (condition(plan) ? move(plan, violation) : null);
}

function without(kind: Plan['faults'][number]): Move {
  return (plan) => changed(plan, { faults: plan.faults.filter((other) => other !== kind) });
}

type NumericField = {
  [Name in keyof Plan]-?: Plan[Name] extends number ? Name : never;
}[keyof Plan];

/**
 * Returns four simplifications that lower a numeric field of the plan toward `least`. They move the
 * field all the way, half of the way, a quarter of the way, and by one.
 */
function downTo(name: NumericField, least: number): Move[] {
  const step: Move = (plan) =>
    plan[name] > least ? changed(plan, { [name]: plan[name] - 1 }) : null;
  return [lower(name, least, 0), lower(name, least, 1 / 2), lower(name, least, 3 / 4), step];
}

/**
 * Returns a simplification that lowers a field of the plan to the given fraction of its distance
 * from `least`.
 */
function lower(name: NumericField, least: number, fraction: number): Move {
  return (plan) => {
    const value = least + Math.floor((plan[name] - least) * fraction);
    return value < plan[name] ? changed(plan, { [name]: value }) : null;
  };
}

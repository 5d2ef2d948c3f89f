/**
 * Shrinking makes a plan that fails smaller, so that a person can understand the failure. Each step
 * makes one field simpler and runs the plan again. If the same invariant still breaks, the field
 * stays simple. That goes on until no step succeeds.
 *
 * @example
 * // 9 nodes, 30 sessions, 12 kinds of faults: I1 lost write
 * [...shrinking(plan, run, 200)].at(-1); // 3 nodes, 2 sessions, faults: ['wipe']
 *
 * Invariants:
 * 1. The smaller plan breaks the same invariant as the first one.
 * 2. The result depends only on the plan, on the results of `run`, and on the budget.
 */
import { defaultLimits } from '../../core/config/limits.ts';
import { faultKinds, fitPlan, type Plan } from '../plan/plan.ts';
import type { Violation } from './run-seed.ts';

/** The state of a search. */
export interface ShrinkProgress {
  /** The smallest plan so far that fails in the same way. */
  readonly plan: Plan;
  /** How it fails; `null` if not even the first plan fails. */
  readonly violation: Violation | null;
  /** Runs so far. */
  readonly tried: number;
}

/** Runs a plan. @returns what it found, `null` if nothing */
export type RunPlan = (plan: Plan) => Violation | null;

/**
 * Makes a plan smaller, step by step. Yields after every run, so that callers can show progress or
 * stop early.
 *
 * @param budget The most runs, the first one of the plan itself included. At least 1.
 */
export function* shrinking(
  plan: Plan,
  run: RunPlan,
  budget: number,
): Generator<ShrinkProgress, void> {
  let tried = 1;
  let violation = run(plan);
  yield { plan, violation, tried };
  if (violation === null) return;
  const { checker } = violation;
  const known = new Set([JSON.stringify(plan)]);
  let isSmaller = true;
  while (isSmaller) {
    isSmaller = false;
    for (const move of moves) {
      // A move that succeeded may succeed again.
      for (let isGood = true; isGood; ) {
        const candidate: Plan | null = move(plan, violation);
        if (candidate === null || isKnown(candidate, known)) break;
        if (tried === budget) return;
        tried++;
        const found = run(candidate);
        isGood = found?.checker === checker;
        if (isGood) [plan, violation, isSmaller] = [candidate, found!, true];
        yield { plan, violation, tried };
      }
    }
  }
}

/** True if the plan was tried before. Remembers it. */
function isKnown(plan: Plan, known: Set<string>): boolean {
  const count = known.size;
  return known.add(JSON.stringify(plan)).size === count;
}

/** One way to make a plan simpler. @returns `null` if the plan is that simple already */
type Move = (plan: Plan, violation: Violation) => Plan | null;

/** The moves in the order in which they are tried: first those that make all later runs quicker. */
const moves: readonly Move[] = [
  (plan, { timeMs }) => changed(plan, { durationMs: Math.min(plan.durationMs, Math.ceil(timeMs)) }),
  set({ rounds: 1 }),
  lower('durationMs', 1, 1 / 2),
  set({ faults: [] }),
  ...faultKinds.map(without),
  set({ buggify: false }),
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

/** The plan with other fields, made to fit them; `null` if nothing has changed. */
function changed(plan: Plan, fields: Partial<Plan>): Plan | null {
  const fitted = fitPlan({ ...plan, ...fields });
  return JSON.stringify(fitted) === JSON.stringify(plan) ? null : fitted;
}

function set(fields: Partial<Plan>): Move {
  return (plan) => changed(plan, fields);
}

/** A move that is tried only where it has an effect. */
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
 * Moves that lower a field: to its least value; by half, or by a quarter, of what is above that; by
 * one.
 */
function downTo(name: NumericField, least: number): Move[] {
  const step: Move = (plan) =>
    plan[name] > least ? changed(plan, { [name]: plan[name] - 1 }) : null;
  return [lower(name, least, 0), lower(name, least, 1 / 2), lower(name, least, 3 / 4), step];
}

/** Lowers a field so that only a share is left of what is above its least value. */
function lower(name: NumericField, least: number, fraction: number): Move {
  return (plan) => {
    const value = least + Math.floor((plan[name] - least) * fraction);
    return value < plan[name] ? changed(plan, { [name]: value }) : null;
  };
}

/**
 * Performance goals. A goal is a lower or upper bound for a benchmark result, and this module
 * checks results against their goals.
 */
import { formatFigure } from './measurement.ts';

interface Subject {
  readonly name: string;
  readonly what: string;
  /**
   * The process's JIT warm-up state, for results that are measured both before and after warm-up.
   */
  readonly state?: 'first seconds' | 'warmed up';
}

/** A lower or upper bound for the benchmark result with the same name. */
export type Goal = Subject & ({ readonly atLeast: number } | { readonly atMost: number });

/** A measured value, its goal, and whether the value meets the goal. */
export interface GoalCheck extends Subject {
  /** The measured value, or NaN (`null` in JSON) if it was not measured. */
  readonly value: number;
  readonly goal: number;
  readonly isAtLeast: boolean;
  readonly isMet: boolean;
  readonly verdict: 'reached' | 'missed' | 'not measured';
}

export function checkGoal(goal: Goal, value: number): GoalCheck {
  const isAtLeast = 'atLeast' in goal;
  const limit = isAtLeast ? goal.atLeast : goal.atMost;
  const isMet = isAtLeast ? value >= limit : value <= limit;
  const verdict = Number.isNaN(value) ? 'not measured' : isMet ? 'reached' : 'missed';
  const { name, what, state } = goal;
  return { name, what, ...(state && { state }), value, goal: limit, isAtLeast, isMet, verdict };
}

/** Formats checked goals as table rows, starting with a header row. */
export function goalTable(goals: readonly GoalCheck[]): string[][] {
  return [
    ['figure', 'measured', 'goal', 'result'],
    ...goals.map(({ what, state, value, goal, isAtLeast, verdict }) => [
      state === undefined ? what : `${what} (${state})`,
      Number.isNaN(value) ? '' : formatFigure(value),
      `${isAtLeast ? 'at least' : 'at most'} ${formatFigure(goal)}`,
      verdict,
    ]),
  ];
}

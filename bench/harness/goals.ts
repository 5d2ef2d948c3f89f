/** Goals: what figures should be, and whether they are. */
import { formatFigure } from './measurement.ts';

interface Subject {
  readonly name: string;
  readonly what: string;
  /** For figures that are measured in both states of a process. */
  readonly state?: 'first seconds' | 'warmed up';
}

/** A goal for the figure of this name: a least or a greatest value. */
export type Goal = Subject & ({ readonly atLeast: number } | { readonly atMost: number });

/** A figure beside its goal. */
export interface GoalCheck extends Subject {
  /** NaN, which is `null` in JSON: not measured. */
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

/** The goals as a table with a head. */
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

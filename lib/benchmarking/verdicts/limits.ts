/** The limits of `--max-errors` and `--max-stale`. */

import { formatShare } from '../plan/descriptions.ts';
import type { BenchPlan } from '../plan/plan.ts';
import type { SideRun } from '../run/measurement.ts';

/** A check that a side failed. */
export interface Violation {
  readonly label: string;
  /** A short phrase for the table of results. */
  readonly reason: string;
  readonly message: string;
}

/** Returns a violation for each limit that a run exceeds. */
export function violationsOf(
  { errorShareMax, staleShareMax }: BenchPlan,
  run: SideRun,
): Violation[] {
  const staleShare = run.consistency?.staleShare ?? 0;
  const { operations, errors, late, notStarted } = run;
  const missed = `operations failed${late + notStarted > 0 ? ', were late or were never sent' : ''}`;
  const limits = [
    [
      (errors + late + notStarted) / (operations + notStarted),
      errorShareMax,
      missed,
      '--max-errors',
      errors > 0 || late === 0 ? 'errors' : 'late',
    ],
    [staleShare, staleShareMax, 'reads were stale', '--max-stale', 'stale reads'],
  ] as const;
  return limits.flatMap(([share, limit, what, flag, reason]) => {
    if (limit === null || !(share > limit)) return [];
    const message = `${formatShare(share)} of the ${what}, but ${flag} allows ${formatShare(limit)}.`;
    return { label: run.label, reason, message };
  });
}

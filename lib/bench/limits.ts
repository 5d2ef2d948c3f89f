/** The limits of `--max-errors` and `--max-stale`. */
import type { BenchPlan } from './plan.ts';
import { formatShare } from './report/descriptions.ts';
import type { SideRun } from './results.ts';

/** Returns a sentence for each limit that a run exceeds. */
export function violationsOf({ errorShareMax, staleShareMax }: BenchPlan, run: SideRun): string[] {
  const limits = [
    [run.errors / run.operations, errorShareMax, 'operations failed', '--max-errors'],
    [run.consistency?.staleShare ?? 0, staleShareMax, 'reads were stale', '--max-stale'],
  ] as const;
  return limits.flatMap(([share, limit, what, flag]) =>
    limit !== null && share > limit
      ? [
          `${run.label}: ${formatShare(share)} of the ${what}, but ${flag} allows ${formatShare(limit)}.`,
        ]
      : [],
  );
}

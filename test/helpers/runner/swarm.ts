/** Readable failure reports for simulator tests. */
import type { SeedReport } from '../../simulator/swarm/run-seed.ts';

/**
 * Formats a run's invariant violation with the command that reproduces it, or returns `null` if
 * there is none.
 */
export function describeViolation({ plan, violation, fingerprint }: SeedReport): string | null {
  if (violation === null) return null;
  const { checker, message, step, timeMs, story } = violation;
  return [
    `${checker}  seed=${plan.seed}  step=${step}  time=${timeMs.toFixed(3)} ms`,
    `  ${message}`,
    ...story.map((line) => `  | ${line}`),
    `  fingerprint=${fingerprint}`,
    `  reproduce: npm run ringlet -- sim --seed ${plan.seed}`,
    `  plan: ${JSON.stringify(plan)}`,
  ].join('\n');
}

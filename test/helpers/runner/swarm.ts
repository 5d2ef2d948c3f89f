/**
 * Helpers for simulator tests: readable failure reports, and a seed derived from the current
 * commit.
 */
import { execFileSync } from 'node:child_process';
import type { SeedReport } from '../../../lib/sim/swarm/run-seed.ts';

/** The fallback seed when there is no commit, such as in an unpacked archive. */
const FIXED_SEED = 1;

/**
 * Returns a 32-bit seed derived from the commit hash, so that each commit tests different cases and
 * a rerun repeats them.
 */
export function commitSeed(): number {
  try {
    const output = execFileSync('git', ['rev-parse', 'HEAD'], {
      encoding: 'utf8',
      stdio: ['ignore', 'pipe', 'ignore'],
    });
    const commit = output.trim();
    return /^[0-9a-f]{40}$/.test(commit) ? Number.parseInt(commit.slice(0, 8), 16) : FIXED_SEED;
  } catch {
    return FIXED_SEED;
  }
}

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

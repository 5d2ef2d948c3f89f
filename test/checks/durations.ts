/**
 * The committed CPU time of each check, in seconds on a slow machine with two cores. Selection uses
 * these figures instead of a clock, so that a commit selects the same checks on every machine.
 */
import fs from 'node:fs';
import type { Check } from './check.ts';

const FILE = new URL('./durations.json', import.meta.url);

/** The estimates for checks that have not been measured yet. */
const DEFAULT_SECONDS = { tests: 5, mutant: 5, command: 300 };

/** The speeds of two machines are compared only on at least this much CPU time. */
const CALIBRATION_SECONDS_MIN = 100;

export type Durations = Readonly<Record<string, number>>;

export const durations: Durations = JSON.parse(fs.readFileSync(FILE, 'utf8'));

export function secondsOf({ name, kind }: Check): number {
  return durations[name] ?? DEFAULT_SECONDS[kind];
}

export function totalSecondsOf(checks: readonly Check[]): number {
  return checks.reduce((sum, check) => sum + secondsOf(check), 0);
}

/**
 * Merges measurements into the earlier durations, and drops the checks that no longer exist. It
 * converts them to the speed of the earlier machine, because a fast one would enlarge every tier.
 * @throws {Error} if too few checks were measured to compare the machines
 */
export function mergeDurations(
  names: readonly string[],
  earlier: Durations,
  measured: Durations,
): Durations {
  const common = names.filter((name) => name in earlier && name in measured);
  const sumOf = (figures: Durations) => common.reduce((sum, name) => sum + figures[name]!, 0);
  if (sumOf(earlier) < CALIBRATION_SECONDS_MIN || sumOf(measured) === 0) {
    throw new Error('Too few checks have been measured. Run the whole tier on Linux first.');
  }
  const scale = sumOf(earlier) / sumOf(measured);
  const entries = names.toSorted().flatMap((name) => {
    const seconds = name in measured ? measured[name]! * scale : earlier[name];
    return seconds === undefined ? [] : [[name, Number(seconds.toPrecision(2))] as const];
  });
  return Object.fromEntries(entries);
}

export function saveDurations(figures: Durations): void {
  fs.writeFileSync(FILE, `${JSON.stringify(figures, null, 2)}\n`);
}

/**
 * Selects the rotating checks that `.ci/run` adds to its fixed ones: this round's share of the
 * rotation, and as many of the affected checks as fit into a budget of CPU time.
 *
 * Invariant: the selection depends only on the checkout, and never on the machine or the time.
 */
import { areas } from './areas.ts';
import { type Check, startsWithAny, words } from './check.ts';
import { durations, secondsOf } from './durations.ts';

/** The number of rounds in which the rotation selects every check once. */
export const ROTATION_ROUNDS = 12;

/** The budget of the affected checks, in the seconds of `durations.json`. */
const SECONDS_PER_AREA = 800;
const SECONDS_MAX = 1600;

/** The area of the files that the table does not cover. */
const EVERYTHING = 'everything';

export interface Selection {
  readonly changedAreas: readonly string[];
  readonly rotation: readonly Check[];
  readonly affected: readonly Check[];
  /** The affected checks that do not fit into the budget. */
  readonly overBudget: readonly Check[];
  readonly unaffected: readonly Check[];
}

const pathsByLength = Object.entries(areas)
  .flatMap(([area, { paths }]) => words(paths).map((prefix) => ({ area, prefix })))
  .sort((a, b) => b.prefix.length - a.prefix.length);

export function areaOf(file: string): string | undefined {
  return pathsByLength.find(({ prefix }) => file.startsWith(prefix))?.area;
}

/** @param changed The changed files, or `null` if they are unknown. */
export function selectRotating(
  checks: readonly Check[],
  changed: readonly string[] | null,
  round: number,
): Selection {
  const candidates = checks.filter(({ tier }) => tier === 'rotating');
  const rotation = rotationOf(candidates, round);
  const fileCounts = changed === null ? new Map([[EVERYTHING, 1]]) : countByArea(changed, checks);
  const ranked = candidates
    .filter((check) => !rotation.includes(check))
    .map((check) => ({ check, ...closenessOf(check, changed ?? [], fileCounts) }))
    .sort((a, b) => a.rank - b.rank || a.secondsPerFile - b.secondsPerFile);

  const areaCount = fileCounts.has(EVERYTHING) ? Infinity : Math.max(1, fileCounts.size);
  let budget = Math.min(SECONDS_MAX, areaCount * SECONDS_PER_AREA);
  const [affected, overBudget, unaffected]: [Check[], Check[], Check[]] = [[], [], []];
  for (const { check, rank } of ranked) {
    if (rank === Rank.Unrelated && !fileCounts.has(EVERYTHING)) {
      unaffected.push(check);
    } else if (secondsOf(check) > budget) {
      overBudget.push(check);
    } else {
      affected.push(check);
      budget -= secondsOf(check);
    }
  }
  return {
    changedAreas: [...fileCounts.keys()].sort(),
    rotation,
    affected,
    overBudget,
    unaffected,
  };
}

/**
 * Divides the checks into shares of equal duration, and returns that of a round. Checks without a
 * duration are assigned last, so that adding one does not move the others.
 */
function rotationOf(checks: readonly Check[], round: number): Check[] {
  const shares = Array.from({ length: ROTATION_ROUNDS }, (): Check[] => []);
  const totals = shares.map(() => 0);
  const measured = ({ name }: Check) => durations[name] ?? -1;
  for (const check of checks.toSorted((a, b) => measured(b) - measured(a))) {
    const shortest = totals.indexOf(Math.min(...totals));
    shares[shortest]!.push(check);
    totals[shortest]! += secondsOf(check);
  }
  return shares[round % ROTATION_ROUNDS]!;
}

/** Counts the changed files of each area that has checks. */
function countByArea(changed: readonly string[], checks: readonly Check[]): Map<string, number> {
  const inputs = checks.flatMap((check) => check.inputs);
  const counts = new Map<string, number>();
  for (const file of changed.filter((name) => !name.endsWith('.test.ts'))) {
    const area = areaOf(file) ?? (startsWithAny(file, inputs) ? null : EVERYTHING);
    if (area !== null && areas[area]?.checks !== '') counts.set(area, (counts.get(area) ?? 0) + 1);
  }
  return counts;
}

const Rank = { ChangedInput: 0, ChangedArea: 1, Mutant: 2, Unrelated: 3 } as const;

/**
 * Ranks a check for the budget. Mutants come after the other affected checks, because they find weak
 * tests rather than bugs. Within a rank, the checks that cost the least for each changed file win.
 */
function closenessOf(
  check: Check,
  changed: readonly string[],
  fileCounts: ReadonlyMap<string, number>,
): { rank: number; secondsPerFile: number } {
  let fileCount = changed.filter((file) => startsWithAny(file, check.inputs)).length;
  const inputRank = check.kind === 'mutant' ? Rank.Mutant : Rank.ChangedInput;
  const hasChangedInput = fileCount > 0;
  for (const [area, count] of fileCounts) {
    if (startsWithAny(check.name, words(areas[area]?.checks ?? ''))) fileCount += count;
  }
  const rank = hasChangedInput ? inputRank : fileCount > 0 ? Rank.ChangedArea : Rank.Unrelated;
  return { rank, secondsPerFile: secondsOf(check) / Math.max(1, fileCount) };
}

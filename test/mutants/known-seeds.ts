/**
 * The seeds that detected the mutants in an earlier run. They only change the order of the search:
 * if a known seed no longer detects its mutant, the other seeds of the budget are tried.
 */
import fs from 'node:fs';
import type { Mutant } from './mutant.ts';

const file = new URL('./known-seeds.json', import.meta.url);
const knownSeeds: Record<string, number> = JSON.parse(fs.readFileSync(file, 'utf8'));

/** Returns all seeds of the mutant's budget, starting with the known one. */
export function seedsOf({ id, seedCountMax }: Mutant): number[] {
  const seeds = Array.from({ length: seedCountMax }, (_, index) => index + 1);
  const rank = (seed: number): number => (seed === knownSeeds[id] ? 0 : seed);
  return seeds.sort((a, b) => rank(a) - rank(b));
}

/** Updates the seeds of the given mutants. Seed 1 needs no entry, because it is the default. */
export function saveSeeds(seedsById: Readonly<Record<string, number>>): void {
  const entries = Object.entries({ ...knownSeeds, ...seedsById }).filter(([, seed]) => seed > 1);
  fs.writeFileSync(file, `${JSON.stringify(Object.fromEntries(entries.sort()), null, 2)}\n`);
}

/** A check is the unit that the runner selects, measures and records: tests, a mutant or a command. */
import type { TestSelection } from '../together/batch.ts';

/**
 * The first tier that runs a check. Each tier includes the earlier ones.
 *
 * - `quick`: `npm test`.
 * - `ci`: every `.ci/run`.
 * - `rotating`: `.ci/run`, if a change affects the check or the rotation selects it.
 * - `release`: `.ci/release`.
 */
export type Tier = 'quick' | 'ci' | 'rotating' | 'release';

/**
 * A resource that only one job may use at a time. A mount namespace keeps the file systems of other
 * jobs in use, and the examples in the manual listen on fixed ports.
 */
export type Lock = 'mounts' | 'ports';

interface Common {
  readonly name: string;
  readonly tier: Tier;
  /** The files and directories whose changes affect the check, in addition to those of its areas. */
  readonly inputs: readonly string[];
  readonly lock?: Lock | undefined;
}

export interface TestCheck extends Common {
  readonly kind: 'tests';
  readonly tests: Omit<TestSelection, 'name'>;
  /** True if the file cannot share its process with other files. */
  readonly isIsolated: boolean;
  /** The page whose examples the check runs. It does not depend on the other pages. */
  readonly page?: string;
}

export interface MutantCheck extends Common {
  readonly kind: 'mutant';
  readonly id: string;
}

export interface CommandCheck extends Common {
  readonly kind: 'command';
  readonly argv: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  /** The checks that must pass before this one starts. Selecting it selects them too. */
  readonly needs?: readonly string[];
  /** True if the command needs all cores, so that no other job may run beside it. */
  readonly isExclusive?: boolean;
  /** True if the command can read every file of the checkout. */
  readonly readsAll?: boolean;
  /** True if a larger check of the release tier does the same work, so that a release omits this one. */
  readonly isSample?: boolean;
}

export type Check = TestCheck | MutantCheck | CommandCheck;

export function startsWithAny(text: string, prefixes: readonly string[]): boolean {
  return prefixes.some((prefix) => text.startsWith(prefix));
}

/** Splits a list that is separated by white space. */
export function words(text: string): string[] {
  return text.match(/\S+/g) ?? [];
}

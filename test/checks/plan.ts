/** Decides which checks a run includes, from its tier, its options and the earlier results. */
import { suggestion } from '../../lib/core/base/suggestion.ts';
import { nameOfPath } from './catalog.ts';
import type { Check, Tier } from './check.ts';
import type { Checkout } from './checkout.ts';
import { PACK } from './commands.ts';
import type { Results } from './results.ts';
import { selectRotating } from './selection.ts';

export interface PlanOptions {
  readonly tier: Exclude<Tier, 'rotating'>;
  readonly only?: readonly string[];
  readonly failed?: boolean;
  readonly uncommitted?: boolean;
}

/** Groups of checks, by the reason why they are included or omitted. */
export type Groups = Record<string, readonly Check[]>;

export interface Plan {
  readonly included: Groups;
  readonly omitted: Groups;
  /** A sentence that says what the selection is based on. */
  readonly basis?: string;
}

export interface State {
  readonly checks: readonly Check[];
  readonly checkout: Pick<Checkout, 'round' | 'changesSince'>;
  readonly results: Results;
  /** The fingerprint of each check by its name. It is empty outside a release, and without git. */
  readonly fingerprints: ReadonlyMap<string, string>;
}

export function hasPassed({ name }: Check, { results, fingerprints }: State): boolean {
  return results.hasPassed(name, fingerprints.get(name));
}

/** Returns the checks that a release needs. One of them runs all checks of the quick tier. */
export function releaseChecks(checks: readonly Check[]): Check[] {
  return checks.filter(
    (check) => check.tier !== 'quick' && !(check.kind === 'command' && check.isSample),
  );
}

/** @throws {Error} if a name in `only` matches no check */
export function planRun(options: PlanOptions, state: State): Plan {
  const { checks } = state;
  const plan =
    options.only || options.failed
      ? { included: { Requested: requested(options, state) }, omitted: {} }
      : planTier(options, state);
  const included = new Set(Object.values(plan.included).flat());
  const needs = [...included].flatMap((check) => (check.kind === 'command' && check.needs) || []);
  // The package is always packed again, because another build may have replaced its files.
  const dependencies = checks
    .filter((check) => needs.includes(check.name) && !included.has(check))
    .filter((check) => check.name === PACK || !hasPassed(check, state));
  return { ...plan, included: { ...plan.included, 'Needed by other checks': dependencies } };
}

function requested({ tier, only, failed }: PlanOptions, { checks, results }: State): Check[] {
  const named = new Set(only?.flatMap((name) => findChecks(nameOfPath(name), checks)) ?? checks);
  const hasFailed = ({ name }: Check) =>
    results.statusOf(name) === 'failed' ||
    // A release resumes its unfinished checks by default, and does not accept skipped ones.
    results.statusOf(name) === (tier === 'release' ? 'skipped' : 'unfinished');
  return checks.filter((check) => named.has(check) && (!failed || hasFailed(check)));
}

/** Returns the check with this name and its parts, or else the checks whose names start with it. */
function findChecks(wanted: string, checks: readonly Check[]): Check[] {
  if (wanted === '') throw new Error('--only needs the name of a check, or the start of one.');
  const names = checks.map(({ name }) => name);
  const isExact = names.includes(wanted);
  const found = checks.filter(({ name }) => `${name}:`.startsWith(isExact ? `${wanted}:` : wanted));
  if (found.length > 0) return found;
  const advice = suggestion(wanted, names) || '--list prints the names of a tier.';
  throw new Error(`No check has a name that starts with "${wanted}". ${advice}`);
}

function planTier({ tier, uncommitted }: PlanOptions, state: State): Plan {
  const { checks, checkout } = state;
  const inTier = (wanted: Tier) => checks.filter((check) => check.tier === wanted);
  switch (tier) {
    case 'quick': {
      const changed = (uncommitted && checkout.changesSince('HEAD')) || [];
      const edited = releaseChecks(checks).filter(
        (check) => check.kind === 'tests' && changed.includes(check.tests.file),
      );
      return {
        included: { 'Quick checks': inTier('quick'), 'Uncommitted test files': edited },
        omitted: {},
      };
    }
    case 'ci': {
      const { number, base } = checkout.round;
      const changed = checkout.changesSince(base);
      const selection = selectRotating(checks, changed, number);
      const changes =
        changed === null
          ? `This clone lacks the base commit ${base}, so every check counts as affected.`
          : `Files changed since ${base.slice(0, 9)}: ${changed.length}. Areas: ${selection.changedAreas.join(', ') || 'none'}.`;
      return {
        basis: `This is round ${number}. ${changes}\nIf that includes earlier work, start a new round with .ci/run --next-round.`,
        included: {
          'Part of every run': inTier('ci'),
          'Selected by the rotation': selection.rotation,
          'Affected by the changes': selection.affected,
        },
        omitted: {
          'affected, but over the budget': selection.overBudget,
          'not affected': selection.unaffected,
          'release only': inTier('release'),
        },
      };
    }
    case 'release': {
      const all = releaseChecks(checks);
      const remaining = all.filter((check) => !hasPassed(check, state));
      return {
        basis: `${all.length - remaining.length} of ${all.length} checks have already passed with their current inputs.`,
        included: { Remaining: remaining },
        omitted: {},
      };
    }
  }
}

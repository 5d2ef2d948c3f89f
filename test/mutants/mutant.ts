/** The definition of a mutant. */

import type { Change } from '../../bench/harness/source-changes.ts';
import type { Plan } from '../../lib/simulator/model-host/plan/plan.ts';
import type { HostPlan } from '../helpers/real-host/host-plan.ts';

/** Selects the AVA tests of one file whose titles contain `title`. */
export interface NamedTest {
  readonly file: string;
  readonly title: string;
}

export interface Mutant {
  readonly id: string;
  /** A one-sentence description of the bug. */
  readonly bug: string;
  /**
   * The invariants that may detect the mutant, such as `I1`. The first is the one that it targets,
   * and the rest are others that it also violates.
   */
  readonly checkers: readonly [string, ...string[]];
  readonly changes: readonly Change[];
  /** Plan overrides with which most seeds expose the bug. */
  readonly plan?: Partial<Plan>;
  /** True if the bug is detected only by running a seed twice and comparing the runs. */
  readonly isRunTwice?: boolean;
  /** If true, the bulk run of each seed must detect the bug, instead of its main run. */
  readonly isBulk?: boolean;
  /** If this is set, the sweep on the real host must detect the bug, with these overrides of its plans. */
  readonly hostPlan?: Partial<HostPlan>;
  /**
   * The script in `test/scenario/` whose output the bug changes. It is for bugs that random faults
   * rarely or never trigger.
   */
  readonly scenario?: string;
  /**
   * The durability level at which the power-loss test detects the bug. It is for bugs in the real
   * store, which the simulator does not run. See `test/helpers/store/power-losses.ts`.
   */
  readonly powerCuts?: 'full' | 'normal';
  /** The test that must fail with the bug and pass without it. Its checker is `test`. */
  readonly test?: NamedTest;
}

/** Returns the name by which mutants refer to a checker, such as `I4` for `I4 convergence`. */
export function invariantOf(checker: string): string {
  return checker.split(' ')[0]!;
}

type Replacement = [file: string, replace: string, by?: string];

/** Returns a function that defines the mutants of one test file. */
export function detectedIn(name: string) {
  return (id: string, bug: string, title: string, ...changes: Replacement[]): Mutant => ({
    id,
    bug,
    checkers: ['test'],
    changes: changes.map(([file, replace, by = '']) => ({ file, replace, by })),
    test: { file: `test/${name}.test.ts`, title },
  });
}

/** Defines a mutant that the workload of an invariant detects on the real host. */
export function sweptOnHost(
  id: string,
  bug: string,
  invariant: string,
  hostPlan: Partial<HostPlan>,
  ...changes: Replacement[]
): Mutant {
  const replacements = changes.map(([file, replace, by = '']) => ({ file, replace, by }));
  return { id, bug, checkers: [invariant], hostPlan, changes: replacements };
}

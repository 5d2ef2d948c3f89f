/** The options of a trial of the cost benchmark, and the sides that the trial compares. */
import { profilingFlags } from '../stages/run-stage.ts';
import { type Checkout, labels } from '../stages/sides.ts';
import type { Case, CaseName } from './cases.ts';
import type { SideSetup } from './side.ts';
import type { Store } from './side-process.ts';

export interface TrialOptions {
  readonly name: CaseName;
  readonly definition: Case;
  /** The checkouts to measure, with this one last. */
  readonly checkouts: readonly (readonly [label: string, checkout: Checkout])[];
  /** Further options for `Cluster.open`. */
  readonly clusterOptions: object;
  readonly hasFloor: boolean;
  /** The number of measured rounds. */
  readonly rounds: number;
  readonly countsSteps: boolean;
  /** The directory in which each thread of this checkout's side writes a CPU profile. */
  readonly profileDirectory?: string | undefined;
}

/** Returns the sides of a trial. The first side is the baseline. */
export function sidesOf(options: TrialOptions): SideSetup[] {
  const { definition, checkouts, clusterOptions, countsSteps, profileDirectory } = options;
  const { baselineSize } = definition;
  const counting = countsSteps ? [`--import=${import.meta.resolve('./call-counts.ts')}`] : [];
  const side = (label: string, store: Store, size = definition.size): SideSetup => ({
    label,
    store,
    parameters: { ...definition, size },
    execArgv: label === labels.own ? [...counting, ...profilingFlags(profileDirectory)] : counting,
  });
  const ringlets = checkouts.map(([label, checkout]) =>
    side(label, { kind: 'ringlet', checkout, options: clusterOptions }),
  );
  if (baselineSize !== undefined) {
    return [side(labels.ownBaseline, ringlets.at(-1)!.store, baselineSize), ...ringlets];
  }
  const floors = options.hasFloor ? [side(labels.floor, { kind: 'floor' })] : [];
  return [side(labels.sqlite, { kind: 'sqlite' }), ...floors, ...ringlets];
}

/** The options of a trial of the cost benchmark, and the sides that the trial compares. */
import path from 'node:path';
import { OWN_CHECKOUT } from '../harness/package.ts';
import { labels } from '../stages/sides.ts';
import type { Case, CaseName } from './cases.ts';
import type { SideSetup } from './side.ts';
import type { Store } from './side-process.ts';
import { workloads } from './workloads/catalog.ts';

export interface TrialOptions {
  readonly name: CaseName;
  readonly definition: Case;
  /** True to measure the built package of this checkout, false for its sources. */
  readonly isBuilt: boolean;
  /** The directories of other built checkouts, each of which becomes a side. */
  readonly checkouts: readonly string[];
  readonly hasFloor: boolean;
  /** The number of measured rounds. */
  readonly rounds: number;
  readonly countsSteps: boolean;
  /** The directory in which each thread of this checkout's side writes a CPU profile. */
  readonly profileDirectory?: string | undefined;
}

/** Returns the sides of a trial. The first side is the baseline. */
export function sidesOf(options: TrialOptions): SideSetup[] {
  const { definition, isBuilt, checkouts, countsSteps, profileDirectory } = options;
  const { workload, baselineSize } = definition;
  const counting = countsSteps ? [`--import=${import.meta.resolve('./call-counts.ts')}`] : [];
  const profiling = profileDirectory ? ['--cpu-prof', `--cpu-prof-dir=${profileDirectory}`] : [];
  const side = (label: string, store: Store, size = definition.size): SideSetup => ({
    label,
    store,
    parameters: { ...definition, size },
    execArgv: label === labels.own ? [...counting, ...profiling] : counting,
  });
  const own: Store = { kind: 'ringlet', directory: OWN_CHECKOUT, isBuilt };
  const ringlets = [
    ...checkouts.map((directory) =>
      side(directory, { kind: 'ringlet', directory: path.resolve(directory), isBuilt: true }),
    ),
    side(labels.own, own),
  ];
  if (baselineSize !== undefined) return [side(labels.ownBaseline, own, baselineSize), ...ringlets];
  const hasFloor = options.hasFloor && workloads[workload].floor !== undefined;
  const floors = hasFloor ? [side(labels.floor, { kind: 'floor' })] : [];
  return [side(labels.sqlite, { kind: 'sqlite' }), ...floors, ...ringlets];
}

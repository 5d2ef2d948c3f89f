/** The files in which `npm run bench -- ycsb` saves its runs. */
import path from 'node:path';
import type { PhaseReport } from '../../lib/benchmarking/run/measurement.ts';
import type { TimelineResults } from '../../lib/benchmarking/run/timeline/results.ts';
import type { Environment } from '../harness/environment.ts';
import type { PartName, Size, StoreName, WorkloadName } from './catalog.ts';

export interface Settings extends Size {
  readonly workloads?: readonly WorkloadName[];
  readonly stores?: readonly StoreName[];
}

/** The fields that all runs of a part have in common. */
export interface Header extends Environment {
  readonly part: PartName;
  readonly settings: Settings;
}

export interface Row {
  /** The first cells of the row, which identify it across runs. */
  readonly labels: readonly string[];
  readonly report: PhaseReport;
  /** In a comparison, the number of records that the store had when the workload began. */
  readonly records?: number;
}

export interface Outcome {
  readonly rows: readonly Row[];
  /** The name, version, replicas, durability and method of each store. */
  readonly stores?: readonly (readonly string[])[];
  readonly timeline?: TimelineResults;
}

export type Run = Header & Outcome;

export function runFileOf(directory: string, part: PartName, run: number): string {
  return path.join(directory, `${part}-${run}.json`);
}

export function runsOf(reports: readonly Partial<Header>[], part: PartName): Run[] {
  return reports.filter((report): report is Run => report.part === part);
}

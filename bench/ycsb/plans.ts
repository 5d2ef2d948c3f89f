/** Calls the engine of `ringlet bench` from the process of a trial. */
import type { BenchArguments } from '../../lib/benchmarking/options/arguments.ts';
import { type BenchPlan, createPlan } from '../../lib/benchmarking/plan/plan.ts';
import type { PhaseReport } from '../../lib/benchmarking/run/measurement.ts';
import { failureOf, type Session } from '../../lib/benchmarking/run/session.ts';
import { loadWorkloadModules } from '../../lib/benchmarking/workloads/module/load.ts';
import { createOutput } from '../../lib/terminal/output.ts';
import type { Terminal } from '../../lib/terminal/with-cluster.ts';
import type { WorkloadName } from './catalog.ts';

// The parent process interrupts a trial by terminating it, so this signal never aborts.
export const terminal: Terminal = {
  output: createOutput(true),
  signal: new AbortController().signal,
};

export const UNIFORM_KEYS = 'requestdistribution=uniform';

export function argumentsOf(
  workload: WorkloadName,
  given: Partial<BenchArguments>,
): BenchArguments {
  return {
    properties: [`workload${workload}`],
    property: [],
    load: true,
    durability: 'full',
    ...given,
  };
}

export function planOf(workload: WorkloadName, given: Partial<BenchArguments>): Promise<BenchPlan> {
  return createPlan(argumentsOf(workload, given), loadWorkloadModules, terminal.output);
}

/** @throws if the session's store failed, or did not find a record that it had acknowledged */
export function checkSession(session: Session, report?: PhaseReport): void {
  const failure = failureOf([session]);
  if (failure !== null) throw new Error(failure);
  // A workload may read the key of an insert that failed.
  if (report?.errors === 0 && report.notFound > 0)
    throw new Error(`${session.target.label} did not find records that it had loaded`);
}

/** Measures a session in a single turn, for `count` operations or else for the time of its plan. */
export async function measureAlone(session: Session, count?: number): Promise<PhaseReport> {
  await session.prepare();
  await session.warmUp();
  return (await session.measure(count === undefined ? {} : { count, secondsMax: null })).report();
}

/** Loads the modules that `--workload FILE` and the settings of `--compare` name. */
import path from 'node:path';
import { untilAborted } from '../../../core/base/until-aborted.ts';
import type { Cluster } from '../../../index.ts';
import { asInput, requireExplicitExit } from '../../../terminal/exit.ts';
import type { BenchPlan, ModuleOutline } from '../../plan/plan.ts';
import { simulation } from '../current-simulation.ts';
import { type RunningWorkload, type StartOptions, startWorkload } from '../running-module.ts';
import { definitionOf } from './definition.ts';
import { WorkloadSource } from './source.ts';
import { Supervisor } from './supervisor.ts';

export type { RunningWorkload };

export interface WorkloadModule extends ModuleOutline {
  readonly source: WorkloadSource;
  /** Sets the workload up on a cluster. Each call creates its own state. */
  start(cluster: Cluster, options: StartOptions): Promise<RunningWorkload>;
}

/**
 * Imports and validates the workload modules of a benchmark, and returns them by their files. This takes
 * over the console and the uncaught errors of the process, so only a command may call it. It releases
 * the modules that it has loaded before.
 * @throws {InputError} if a module cannot be imported or is invalid
 */
export async function loadWorkloadModules(
  files: readonly string[],
  signal: AbortSignal,
): Promise<Map<string | undefined, WorkloadModule>> {
  const modules = new Map<string, WorkloadModule>();
  if (files.length > 0) Supervisor.closeAll();
  for (const file of files) {
    const isAmbiguous =
      files.filter((one) => path.basename(one) === path.basename(file)).length > 1;
    const name = isAmbiguous ? path.relative('.', file) : path.basename(file);
    modules.set(file, await load(name, new WorkloadSource(file, files.length > 1), signal));
  }
  return modules;
}

/** Returns the module of a plan that {@link loadWorkloadModules} has supplied with one. */
export function moduleOf({ module }: BenchPlan): WorkloadModule {
  return module as WorkloadModule;
}

async function load(
  name: string,
  source: WorkloadSource,
  signal: AbortSignal,
): Promise<WorkloadModule> {
  requireExplicitExit();
  simulation?.admitModule();
  // The module's log goes to stderr, so that it does not corrupt the output of `--json`.
  Object.assign(console, new console.Console(process.stderr));
  const supervisor = new Supervisor(name, source);
  const importing = supervisor.call({ label: 'the import', limit: null }, () => source.import());
  const exported = await untilAborted(importing, signal);
  const definition = asInput(`Workload ${name}`, () => definitionOf(exported));
  supervisor.timeouts = definition.timeouts;
  return {
    name,
    source,
    instances: definition.instances,
    hasVerify: definition.hooks.verify !== undefined,
    shares: new Map(definition.operations.map((operation) => [operation.name, operation.weight])),
    start: (cluster, options) => startWorkload(definition, supervisor, cluster, options),
  };
}

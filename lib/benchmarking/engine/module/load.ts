/** Loads the module that `ringlet bench --workload FILE` names. */
import path from 'node:path';
import { untilAborted } from '../../../core/base/until-aborted.ts';
import type { Cluster } from '../../../index.ts';
import { asInput, requireExplicitExit } from '../../../terminal/exit.ts';
import { definitionOf } from './definition.ts';
import { type RunningWorkload, type StartOptions, startWorkload } from './running.ts';
import { WorkloadSource } from './source.ts';
import { Supervisor } from './supervisor.ts';

export type { RunningWorkload };

export interface WorkloadModule {
  /** The base name of the file. */
  readonly name: string;
  /** The fraction of the operations that each name gets. The fractions add up to 1. */
  readonly shares: ReadonlyMap<string, number>;
  /** The names of its instances. A module without `start` has none. */
  readonly instances: readonly string[];
  readonly source: WorkloadSource;
  /** Sets the workload up on a cluster. Each call creates its own state. */
  start(cluster: Cluster, options: StartOptions): Promise<RunningWorkload>;
}

let current: Supervisor | null = null;

/**
 * Imports and validates a workload module. This takes over the console and the uncaught errors of
 * the process, so only a command may call it. It releases the module that it has loaded before.
 * @throws {InputError} if the module cannot be imported or is invalid
 */
export async function loadWorkloadModule(
  file: string,
  signal: AbortSignal,
): Promise<WorkloadModule> {
  const name = path.basename(file);
  const source = new WorkloadSource(file);
  requireExplicitExit();
  // The module's log goes to stderr, so that it does not corrupt the output of `--json`.
  Object.assign(console, new console.Console(process.stderr));
  current?.close();
  const supervisor = new Supervisor(name, source);
  current = supervisor;
  const importing = supervisor.call({ label: 'the import', limit: null }, () => source.import());
  const exported = await untilAborted(importing, signal);
  const definition = asInput(`Workload ${name}`, () => definitionOf(exported));
  supervisor.timeouts = definition.timeouts;
  return {
    name,
    source,
    instances: definition.instances,
    shares: new Map(definition.operations.map((operation) => [operation.name, operation.weight])),
    start: (cluster, options) => startWorkload(definition, supervisor, cluster, options),
  };
}

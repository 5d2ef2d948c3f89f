/**
 * The names of the processes in which a workload module with `start` is simulated, and the faults that they accept.
 * As with zones, a node of the same name takes precedence.
 */
import { shortList } from '../core/base/short-list.ts';
import { InputError } from '../terminal/exit.ts';
import { type Fault, HOST } from './fault.ts';
import type { Names } from './topology.ts';

export function instanceNamesOf(count: number): string[] {
  return Array.from({ length: count }, (_, index) => `app-${index + 1}`);
}

export type NamedFault = Extract<Fault, { names: Names }>;

/**
 * Divides a fault into its part for processes and its part for the cluster, of which either may be `null`.
 * @param clusterNames The names of the nodes and zones.
 */
export function splitFault(
  fault: Fault,
  clusterNames: Names,
): { ofProcesses: NamedFault | null; ofCluster: Fault | null } {
  const isProcess = (name: string): boolean =>
    (name === HOST || /^app-?\d+$/.test(name)) && !clusterNames.includes(name);
  if (!('names' in fault) || !fault.names.some(isProcess))
    return { ofProcesses: null, ofCluster: fault };
  const others = fault.names.filter((name) => !isProcess(name));
  return {
    ofProcesses: { ...fault, names: [...new Set(fault.names.filter(isProcess))] },
    ofCluster: others.length === 0 ? null : { ...fault, names: others },
  };
}

/**
 * @param instances The names of the module's instances.
 * @throws {InputError} if the processes do not exist, or cannot have the fault
 */
export function checkProcessFault(fault: NamedFault, instances: Names, isSimulated: boolean): void {
  for (const name of fault.names) {
    const types = [
      'kill',
      'restart',
      'freeze',
      'thaw',
      ...(name === HOST ? ['power-loss'] : ['skew', 'reset']),
    ];
    if (instances.length === 0 && fault.type === 'power-loss')
      throw new InputError(
        '`power-loss` restarts the host, so the module needs a `start` function.',
      );
    if (instances.length === 0)
      throw new InputError(
        `The cluster has no node "${name}". A process of that name exists only if a workload module has a \`start\` function.`,
      );
    if (name !== HOST && !instances.includes(name))
      throw new InputError(
        `The module has no instance "${name}", but only ${shortList(instances)}. For more, raise \`instances\` in the module.`,
      );
    if (!isSimulated)
      throw new InputError(
        `On threads, the instances and the host run in one process, so "${name}" cannot have a fault. Add --simulated, or use \`ringlet sim --workload\`.`,
      );
    if (!types.includes(fault.type))
      throw new InputError(
        `\`${fault.type}\` does not apply to "${name}". Use one of ${types.join(', ')}.`,
      );
  }
}

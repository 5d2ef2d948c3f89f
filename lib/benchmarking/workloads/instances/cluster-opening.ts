/**
 * Controls what `Cluster.open` does for a workload module. An instance gets the cluster under test. Elsewhere in a
 * search, the call fails, because a cluster of the module's own would get no faults and so hide its bugs.
 */
import { Cluster, type ClusterOptions } from '../../../index.ts';
import { misuseError } from '../current-simulation.ts';

/** Returns `undefined` unless an instance is running. */
type Redirection = (options: ClusterOptions) => Promise<Cluster> | undefined;

export const openCluster: typeof Cluster.open = Cluster.open.bind(Cluster);

let redirection: Redirection | null = null;
let isForbidden = false;

export function redirectOpening(next: Redirection | null): void {
  redirection = next;
  Cluster.open = open;
}

/** This lasts for the rest of the thread. */
export function forbidOpening(): void {
  isForbidden = true;
  Cluster.open = open;
}

async function open(options: ClusterOptions = {}): Promise<Cluster> {
  const redirected = redirection?.(options);
  if (redirected !== undefined || !isForbidden) return redirected ?? openCluster(options);
  const problem =
    'Cluster.open() was called outside an instance, but a search injects faults only into its own cluster';
  const advice =
    'Use the `cluster` that the workload receives, or import the application with `load()` in `start`.';
  throw misuseError(`${problem}. ${advice}`);
}

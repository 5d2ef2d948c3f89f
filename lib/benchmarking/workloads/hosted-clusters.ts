/** Finds the simulated host of a benchmark's cluster. It is separate, so that other runs do not load the simulator. */
import type { HostedCluster } from './simulation/hosted-cluster.ts';

/** The clusters of simulated modules with instances, by the benchmark's client. */
export const hostedClusters = new WeakMap<object, HostedCluster>();

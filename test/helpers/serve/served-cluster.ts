/** The cluster that most server tests use. */
import { Cluster } from '../../../lib/index.ts';

/**
 * Opens a cluster with a long request timeout, so that it responds even while other tests load the
 * CPUs.
 */
export function openServedCluster(): Promise<Cluster> {
  return Cluster.open({
    nodes: 3,
    threads: 1,
    durability: 'memory',
    requestTimeoutMs: 30_000,
  });
}

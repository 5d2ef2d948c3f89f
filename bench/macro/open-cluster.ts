/** Opens the cluster that trials measure, with N=3, R=2 and W=2, in a new data directory. */
import { Cluster, type ClusterOptions } from '../../lib/index.ts';

type OpenOptions = Pick<ClusterOptions, 'nodes' | 'threads' | 'durability' | 'limits'>;

/**
 * Opens a cluster and times its startup. The timeouts are long, so that slow requests and the
 * startup of many nodes are measured instead of failing.
 */
export async function openCluster(
  options: OpenOptions,
): Promise<{ readonly cluster: Cluster; readonly openMs: number }> {
  const startMs = performance.now();
  const cluster = await Cluster.open({
    ...options,
    replication: { n: 3, r: 2, w: 2 },
    seed: 1,
    requestTimeoutMs: 60_000,
    controlTimeoutMs: 120_000,
  });
  return { cluster, openMs: Math.round(performance.now() - startMs) };
}

/** Measures the share of reads that a cluster's caches serve, and turns those caches off. */
import { environmentOfMap } from '../../api/map/cluster-map.ts';
import type { MapEnvironment } from '../../api/map/map-environment.ts';
import type { Cluster, ClusterOptions } from '../../index.ts';

/** The options with which every read reaches the nodes. */
export const uncachedOptions: ClusterOptions = { readCache: false };

/** Returns the number of point reads since the cluster opened, and the cache hits among them. */
export function readCountsOf(cluster: Cluster): { reads: number; hits: number } {
  // All buckets and maps share one client, and opening a map stores nothing.
  const { client } = environmentOfMap(cluster.map('bench')) as MapEnvironment;
  const { reads, hits } = client.readCounts!;
  return { reads, hits };
}

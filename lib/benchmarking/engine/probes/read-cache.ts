/** Measures the share of reads that a cluster's caches serve, and turns those caches off. */
import { clientReadCountsOf } from '../../../api/map/internal.ts';
import type { Cluster, ClusterOptions } from '../../../index.ts';

/** The options with which every read reaches the nodes. */
export const uncachedOptions: ClusterOptions = { readCache: false };

/** Returns the number of point reads since the cluster opened, with their cache hits and absent keys. */
export function readCountsOf(cluster: Cluster): { reads: number; hits: number; absent: number } {
  // Opening a map stores nothing.
  return clientReadCountsOf(cluster.map('bench'));
}

/** Measures the share of reads that a cluster's caches serve, and turns those caches off. */

import type { Cluster, ClusterOptions } from '../../../../index.ts';
import { clientReadCountsOf } from '../../../../maps/api/internal.ts';

/** The options with which every read reaches the nodes. */
export const uncachedOptions: ClusterOptions = { readCache: false };

/** Returns the number of point reads since the cluster opened, with their cache hits and absent keys. */
export function readCountsOf(cluster: Cluster): { reads: number; hits: number; absent: number } {
  // Opening a map stores nothing.
  return clientReadCountsOf(cluster.map('bench'));
}

/** Measures the share of reads that a cluster's caches serve. */

import type { Cluster } from '../../../index.ts';
import { clientReadCountsOf } from '../../../maps/api/internal.ts';

/** Returns the number of point reads since the cluster opened, with their cache hits and absent keys. */
export function readCountsOf(cluster: Cluster): { reads: number; hits: number; absent: number } {
  // Opening a map stores nothing.
  return clientReadCountsOf(cluster.map('bench'));
}

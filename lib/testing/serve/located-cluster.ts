/** Opens the maps of the DynamoDB and Redis servers. All have the same location, and their listings survive a failover. */
import type { Cluster } from '../../index.ts';
import { resuming } from '../../maps/api/internal.ts';
import type { MapSource } from './redis/databases.ts';

/** @throws {RingletError} RINGLET_OPTION_INVALID if the location is unknown */
export function locatedAt(cluster: Cluster, location: string | null | undefined): MapSource {
  const located = location === undefined ? {} : { location };
  // Opening a map validates the location, and stores nothing.
  if (location !== undefined) cluster.map('probe', located);
  return {
    config: cluster.config,
    map: (name, options) => resuming(cluster.map(name, { ...options, ...located })),
    transaction: cluster.transaction.bind(cluster),
    node: (id) => cluster.node(id),
    get nodeIds() {
      return cluster.nodeIds;
    },
  };
}

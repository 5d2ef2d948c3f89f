/** Gives all maps of the DynamoDB and Redis servers the same location. */
import type { Cluster } from '../index.ts';
import type { MapSource } from './redis/databases.ts';

/** @throws {RingletError} RINGLET_OPTION_INVALID if the location is unknown */
export function locatedAt(cluster: Cluster, location: string | null | undefined): MapSource {
  if (location === undefined) return cluster;
  // Opening a map validates the location, and stores nothing.
  cluster.map('probe', { location });
  return {
    config: cluster.config,
    map: (name, options) => cluster.map(name, { ...options, location }),
    transaction: cluster.transaction.bind(cluster),
    node: (id) => cluster.node(id),
    get nodeIds() {
      return cluster.nodeIds;
    },
  };
}

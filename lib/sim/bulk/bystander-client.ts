/** The client that the disturbances and the bystanders share. It has the public API of maps, and finds keys by their availability. */
import { mapPrefix, type PartitionId } from '../../core/base/address.ts';
import { partitionOf, type Ring } from '../../core/ring/ring.ts';
import type { ClusterMap } from '../../maps/api/public/cluster-map.ts';
import { MapAccess } from '../../maps/api/transactions/map-access.ts';
import type { MapEnvironment } from '../../maps/contract/store/map-environment.ts';
import type { Outage } from './outage.ts';

/** Only the items of a backfill have a `rank`, so no other write needs the partition of an index entry. */
export type Counter = { readonly count: number; readonly rank?: number };
export type Counters = ClusterMap<Counter>;

export const ZERO: Counter = { count: 0 };

export function increment({ count }: Counter = ZERO): Counter {
  return { count: count + 1 };
}

export class BystanderClient extends MapAccess {
  protected readonly mapEnvironment: MapEnvironment;
  private readonly ring: Ring;
  private readonly outage: Outage;
  private keyCount = 0;

  constructor(environment: MapEnvironment, ring: Ring, outage: Outage) {
    super();
    this.mapEnvironment = environment;
    this.ring = ring;
    this.outage = outage;
  }

  /** Returns unused keys that have no replica on the nodes of the outage. */
  healthyKeys(map: Counters, count: number, prefix = 'item'): string[] {
    return this.newKeys(map, count, prefix, 0);
  }

  /** Returns unused keys that have a majority of their replicas on the nodes of the outage. */
  unavailableKeys(map: Counters, count: number): string[] {
    return this.newKeys(map, count, 'item', 2);
  }

  private newKeys(map: Counters, count: number, prefix: string, affectedCount: number): string[] {
    const keys: string[] = [];
    while (keys.length < count) {
      const key = `${prefix} ${this.keyCount++}`;
      const partition: PartitionId = partitionOf(this.ring, mapPrefix(map.name) + key);
      if (this.outage.affectedCountOf(partition) === affectedCount) keys.push(key);
    }
    return keys;
  }
}

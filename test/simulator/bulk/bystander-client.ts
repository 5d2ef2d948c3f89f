/** The client that the disturbances and the bystanders share. It has the public API of maps, and finds keys by their availability. */
import { indexPrefix, mapPrefix, type PartitionId } from '../../../lib/core/base/address.ts';
import { partitionOf, type Ring } from '../../../lib/core/ring/ring.ts';
import type { ClusterMap } from '../../../lib/maps/api/public/cluster-map.ts';
import { NodeReads } from '../../../lib/maps/api/reads/node-reads.ts';
import { MapAccess } from '../../../lib/maps/api/transactions/map-access.ts';
import { encodedStart } from '../../../lib/maps/contract/format/entry-keys.ts';
import type { MapEnvironment } from '../../../lib/maps/contract/store/map-environment.ts';
import type { Outage } from './outage.ts';

/** Only a write with a `rank` needs the partition of an index entry. */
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
  private entryPrefix = '';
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

  /** Opens the map in which {@link healthyRank} locates entries, and waits until its index is complete. */
  async indexedMap(name: string): Promise<Counters> {
    const map = this.map<Counter>(name, { indexes: { byRank: 'rank' } });
    await map.count({ index: 'byRank' });
    const { settings } = new NodeReads(this.mapEnvironment);
    const [index] = await this.mapEnvironment.items.indexes.define(name, [], settings);
    this.entryPrefix = indexPrefix(name, index!.id);
    return map;
  }

  /** Returns an unused value whose index entry has no replica on the nodes of the outage. */
  healthyRank(): number {
    const { keyBytesMax } = this.mapEnvironment.limits;
    for (;;) {
      const rank = this.keyCount++;
      const entry = this.entryPrefix + encodedStart(rank, () => 'rank', keyBytesMax);
      if (this.outage.affectedCountOf(partitionOf(this.ring, entry)) === 0) return rank;
    }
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

/** The replica nodes of a partition as a local quorum sees them. */
import type { ActorAddress, PartitionId } from '../base/address.ts';
import type { PreferenceLists } from './preference-lists.ts';

export interface ZoneReplicas {
  /** The replica nodes in all zones, starting with the voters. */
  readonly owners: readonly ActorAddress[];
  /** The replica nodes in the zone. Only they count toward the quorum. */
  readonly voters: readonly ActorAddress[];
  /** The number of replicas in the zone. During a ring change, it is the lower of both rings. */
  readonly replicationFactor: number;
}

/** Selects the voters among `owners`: the nodes that one of these rings places in the zone. */
export function zoneReplicas(
  owners: readonly ActorAddress[],
  rings: readonly PreferenceLists[],
  partition: PartitionId,
  n: number,
  zone: string,
): ZoneReplicas {
  const lists = rings.map((ring) => ring.inRack(partition, n, zone));
  const voters = owners.filter((node) => lists.some((list) => list.includes(node)));
  return {
    owners: [...voters, ...owners.filter((node) => !voters.includes(node))],
    voters,
    replicationFactor: Math.min(...lists.map(({ length }) => length)),
  };
}

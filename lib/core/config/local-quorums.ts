/** The limits of local quorums, which depend on the number of replicas in each zone. */
import { RingletError } from '../errors.ts';
import { type PlacedNode, zonesOf } from './zones.ts';

/** How the N replicas of a key are distributed across the zones. */
export interface ZoneShares {
  readonly n: number;
  /** For each zone, the number of replicas that it has of every key. */
  readonly counts: ReadonlyMap<string, number>;
  /** The lowest and the highest number of replicas that any zone has of any key. */
  readonly min: number;
  readonly max: number;
}

/**
 * Computes the distribution of replicas. A preference list takes one node from each zone in rounds,
 * and the zones of an incomplete last round depend on the key.
 *
 * @throws {RingletError} RINGLET_OPTION_INVALID if the nodes are not in zones
 */
export function zoneShares(n: number, nodes: readonly PlacedNode[]): ZoneShares {
  const zones = [...zonesOf(nodes)];
  if (zones.length === 0) {
    const problem = 'A local quorum needs a cluster in which every node is in a zone';
    const advice = 'Set `zones`, or omit `local`.';
    throw new RingletError('RINGLET_OPTION_INVALID', problem, { advice });
  }
  const counts = new Map(zones.map(([zone]) => [zone, 0]));
  let max = 0;
  for (let left = n; left > 0; max++) {
    const round = zones.filter(([, ids]) => ids.length > max);
    if (round.length === 0) break;
    left -= round.length;
    if (left >= 0) for (const [zone] of round) counts.set(zone, max + 1);
  }
  return { n, counts, min: Math.min(...counts.values()), max };
}

/** @throws {RingletError} RINGLET_QUORUM_IMPOSSIBLE if some zone cannot meet the quorum */
export function checkLocalQuorum(
  name: 'r' | 'w',
  quorum: number,
  { n, counts, min }: ZoneShares,
): void {
  if (quorum <= min) return;
  if (min === 0) {
    const problem = `A local quorum needs a replica in each of the ${counts.size} zones, but the replication factor is n=${n}`;
    const advice = `Set \`n\` to at least ${counts.size}, or omit \`local\`.`;
    throw new RingletError('RINGLET_QUORUM_IMPOSSIBLE', problem, { advice });
  }
  const zones = [...counts].map(([zone, count]) => `${zone} has ${count}`).join(', ');
  const problem = `The local ${name === 'r' ? 'read' : 'write'} quorum ${name}=${quorum} is greater than the number of replicas in a zone: with n=${n}, ${zones}`;
  const lower = Array.from({ length: min - 1 }, (_, index) => index + 1).join(', ');
  const choices = min === 1 ? '1' : `${lower} or ${min}`;
  const advice = `Set \`${name}\` to ${choices}, or turn \`local\` off. A larger quorum needs more replicas in each zone.`;
  throw new RingletError('RINGLET_QUORUM_IMPOSSIBLE', problem, { advice });
}

/**
 * Spreads a benchmark's operations over clients in all zones. Without a location, all requests for a
 * key would start in the same zone, which hides stale reads and the latency of distant zones.
 */
import { hostOf } from '../../../workers/internal.ts';
import { Prng } from '../../core/base/prng.ts';
import { zonesOf } from '../../core/config/zones.ts';
import type { Cluster } from '../../index.ts';

/**
 * Returns a function that draws the client of a random zone, or `undefined` if there is none. Like a
 * load balancer, it skips zones without a running node. A partitioned zone keeps its traffic.
 */
export function zoneClients<Client>(
  cluster: Cluster,
  openAt: (zone: string) => Client,
): () => Client | undefined {
  const host = hostOf(cluster);
  const random = new Prng(cluster.config.seed).split('zones');
  let { ring } = host.membership;
  const openAll = () =>
    [...zonesOf(ring.members)].map(([zone, ids]) => ({
      client: openAt(zone),
      members: ring.members.filter(({ id }) => ids.includes(id)),
    }));
  let zones = openAll();
  return () => {
    if (ring !== host.membership.ring) {
      ring = host.membership.ring;
      zones = openAll();
    }
    const live = zones.filter(({ members }) => members.some(({ address }) => host.isUp(address)));
    return live.length === 0 ? undefined : random.pick(live).client;
  };
}

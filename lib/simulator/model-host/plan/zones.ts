/** Assigns the nodes of a plan to zones, and fits its quorums to them. */

import { Prng } from '../../../core/base/prng.ts';
import type { ClusterOptions } from '../../../core/config/cluster-options.ts';
import {
  defaultReplication,
  type Replication,
  resolveReplication,
} from '../../../core/config/replication.ts';
import { zonePairs } from '../../../core/config/zone-latency.ts';
import { numberedZones } from '../../../core/config/zones.ts';
import { hasDisks } from './disks.ts';
import type { Plan } from './plan.ts';

/** Returns true if the plan spreads its nodes over several zones. */
export function hasZones(plan: Plan): boolean {
  const { zones = 0, nodes } = plan;
  return zones >= 2 && nodes >= zones && !hasDisks(plan);
}

/** Returns the zone of a node, also one that joins later, or `null` if the plan has no zones. */
export function plannedZoneOf(plan: Plan, address: number): string | null {
  return hasZones(plan) ? `zone-${(address % plan.zones!) + 1}` : null;
}

export function zoneOptionsOf(plan: Plan): Pick<ClusterOptions, 'zones' | 'zoneLatencyMs'> {
  if (!hasZones(plan)) return {};
  const { zones = 0, zoneLatencyMs = 0, unevenZones = false } = plan;
  if (!unevenZones || zones < 3 || zoneLatencyMs === 0) return { zones, zoneLatencyMs };
  const random = new Prng(plan.seed).split('zone latencies');
  const pairs = zonePairs(numberedZones(zones));
  const farthest = random.pick(pairs);
  const entries = pairs.map((pair) => [
    pair.join(':'),
    zoneLatencyMs / (pair === farthest ? 1 : random.pick([2, 4, 16])),
  ]);
  return { zones, zoneLatencyMs: Object.fromEntries(entries) };
}

/** Converts quorums to local ones if the plan asks for that and every zone has a replica. */
export function localize(plan: Plan, replication: Replication): Replication {
  if (plan.local !== true || !hasZones(plan)) return replication;
  const { n, r, w, dw = w } = replication;
  const count = Math.floor(Math.min(n, plan.nodes) / plan.zones!);
  if (count === 0) return replication;
  if (plan.resize === true) {
    const nodes = Array.from({ length: plan.nodes }, (_, address) => ({
      id: String(address),
      weight: 1,
      rack: plannedZoneOf(plan, address),
    }));
    return resolveReplication({ n, strict: true, local: true }, defaultReplication(n), nodes);
  }
  const fit = (quorum: number) => Math.min(quorum, count);
  return { n, r: fit(r), w: fit(w), dw: fit(dw), pr: 0, pw: 0, strict: true, local: true };
}

/** Plans whose cluster and zones grow and shrink across the sizes at which a majority changes. */
import type { Prng } from '../../../core/base/prng.ts';
import { faultKinds, fitPlan, type Plan } from './plan.ts';
import { hasZones } from './zones.ts';

/** Adapts a random plan so that it has about N nodes or fewer, which join and leave under load. */
export function withResizing(plan: Plan, random: Prng): Plan {
  const zones = random.pick([0, 2]);
  const n = zones === 0 ? random.pick([3, 3, 4, 5, 7]) : random.pick([5, 6, 6, 8]);
  const quorum = random.pick([1, 1, 2]);
  // A ring change needs all members, so few changes would finish among many other faults.
  const faults = [...random.shuffle(plan.faults).slice(0, 3), 'join', 'leave', 'delay'];
  return fitPlan({
    ...plan,
    zones,
    zoneLatencyMs: Math.min(plan.zoneLatencyMs ?? 0, 10),
    local: true,
    nodes: Math.max(zones, random.pick([1, 1, 2, 3, n, n])),
    partitions: Math.min(plan.partitions, 16),
    n,
    r: quorum,
    w: quorum,
    mapSessions: Math.max(3, plan.mapSessions ?? 0),
    latencyMs: Math.min(plan.latencyMs, 1),
    jitterMs: Math.min(plan.jitterMs, 5),
    faultsPerSecond: Math.min(plan.faultsPerSecond, 6),
    gossipMs: Math.min(plan.gossipMs, 100),
    faults: faultKinds.filter((kind) => faults.includes(kind)),
  });
}

/** Returns the cluster size at or below which no node leaves. */
export function memberCountMinOf(plan: Plan): number {
  const { n, r, w, nodes } = plan;
  if (plan.resize === true) return Math.max(r, w, hasZones(plan) ? plan.zones! : 1);
  return Math.max(3, r, w, Math.min(n, nodes));
}

/** Returns the cluster size at which no more nodes join. */
export function memberCountMaxOf({ resize, n, nodes }: Plan): number {
  return resize === true ? Math.min(12, Math.max(n, nodes) + 1) : 12;
}

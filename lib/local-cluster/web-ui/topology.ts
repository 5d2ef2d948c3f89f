/** Groups the nodes of a cluster by zone, and by the sides of a network partition. */

import { shortList } from '../../core/base/short-list.ts';
import { nodesAt } from '../../core/config/location.ts';
import { zonesOf } from '../../core/config/zones.ts';
import { groupsOf } from '../../faults/apply-fault.ts';
import type { ClusterRingMember, NetworkFault } from '../../simulator.ts';

export interface Zone {
  readonly name: string;
  readonly nodes: readonly string[];
}

/** The groups of nodes that cannot reach each other. It is empty without a network partition. */
export type Sides = readonly (readonly string[])[];

/** Returns the zones of a ring. A node that is leaving stays in its zone until it has left. */
export function listZones(members: readonly Pick<ClusterRingMember, 'id' | 'rack'>[]): Zone[] {
  const zones = zonesOf(members.map(({ id, rack }) => ({ id, rack, weight: 1 })));
  return [...zones].map(([name, nodes]) => ({ name, nodes }));
}

/** The node, zone or rack through which a client sends its requests. */
export interface ClientLocation {
  readonly name: string;
  readonly isNode: boolean;
  /** The nodes at the location. It is empty once they have all left the cluster. */
  readonly nodes: readonly string[];
}

export function locateClient(
  location: string | null,
  members: readonly Pick<ClusterRingMember, 'id' | 'rack'>[],
): ClientLocation | undefined {
  if (location === null) return undefined;
  const placed = members.map(({ id, rack }) => ({ id, rack, weight: 1 }));
  const nodes = nodesAt(location, placed).map(({ id }) => id);
  return { name: location, isNode: nodes.includes(location), nodes };
}

/** Returns true if the client's location is the zone, or one of its nodes. */
export function isClientIn(zone: Zone, client: ClientLocation | undefined): boolean {
  return client?.nodes.some((id) => zone.nodes.includes(id)) ?? false;
}

/** Splits a set of nodes into the zones that it contains completely, and the remaining nodes. */
export function splitByZone(
  ids: readonly string[],
  zones: readonly Zone[],
): { readonly complete: Zone[]; readonly others: string[] } {
  const given = new Set(ids);
  const complete = zones.filter(({ nodes }) => nodes.every((id) => given.has(id)));
  const covered = new Set(complete.flatMap(({ nodes }) => nodes));
  const others = ids.filter((id) => !covered.has(id));
  return { complete, others };
}

/** Lists nodes, with the name of a zone in place of all its nodes, as in `zone-1, b`. */
export function nameNodes(ids: readonly string[], zones: readonly Zone[]): string {
  const { complete, others } = splitByZone(ids, zones);
  return shortList([...complete.map(({ name }) => name), ...others]);
}

export function nameSides(sides: Sides, zones: readonly Zone[]): string {
  return shortList(
    sides.map((ids) => nameNodes(ids, zones)),
    ' | ',
  );
}

/** Returns the connected components of a network. A link that works in one direction connects. */
export function findSides<Id>(ids: readonly Id[], isCut: (from: Id, to: Id) => boolean): Id[][] {
  const remaining = new Set(ids);
  const sides: Id[][] = [];
  for (const first of remaining) {
    const side = new Set([first]);
    remaining.delete(first);
    for (const id of side) {
      for (const other of remaining) {
        if (isCut(id, other) && isCut(other, id)) continue;
        side.add(other);
        remaining.delete(other);
      }
    }
    sides.push(ids.filter((id) => side.has(id)));
  }
  return sides.length > 1 ? sides : [];
}

/** Returns the sides that result from a partition, blocked links and links that lose everything. */
export function sidesOf(ids: readonly string[], faults: readonly NetworkFault[]): Sides {
  if (faults.length === 0) return [];
  const blocked = blockedLinks(faults);
  const groupOf = indexSides(groupsOf(faults, ids));
  const sides = [...Map.groupBy(ids, (id) => groupOf.get(id)).values()].flatMap((group) => {
    const parts = findSides(group, (from, to) => blocked.has(`${from} ${to}`));
    return parts.length > 0 ? parts : [group];
  });
  return sides.length > 1 ? sides : [];
}

/** Returns the links that are blocked or lose everything, each as `from to`. */
export function blockedLinks(faults: readonly NetworkFault[]): ReadonlySet<string> {
  return new Set(
    faults.flatMap((fault) =>
      fault.type === 'block' || (fault.type === 'link' && fault.settings.loss === 1)
        ? `${fault.from} ${fault.to}`
        : [],
    ),
  );
}

/** Returns a function that tells whether two nodes are on different sides. */
export function separatedBy(sides: Sides): (one: string, other: string) => boolean {
  const sideOf = indexSides(sides);
  return (one, other) => sideOf.get(one) !== sideOf.get(other);
}

/** Returns the index of each node's side. */
export function indexSides(sides: Sides): ReadonlyMap<string, number> {
  return new Map(sides.flatMap((ids, side) => ids.map((id) => [id, side] as const)));
}

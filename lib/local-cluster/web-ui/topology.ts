/** Groups the nodes of a cluster by zone, and by the sides of a network partition. */
import { nodesAt } from '../../core/config/location.ts';
import { zonesOf } from '../../core/config/zones.ts';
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
  const complete = zones.filter(({ nodes }) => nodes.every((id) => ids.includes(id)));
  const others = ids.filter((id) => !complete.some(({ nodes }) => nodes.includes(id)));
  return { complete, others };
}

/** Lists nodes, with the name of a zone in place of all its nodes, as in `zone-1, b`. */
export function nameNodes(ids: readonly string[], zones: readonly Zone[]): string {
  const { complete, others } = splitByZone(ids, zones);
  return [...complete.map(({ name }) => name), ...others].join(', ');
}

export function nameSides(sides: Sides, zones: readonly Zone[]): string {
  return sides.map((ids) => nameNodes(ids, zones)).join(' | ');
}

/** Returns the connected components of a network. A link that works in one direction connects. */
export function findSides<Id>(ids: readonly Id[], isCut: (from: Id, to: Id) => boolean): Id[][] {
  const remaining = new Set(ids);
  const sides: Id[][] = [];
  for (const first of remaining) {
    const side = new Set([first]);
    for (const id of side) {
      remaining.delete(id);
      for (const other of remaining) if (!isCut(id, other) || !isCut(other, id)) side.add(other);
    }
    sides.push(ids.filter((id) => side.has(id)));
  }
  return sides.length > 1 ? sides : [];
}

/** Returns the sides that result from a partition, blocked links and links that lose everything. */
export function sidesOf(ids: readonly string[], faults: readonly NetworkFault[]): Sides {
  if (faults.length === 0) return [];
  const groups = faults.find((fault) => fault.type === 'partition')?.groups ?? [];
  const isAcross = separatedBy(groups);
  const blocked = new Set(
    faults.flatMap((fault) =>
      fault.type === 'block' || (fault.type === 'link' && fault.settings.loss === 1)
        ? `${fault.from} ${fault.to}`
        : [],
    ),
  );
  return findSides(ids, (from, to) => isAcross(from, to) || blocked.has(`${from} ${to}`));
}

/** Returns a function that tells whether two nodes are on different sides. */
export function separatedBy(sides: Sides): (one: string, other: string) => boolean {
  const sideOf = new Map(sides.flatMap((ids, side) => ids.map((id) => [id, side] as const)));
  return (one, other) => sideOf.get(one) !== sideOf.get(other);
}

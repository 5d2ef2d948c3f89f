/**
 * Zones, which model data centers on one machine. A zone is a rack, so replica placement spreads the
 * replicas of a key across zones, and a data directory stores the zone of each node. The racks of
 * numbered zones are `zone-1`, `zone-2` and so on. The rack of any other zone has a prefix, as in
 * `zone:eu`, which distinguishes it from a rack that only affects placement.
 */
const NUMBERED_ZONE = /^zone-[1-9]\d*$/;
const ZONE_PREFIX = 'zone:';

export const ZONE_NAME_RULE =
  'up to 63 lowercase letters, digits or hyphens that start with a letter, other than "all" and "none"';

export interface PlacedNode {
  readonly id: string;
  readonly rack: string | null;
  readonly weight: number;
}

/** The names `all` and `none` are reserved, because commands accept them in place of a zone. */
export function isZoneName(name: unknown): name is string {
  return typeof name === 'string' && /^(?!all$|none$)[a-z][a-z0-9-]{0,62}$/.test(name);
}

export function numberedZones(count: number): string[] {
  return Array.from({ length: count }, (_, index) => `zone-${index + 1}`);
}

export function rackOfZone(name: string): string {
  return NUMBERED_ZONE.test(name) ? name : ZONE_PREFIX + name;
}

/** Returns the name of the zone that a rack stands for. Any other rack keeps its name. */
export function zoneNameOf(rack: string): string {
  return rack.startsWith(ZONE_PREFIX) ? rack.slice(ZONE_PREFIX.length) : rack;
}

export function isZone(rack: string | null): boolean {
  return rack !== null && isZoneName(zoneNameOf(rack)) && rack === rackOfZone(zoneNameOf(rack));
}

/** Returns the nodes of a zone, which is given by its name or its rack. */
function nodesInZone<Node extends Pick<PlacedNode, 'rack'>>(
  zone: string,
  nodes: readonly Node[],
): Node[] {
  return nodes.filter(({ rack }) => isZone(rack) && (rack === zone || zoneNameOf(rack!) === zone));
}

/** Returns those of `ids` that are in a zone, or `null` if there are none or a node has that name. */
export function zoneNamed(
  name: string,
  ids: readonly string[],
  members: readonly Pick<PlacedNode, 'id' | 'rack'>[],
): string[] | null {
  if (ids.includes(name)) return null;
  const inZone = nodesInZone(name, members).flatMap(({ id }) => (ids.includes(id) ? [id] : []));
  return inZone.length === 0 ? null : inZone;
}

/** Resolves a user's `rack` option, in which the name of an existing zone stands for its rack. */
export function resolveRack(rack: string | null, nodes: readonly PlacedNode[]): string | null {
  return rack === null ? null : (nodesInZone(rack, nodes)[0]?.rack ?? rack);
}

/**
 * Returns the IDs of the nodes in each zone, ignoring nodes that are leaving. The result is empty
 * unless every node is in a zone.
 */
export function zonesOf(nodes: readonly PlacedNode[]): ReadonlyMap<string, readonly string[]> {
  const staying = nodes.filter(({ weight }) => weight > 0);
  if (!staying.every(({ rack }) => isZone(rack))) return new Map();
  const zones = [...Map.groupBy(staying, ({ rack }) => rack!)];
  // Named zones follow the numbered ones, in the order of their first nodes.
  const rankOf = (rack: string): number =>
    NUMBERED_ZONE.test(rack) ? Number(rack.slice('zone-'.length)) : Number.MAX_VALUE;
  zones.sort(([one], [other]) => rankOf(one) - rankOf(other));
  return new Map(zones.map(([rack, members]) => [zoneNameOf(rack), members.map(({ id }) => id)]));
}

/**
 * Returns the reasons to reject a ring change that would turn zones off by mistake, or make a name
 * ambiguous. A change may take all nodes out of their zones, and a cluster without zones may get them
 * one node at a time.
 */
export function zoneChangeProblems(
  before: readonly PlacedNode[],
  after: readonly PlacedNode[],
): string[] {
  const zones = [...zonesOf([...before, ...after].filter(({ rack }) => isZone(rack))).keys()];
  if (zones.length === 0) return [];
  const staying = after.filter(({ weight }) => weight > 0);
  const needsZone = zonesOf(before).size > 0 && staying.some(({ rack }) => isZone(rack));
  const isTypo = (rack: string | null): boolean =>
    rack?.startsWith('zone') === true && !before.some((node) => node.rack === rack);
  const clashes = after
    .filter(({ id }) => after.some(({ rack }) => rack === ZONE_PREFIX + id))
    .map(({ id }) => `a node and a zone would both be named ${id}`);
  const outside = staying
    .filter(({ rack }) => !isZone(rack) && (needsZone || isTypo(rack)))
    .map(
      ({ id, rack }) =>
        `node ${id} would be in ${describeRack(rack)}, but zones work only if every node is in one (use ${zones.join(', ')} or, for a new zone, ${ZONE_PREFIX}NAME)`,
    );
  return [...clashes, ...outside];
}

/** Explains why zones are off although some nodes are in one. Returns `null` in any other case. */
export function describeIncompleteZones(nodes: readonly PlacedNode[]): string | null {
  const staying = nodes.filter(({ weight }) => weight > 0);
  const outside = staying.filter(({ rack }) => !isZone(rack));
  if (outside.length === 0 || outside.length === staying.length) return null;
  const list = outside.map(({ id, rack }) => `${id} (${describeRack(rack)})`).join(', ');
  const zone = zoneNameOf(staying.find(({ rack }) => isZone(rack))!.rack!);
  return `Zones are off, because these nodes are not in a zone: ${list}. Assign each one with \`cluster.plan().setRack()\`, or with a REPL command such as \`rack ${outside[0]!.id} ${zone}\`.`;
}

function describeRack(rack: string | null): string {
  return rack === null ? 'no rack' : `rack "${rack}"`;
}

/** Returns the rack of the first zone with the fewest nodes, or `null` if the nodes are not in zones. */
export function smallestZone(nodes: readonly PlacedNode[]): string | null {
  const bySize = [...zonesOf(nodes)].sort(([, one], [, other]) => one.length - other.length);
  return bySize.length === 0 ? null : rackOfZone(bySize[0]![0]);
}

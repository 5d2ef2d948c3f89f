/**
 * Zones, which model data centers on one machine. A zone is a rack named `zone-1`, `zone-2` and so
 * on, so replica placement spreads the replicas of a key across zones, and a data directory stores
 * the zone of each node.
 */
import { NODE_COUNT_MAX } from '../base/address.ts';
import { checkInteger, checkNumber } from '../base/check.ts';
import { RingletError } from '../errors.ts';
import { diskOf } from '../ring/disks.ts';
import type { NodeConfig } from './node-options.ts';

/**
 * The maximum one-way latency between zones. The rejoin check and the background tasks have fixed
 * timeouts of a second or more, which must cover a round trip.
 */
export const ZONE_LATENCY_MS_MAX = 250;

const ZONE_NAME = /^zone-[1-9]\d*$/;

export type PlacedNode = Pick<NodeConfig, 'id' | 'rack' | 'weight'>;

export function isZone(rack: string | null): rack is string {
  return rack !== null && ZONE_NAME.test(rack);
}

/**
 * Returns the IDs of the nodes in each zone, ignoring nodes that are leaving. The result is empty
 * unless every node is in a zone.
 */
export function zonesOf(nodes: readonly PlacedNode[]): ReadonlyMap<string, readonly string[]> {
  const staying = nodes.filter(({ weight }) => weight > 0);
  if (!staying.every(({ rack }) => isZone(rack))) return new Map();
  const zones = [...Map.groupBy(staying, ({ rack }) => rack!)];
  zones.sort(([one], [other]) => one.length - other.length || (one < other ? -1 : 1));
  return new Map(zones.map(([name, members]) => [name, members.map(({ id }) => id)]));
}

/**
 * Returns the reasons to reject a ring change that would turn zones off by mistake. A change may take
 * all nodes out of their zones, and a cluster without zones may get them one node at a time.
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
  return staying
    .filter(({ rack }) => !isZone(rack) && (needsZone || isTypo(rack)))
    .map(
      ({ id, rack }) =>
        `node ${id} would be in ${describeRack(rack)}, but zones work only if every node is in one (use ${zones.join(', ')} or a new name of that form)`,
    );
}

/** Explains why zones are off although some nodes are in one. Returns `null` in any other case. */
export function describeIncompleteZones(nodes: readonly PlacedNode[]): string | null {
  const staying = nodes.filter(({ weight }) => weight > 0);
  const outside = staying.filter(({ rack }) => !isZone(rack));
  if (outside.length === 0 || outside.length === staying.length) return null;
  const list = outside.map(({ id, rack }) => `${id} (${describeRack(rack)})`).join(', ');
  return `Zones are off, because these nodes are not in a zone: ${list}. Assign each one with \`cluster.plan().setRack()\`, or with a REPL command such as \`rack ${outside[0]!.id} zone-1\`.`;
}

function describeRack(rack: string | null): string {
  return rack === null ? 'no rack' : `rack "${rack}"`;
}

/** Returns the first zone with the fewest nodes, or `null` if the nodes are not in zones. */
export function smallestZone(nodes: readonly PlacedNode[]): string | null {
  const bySize = [...zonesOf(nodes)].sort(([, one], [, other]) => one.length - other.length);
  return bySize[0]?.[0] ?? null;
}

/**
 * Assigns the nodes to `zones` zones in turn, unless they are already in that many zones.
 * @throws {RingletError} RINGLET_OPTION_INVALID
 */
export function spreadOverZones(
  nodes: readonly NodeConfig[],
  zones: number | undefined,
): readonly NodeConfig[] {
  if (zones === undefined) return nodes;
  checkInteger('zones', zones, 1, NODE_COUNT_MAX);
  if (zones > nodes.length) {
    const problem = `Invalid zones: got ${zones}, but each zone needs a node, and the number of nodes is ${nodes.length}`;
    throw new RingletError('RINGLET_OPTION_INVALID', problem, {
      advice: `Set \`zones\` to at most ${nodes.length}, or \`nodes\` to at least ${zones}.`,
    });
  }
  const hasFolders = nodes.some(({ folder }) => folder !== undefined);
  if (!hasFolders && zonesOf(nodes).size === zones) return nodes;
  if (hasFolders || nodes.some(({ rack }) => rack !== null)) {
    const problem =
      '`zones` sets the rack of every node, but a node has its own `rack` or `folder`';
    throw new RingletError('RINGLET_OPTION_INVALID', problem, {
      advice: 'Omit `zones`, or omit `rack` and `folder`.',
    });
  }
  const place = (node: NodeConfig, index: number) =>
    Object.freeze({ ...node, rack: `zone-${(index % zones) + 1}` });
  return Object.freeze(nodes.map(place));
}

/** @throws {RingletError} RINGLET_OPTION_INVALID */
export function checkZoneLatency(latencyMs: unknown, zones: number | undefined): number {
  const checked = checkNumber('zoneLatencyMs', latencyMs, 0, ZONE_LATENCY_MS_MAX);
  if (checked === 0 || (zones ?? 0) >= 2) return checked;
  throw new RingletError('RINGLET_OPTION_INVALID', '`zoneLatencyMs` needs at least two zones', {
    advice: 'Set `zones` to 2 or more, or omit `zoneLatencyMs`.',
  });
}

/**
 * Checks that an existing cluster has the requested number of zones, or was created with it. An
 * application can therefore keep its options after a ring change. Opening a data directory never
 * changes racks, because that would move data between nodes.
 *
 * @throws {RingletError} RINGLET_DATADIR_FOREIGN
 */
export function checkStoredZones(
  founders: readonly PlacedNode[],
  members: readonly PlacedNode[],
  zones: number,
): void {
  const stored = zonesOf(members).size;
  const hasDisks = members.some((node) => diskOf(node) !== null);
  if (zones === stored || (zones === zonesOf(founders).size && !hasDisks)) return;
  const [found, advice] = hasDisks
    ? [
        'spreads its replicas across disks, so it cannot have zones',
        'Omit `zones`, or use a new data directory.',
      ]
    : stored === 0
      ? [
          'has nodes that are not in a zone',
          'Use a new data directory, or open this one without `zones` and assign each node to a zone with a REPL command such as `rack a zone-1`.',
        ]
      : [`has ${stored}`, `Set \`zones\` to ${stored}, or use a new data directory.`];
  const problem = `\`zones\` is ${zones}, but the cluster in the data directory ${found}`;
  throw new RingletError('RINGLET_DATADIR_FOREIGN', problem, { advice });
}

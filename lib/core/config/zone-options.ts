/** The option `zones`, which places the nodes of a new cluster and must match an existing one. */
import { NODE_COUNT_MAX } from '../base/address.ts';
import { checkInteger, invalidOption, show } from '../base/check.ts';
import { RingletError } from '../errors.ts';
import { diskOf } from '../ring/disks.ts';
import type { NodeConfig } from './node-options.ts';
import {
  isZoneName,
  numberedZones,
  type PlacedNode,
  rackOfZone,
  ZONE_NAME_RULE,
  zoneNameOf,
  zonesOf,
} from './zones.ts';

/** The number of zones, or their names. */
export type ZonesOption = number | readonly string[];

/**
 * Assigns the nodes to the zones in turn, unless their racks already place them in those zones.
 * @throws {RingletError} RINGLET_OPTION_INVALID
 */
export function spreadOverZones(
  nodes: readonly NodeConfig[],
  zones: ZonesOption | undefined,
): readonly NodeConfig[] {
  if (zones === undefined) return nodes;
  const names = checkZones(zones, nodes);
  const count = names.length;
  if (count > nodes.length) {
    const problem = `Invalid zones: got ${count}, but each zone needs a node, and the number of nodes is ${nodes.length}`;
    throw new RingletError('RINGLET_OPTION_INVALID', problem, {
      advice: `Set \`zones\` to at most ${nodes.length}, or \`nodes\` to at least ${count}.`,
    });
  }
  const hasFolders = nodes.some(({ folder }) => folder !== undefined);
  if (!hasFolders && hasZones(nodes, zones)) return nodes;
  const hasRacks = nodes.some(({ rack }) => rack !== null);
  const placed = nodes.map((node, index) => {
    const name = hasRacks ? node.rack : names[index % count]!;
    return Object.freeze({ ...node, rack: name === null ? null : rackOfZone(zoneNameOf(name)) });
  });
  if (!hasFolders && hasZones(placed, names)) return Object.freeze(placed);
  const problem = '`zones` sets the rack of every node, but a node has its own `rack` or `folder`';
  throw new RingletError('RINGLET_OPTION_INVALID', problem, {
    advice: `Omit \`zones\`, or omit \`rack\` and \`folder\`. To place the nodes yourself, set every \`rack\` to a zone, and use all of them (${names.join(', ')}).`,
  });
}

/** Validates the option, and returns the names of the zones. */
function checkZones(zones: unknown, nodes: readonly NodeConfig[]): readonly string[] {
  if (typeof zones === 'number')
    return numberedZones(checkInteger('zones', zones, 1, NODE_COUNT_MAX));
  if (!Array.isArray(zones) || zones.length === 0) {
    throw invalidOption('zones', zones, "a number, or an array of names such as ['us', 'eu']");
  }
  for (const [index, name] of zones.entries()) {
    if (!isZoneName(name)) throw invalidOption('zone name', name, ZONE_NAME_RULE);
    const isRepeated = zones.indexOf(name) < index;
    if (!isRepeated && nodes.every(({ id }) => id !== name)) continue;
    const problem = `The zone name ${show(name)} ${isRepeated ? 'appears twice' : 'is also the ID of a node'}`;
    throw new RingletError('RINGLET_OPTION_INVALID', problem, {
      advice: `Give the zone a name of its own, such as "zone-${name}".`,
    });
  }
  return zones;
}

function hasZones(nodes: readonly PlacedNode[], zones: ZonesOption): boolean {
  const found = zonesOf(nodes);
  if (typeof zones === 'number') return found.size === zones;
  return found.size === zones.length && zones.every((name) => found.has(name));
}

/** Returns the shortest value of the option that describes the zones of these nodes, or 0. */
export function zonesOptionOf(nodes: readonly PlacedNode[]): ZonesOption {
  const names = [...zonesOf(nodes).keys()];
  return hasZones(nodes, numberedZones(names.length)) ? names.length : names;
}

/**
 * Checks that an existing cluster has the requested zones, or was created with them. An
 * application can therefore keep its options after a ring change. Opening a data directory never
 * changes racks, because that would move data between nodes.
 *
 * @throws {RingletError} RINGLET_DATADIR_FOREIGN
 */
export function checkStoredZones(
  founders: readonly PlacedNode[],
  members: readonly PlacedNode[],
  zones: ZonesOption,
): void {
  const stored = zonesOptionOf(members);
  const hasDisks = members.some((node) => diskOf(node) !== null);
  if (hasZones(members, zones) || (hasZones(founders, zones) && !hasDisks)) return;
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

/**
 * The location of a client, which is a node or a zone. Any rack counts as a zone here, and a node ID
 * takes precedence over a rack of the same name.
 */
import { invalidOption, show } from '../base/check.ts';
import { RingletError } from '../errors.ts';
import { diskOf } from '../ring/disks.ts';
import type { NodeConfig } from './node-options.ts';
import { zoneNameOf } from './zones.ts';

type PlacedNode = Pick<NodeConfig, 'id' | 'rack'>;

/** Returns the nodes at a location. The result is empty if the location is unknown. */
export function nodesAt<Node extends PlacedNode>(location: string, nodes: readonly Node[]): Node[] {
  const named = nodes.filter(({ id }) => id === location);
  if (named.length > 0) return named;
  return nodes.filter(
    ({ rack }) => rack !== null && (rack === location || zoneNameOf(rack) === location),
  );
}

/** @throws {RingletError} RINGLET_OPTION_INVALID */
export function checkLocationType(location: unknown = null): string | null {
  if (location === null || typeof location === 'string') return location;
  throw invalidOption('location', location, 'a zone name, a node ID or null');
}

/**
 * Validates a `location` option, and returns the location that applies.
 *
 * @param inherited The location to use if the option is omitted.
 * @throws {RingletError} RINGLET_OPTION_INVALID
 */
export function resolveLocation(
  given: unknown,
  nodes: readonly PlacedNode[],
  inherited: string | null = null,
): string | undefined {
  if (given === undefined) return inherited ?? undefined;
  const location = checkLocationType(given);
  if (location === null) return undefined;
  if (nodesAt(location, nodes).length === 0) throw unknownLocationError(location, nodes);
  return location;
}

/** Returns the error for an unknown location, which lists the valid ones. */
export function unknownLocationError(location: string, nodes: readonly PlacedNode[]): RingletError {
  const racks = nodes.flatMap((node) => (diskOf(node) === null ? (node.rack ?? []) : []));
  const zones = [...new Set(racks.map(zoneNameOf))].join(', ');
  const ids = nodes.map(({ id }) => id).join(', ');
  const advice =
    zones === ''
      ? `The cluster has no zones, so use one of its nodes: ${ids}.`
      : `Use a zone (${zones}) or a node (${ids}).`;
  return new RingletError('RINGLET_OPTION_INVALID', `Unknown location ${show(location)}`, {
    advice,
  });
}

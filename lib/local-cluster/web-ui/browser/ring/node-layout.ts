/**
 * Positions the nodes inside the ring diagram.
 *
 * Invariants:
 * 1. The nodes on each side of a network partition are adjacent, so one boundary encloses them.
 * 2. Within a side, the nodes of each zone are adjacent.
 * 3. A partition reorders the nodes only if that is necessary for the first invariant.
 */
import { type Sides, splitByZone, type Zone } from '../../topology.ts';
import { type Point, pointAt } from './geometry.ts';

/** With more nodes than this, the nodes are arranged in two circles. */
export const CIRCLE_COUNT_MAX = 16;
/** The gap between two zones, relative to the space of one node. */
const ZONE_GAP = 0.35;

/** Adjacent nodes, and the angles between which they lie. */
export interface Sector {
  readonly nodes: readonly string[];
  readonly from: number;
  readonly to: number;
}

export interface ZoneSector extends Sector {
  readonly zone: Zone;
}

export interface NodeLayout {
  /** The center of each node, in clockwise order. */
  readonly positions: ReadonlyMap<string, Point>;
  readonly nodeRadius: number;
  /** A zone that a partition divides has a sector on each side. */
  readonly zones: readonly ZoneSector[];
  readonly sides: readonly Sector[];
}

export function layOutNodes(
  ids: readonly string[],
  zones: readonly Zone[],
  sides: Sides,
): NodeLayout {
  const zoneOf = (id: string) => zones.find(({ nodes }) => nodes.includes(id));
  const sideOf = (id: string) => sides.find((nodes) => nodes.includes(id));
  const byZone = [...zones.flatMap(({ nodes }) => nodes), ...splitByZone(ids, zones).others];
  const crossings = byZone.filter((id, index) => sideOf(id) !== sideOf(byZone.at(index - 1)!));
  const order =
    crossings.length <= sides.length ? byZone : [...Map.groupBy(byZone, sideOf).values()].flat();
  const runs = runsOf(order, (a, b) => zoneOf(a) === zoneOf(b) && sideOf(a) === sideOf(b));

  const hasZones = zones.length > 0;
  const gap = hasZones ? ZONE_GAP : 0;
  const step = 1 / (order.length + gap * runs.length);
  const isOneCircle = order.length <= CIRCLE_COUNT_MAX;
  const circles = isOneCircle ? [hasZones ? 126 : 130] : hasZones ? [141, 110] : [163, 121];
  const positions = new Map<string, Point>();
  // The first zone, or else the first node, is centered at the top.
  let angle = (-step * (hasZones ? runs[0]!.length + gap : 1)) / 2;
  const sectors = runs.map((nodes): Sector => {
    const from = angle;
    for (const [index, id] of nodes.entries()) {
      const circle =
        order.length === 1 && !hasZones ? 0 : circles[positions.size % circles.length]!;
      positions.set(id, pointAt(from + step * (index + 0.5 + gap / 2), circle));
    }
    angle += step * (nodes.length + gap);
    return { nodes, from, to: angle };
  });
  const room = 2 * Math.PI * circles.at(-1)! * step * circles.length;
  return {
    positions,
    nodeRadius: Math.min(isOneCircle ? (hasZones ? 22 : 26) : 14, 0.36 * room),
    zones: sectors.flatMap((sector) => {
      const zone = zoneOf(sector.nodes[0]!);
      return zone === undefined ? [] : { ...sector, zone };
    }),
    sides: sides.map((nodes) => {
      const isOwn = (sector: Sector) => sideOf(sector.nodes[0]!) === nodes;
      // A side can wrap around from the last sector to the first.
      const { from } = sectors.find((one, index) => isOwn(one) && !isOwn(sectors.at(index - 1)!))!;
      const to = sectors.filter(isOwn).reduce((end, one) => end + one.to - one.from, from);
      return { nodes, from, to };
    }),
  };
}

function runsOf(ids: readonly string[], isSame: (a: string, b: string) => boolean): string[][] {
  const runs: string[][] = [];
  for (const id of ids) {
    const last = runs.at(-1);
    if (last !== undefined && isSame(last[0]!, id)) last.push(id);
    else runs.push([id]);
  }
  return runs;
}

/** Draws the zones and the boundaries of a network partition behind the nodes of the ring diagram. */
import { setAttribute, svg } from '../dom.ts';
import { arcTo, coordinatesAt, pointAt, sectorPath } from './geometry.ts';
import type { NodeLayout, Sector, ZoneSector } from './node-layout.ts';
import type { SelectNodes } from './node-mark.ts';

/** The radius of the area inside the tracks of the ring. */
const AREA_RADIUS = 188;
export const ZONE_INNER_RADIUS = 96;
const [ZONE_LABEL_RADIUS, ZONE_OUTER_RADIUS] = [168, 177];
/** The angle that stays free at each end of a zone, which leaves room for a boundary. */
const ZONE_MARGIN = 0.014;
/** A straight label that is wider than this would leave the curved area of its zone. */
const LABEL_WIDTH_MAX = 128;
const CHARACTER_WIDTH = 8;

export interface ZoneMark {
  readonly group: SVGGElement;
  update(chosen: ReadonlySet<string>): void;
}

/** Creates the labeled area of a zone. Clicking it selects all nodes of the zone. */
export function createZoneMark(
  { zone, from, to }: ZoneSector,
  index: number,
  choose: SelectNodes,
): ZoneMark {
  const margin = Math.min(ZONE_MARGIN, (to - from) / 4);
  const area = sectorPath(from + margin, to - margin, ZONE_INNER_RADIUS, ZONE_OUTER_RADIUS);
  const middle = (from + to) / 2;
  const { x, y } = pointAt(middle, ZONE_LABEL_RADIUS);
  // The label follows the circle, and is turned over in the lower half to stay upright.
  const transform = `translate(${x} ${y}) rotate(${360 * middle + (y > 1 ? 180 : 0)})`;
  const group = svg(
    'g',
    { class: 'zone', role: 'button', 'aria-label': `${zone.name}: ${zone.nodes.join(', ')}` },
    svg('path', { d: area }),
    svg('text', { transform }, shorten(zone.name, to - from - margin)),
  );
  group.tabIndex = index === 0 ? 0 : -1;
  group.addEventListener('click', ({ shiftKey, ctrlKey, metaKey }) =>
    choose(zone.nodes, shiftKey || ctrlKey || metaKey),
  );
  return {
    group,
    update: (chosen) =>
      setAttribute(group, 'aria-pressed', String(zone.nodes.every((id) => chosen.has(id)))),
  };
}

/** Shortens a name to fit an angle. It keeps the end, in which names such as `us-east-1a` differ. */
function shorten(name: string, angle: number): string {
  const width = Math.min(LABEL_WIDTH_MAX, 2 * Math.PI * ZONE_LABEL_RADIUS * angle);
  const length = Math.max(3, Math.floor(width / CHARACTER_WIDTH));
  if (name.length <= length) return name;
  const endLength = Math.floor(length / 2);
  return `${name.slice(0, length - endLength - 1)}…${name.slice(-endLength)}`;
}

/** Draws the boundaries between the sides, and shades each side that has no majority of the nodes. */
export function drawPartition({ sides, positions }: NodeLayout): SVGElement[] {
  if (sides.length === 0) return [];
  // Two sides share one curve. The boundaries of more sides meet in the center.
  const bend = sides.length === 2 ? 80 : 0;
  const borderOf = ({ from, to }: Sector): string =>
    `M${coordinatesAt(from, AREA_RADIUS)}L${coordinatesAt(from, bend)}Q0 0 ${coordinatesAt(to, bend)}L${coordinatesAt(to, AREA_RADIUS)}`;
  const shades = sides
    .filter(({ nodes }) => nodes.length <= positions.size / 2)
    .map((side) =>
      svg('path', {
        class: 'minority',
        d: `${borderOf(side)}${arcTo(side.to, side.from, AREA_RADIUS)}Z`,
      }),
    );
  const [a, b] = [pointAt(sides[0]!.from, bend), pointAt(sides[0]!.to, bend)];
  const label = svg(
    'g',
    { class: 'boundary-label', transform: `translate(${(a.x + b.x) / 4} ${(a.y + b.y) / 4})` },
    svg('rect', { x: -44, y: -10, width: 88, height: 20, rx: 10 }),
    svg('text', {}, 'partitioned'),
  );
  const borders = sides
    .slice(1)
    .map((side) => svg('path', { class: 'boundary', d: borderOf(side) }));
  return [...shades, ...borders, label];
}

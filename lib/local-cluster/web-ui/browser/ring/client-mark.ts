/** Marks the location of the web UI's client in the ring diagram. */
import { type ClientLocation, isClientIn } from '../../topology.ts';
import { svg } from '../dom.ts';
import { type Point, pointAt } from './geometry.ts';
import type { NodeLayout } from './node-layout.ts';
import { ZONE_INNER_RADIUS } from './regions.ts';

const [WIDTH, HEIGHT] = [44, 16];

/** Draws a label at the inner edge of the client's zone, or else of each of its nodes. */
export function drawClient(
  client: ClientLocation | undefined,
  { zones, positions, nodeRadius }: NodeLayout,
): SVGElement[] {
  if (client === undefined) return [];
  if (client.isNode || zones.length === 0) {
    return client.nodes
      .flatMap((id) => positions.get(id) ?? [])
      .map(({ x, y }) =>
        drawInside(Math.atan2(x, -y) / (2 * Math.PI), Math.hypot(x, y) - nodeRadius),
      );
  }
  return zones
    .filter(({ zone }) => isClientIn(zone, client))
    .map(({ from, to }) => drawInside((from + to) / 2, ZONE_INNER_RADIUS));
}

/** Draws a label that touches a circle from the inside. */
function drawInside(angle: number, radius: number): SVGElement {
  const { x, y } = pointAt(angle, 1);
  return drawClientLabel({ x: x * (radius - WIDTH / 2), y: y * (radius - HEIGHT / 2) });
}

export function drawClientLabel({ x, y }: Point, scale = 1): SVGElement {
  return svg(
    'g',
    {
      class: 'client-mark',
      transform: `translate(${x} ${y}) scale(${scale})`,
      'aria-hidden': 'true',
    },
    svg('rect', { x: -WIDTH / 2, y: -HEIGHT / 2, width: WIDTH, height: HEIGHT, rx: HEIGHT / 2 }),
    svg('text', {}, 'client'),
  );
}

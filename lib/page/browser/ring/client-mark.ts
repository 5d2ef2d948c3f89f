/** Marks the location of the web UI's client in the ring diagram. */
import { type ClientLocation, isClientIn } from '../../topology.ts';
import { svg } from '../dom.ts';
import { type Point, pointAt } from './geometry.ts';
import type { NodeLayout } from './node-layout.ts';
import { ZONE_INNER_RADIUS } from './regions.ts';

const [WIDTH, HEIGHT] = [44, 16];

/** Draws a label at the inner edge of the client's zone, or else below each of its nodes. */
export function drawClient(
  client: ClientLocation | undefined,
  { zones, positions, nodeRadius }: NodeLayout,
): SVGElement[] {
  if (client === undefined) return [];
  if (client.isNode || zones.length === 0) {
    return client.nodes
      .flatMap((id) => positions.get(id) ?? [])
      .map(({ x, y }) => drawClientLabel({ x, y: y + nodeRadius + HEIGHT / 2 }));
  }
  return zones
    .filter(({ zone }) => isClientIn(zone, client))
    .map(({ from, to }) => {
      const { x, y } = pointAt((from + to) / 2, 1);
      return drawClientLabel({
        x: x * (ZONE_INNER_RADIUS - WIDTH / 2),
        y: y * (ZONE_INNER_RADIUS - HEIGHT / 2),
      });
    });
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

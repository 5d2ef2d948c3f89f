/** Draws one line between two zones in place of all links between their nodes. */
import { latencyBetween } from '../../../../core/config/zone-latency.ts';
import { isFaulty } from '../../link-watch.ts';
import { separatedBy } from '../../topology.ts';
import type { ClusterView, LinkView } from '../../view.ts';
import { svg } from '../dom.ts';
import { pointAt } from './geometry.ts';
import type { ZoneSector } from './node-layout.ts';
import { ZONE_INNER_RADIUS } from './regions.ts';

/** With more zones than this, the lines and their labels would overlap. */
const ZONE_COUNT_MAX = 4;

/**
 * Draws the lines between zones, unless a partition divides a zone. A line shows a fault that all of
 * its links have.
 *
 * @returns The lines, and the links whose faults they show.
 */
export function drawZoneLinks(
  sectors: readonly ZoneSector[],
  view: ClusterView,
): { readonly lines: SVGElement[]; readonly covered: ReadonlySet<LinkView> } {
  const { zones, sides, nodes, links } = view;
  const covered = new Set<LinkView>();
  if (sectors.length > Math.min(zones.length, ZONE_COUNT_MAX)) return { lines: [], covered };
  const isAcross = separatedBy(sides);
  const upCountOf = (sector: ZoneSector): number =>
    nodes.filter(({ id, state }) => state !== 'down' && sector.nodes.includes(id)).length;
  const lines = sectors.flatMap((one, index) =>
    sectors.slice(index + 1).flatMap((other) => {
      const count = upCountOf(one) * upCountOf(other);
      if (count === 0 || isAcross(one.nodes[0]!, other.nodes[0]!)) return [];
      const faulty = links.filter(
        (link) =>
          isFaulty(link) &&
          [one, other].every((end) => link.nodes.some((id) => end.nodes.includes(id))),
      );
      if (faulty.length < count) {
        const latencyMs = latencyBetween(view, one.zone.name, other.zone.name);
        return drawLine(one, other, '', view.zoneLatencyMs > 0 ? `${latencyMs} ms` : '');
      }
      const isDown = faulty.every(({ isCut }) => isCut);
      for (const link of faulty) if (isDown || !link.isCut) covered.add(link);
      const state = isDown ? 'down' : 'degraded';
      return drawLine(one, other, state, state);
    }),
  );
  return { lines, covered };
}

function drawLine(one: ZoneSector, other: ZoneSector, state: string, label: string): SVGElement {
  const endOf = ({ from, to }: ZoneSector) => pointAt((from + to) / 2, ZONE_INNER_RADIUS - 5);
  const [a, b] = [endOf(one), endOf(other)];
  // The lines between opposite zones cross in the center, so their labels are placed off center.
  const at = Math.hypot(a.x + b.x, a.y + b.y) < 40 ? 0.33 : 0.5;
  return svg(
    'g',
    { class: `zone-link ${state}` },
    svg('line', { x1: a.x, y1: a.y, x2: b.x, y2: b.y }),
    svg('text', { x: a.x + (b.x - a.x) * at, y: a.y + (b.y - a.y) * at }, label),
  );
}

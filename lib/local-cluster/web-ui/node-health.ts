/** Classifies and searches the nodes of a large cluster. */

import { isFaulty } from './link-watch.ts';
import { separatedBy, splitByZone } from './topology.ts';
import type { ClusterView, NodeView } from './view.ts';

/** The mailbox length from which a node counts as backlogged. Short queues are normal. */
export const WAITING_COUNT_MIN = 100;

/** The conditions of a node, from worst to best. A node has the first one that applies. */
export const conditions = [
  'down',
  'paused',
  'isolated',
  'degraded',
  'leaving',
  'joining',
  'healthy',
] as const;

export type Condition = (typeof conditions)[number];

export interface NodeHealth {
  readonly node: NodeView;
  /** The name of the node's zone, or an empty string if it has none. */
  readonly zone: string;
  readonly condition: Condition;
  readonly faultyLinkCount: number;
}

export function assessNodes(view: ClusterView): NodeHealth[] {
  const { nodes, zones, sides } = view;
  const isAcross = separatedBy(sides);
  const links = view.links.filter((link) => isFaulty(link) && !isAcross(...link.nodes));
  const zoneOf = new Map(zones.flatMap(({ name, nodes }) => nodes.map((id) => [id, name])));
  const ends = Map.groupBy(
    links.flatMap((link) => link.nodes),
    (id) => id,
  );
  const countOf = (id: string): number => ends.get(id)?.length ?? 0;
  // A faulty link is attributed to the end that has more of them. Otherwise, one slow node would
  // mark all of its peers.
  const suspects = new Set(
    links.flatMap((link) =>
      link.nodes.filter((id) => link.nodes.every((other) => countOf(id) >= countOf(other))),
    ),
  );
  return nodes.map((node) => ({
    node,
    zone: zoneOf.get(node.id) ?? '',
    condition: conditionOf(node, suspects.has(node.id)),
    faultyLinkCount: countOf(node.id),
  }));
}

function conditionOf(node: NodeView, hasFaultyLinks: boolean): Condition {
  if (node.state !== 'running') return node.state;
  if (node.isCutOff) return 'isolated';
  const isSlow = node.diskDelayMs !== undefined || node.waitingCount >= WAITING_COUNT_MIN;
  return isSlow || hasFaultyLinks ? 'degraded' : (node.change ?? 'healthy');
}

/**
 * Returns the nodes that match every word of a query, with an exact ID first. A word is a zone, a
 * condition, or else a part of an ID.
 */
export function searchNodes(all: readonly NodeHealth[], query: string): NodeHealth[] {
  const words = query
    .toLowerCase()
    .split(/\s+/)
    .filter((word) => word !== '');
  const isExact = ({ node }: NodeHealth): boolean => node.id === query.trim();
  return all
    .filter(({ node, zone, condition }) =>
      words.every(
        (word) =>
          word === condition || word === zone.toLowerCase() || node.id.toLowerCase().includes(word),
      ),
    )
    .sort((a, b) => Number(isExact(b)) - Number(isExact(a)));
}

/**
 * Sorts nodes from worst to best. The nodes of a zone that has failed completely follow the other
 * unhealthy nodes, which they would otherwise hide.
 */
export function sortByUrgency(all: readonly NodeHealth[], { zones }: ClusterView): NodeHealth[] {
  const unhealthy = all.filter(({ condition }) => condition !== 'healthy');
  const single = new Set(
    splitByZone(
      unhealthy.map(({ node }) => node.id),
      zones,
    ).others,
  );
  const rankOf = ({ node, condition }: NodeHealth): number =>
    conditions.indexOf(condition) + (single.has(node.id) ? 0 : conditions.length);
  return all.toSorted((a, b) => rankOf(a) - rankOf(b));
}

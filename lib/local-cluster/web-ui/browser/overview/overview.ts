/**
 * The overview that replaces the ring diagram and the list of nodes in a large cluster. Its colors
 * stand for health, because there are too many nodes to give each a color of its own.
 */

import { assessNodes } from '../../node-health.ts';
import { nameSides } from '../../topology.ts';
import type { ClusterView } from '../../view.ts';
import { byId, html, setText } from '../dom.ts';
import type { SelectNodes } from '../ring/node-mark.ts';
import { createNodeFinder } from './node-finder.ts';
import { createNodeGrid } from './node-grid.ts';
import { createPartitionStrip } from './partition-strip.ts';

/** @param render Makes the page call `update` again. */
export function createOverview(choose: SelectNodes, render: () => void) {
  const strip = createPartitionStrip(choose);
  const grid = createNodeGrid(choose);
  const finder = createNodeFinder(byId('node-finder'), choose, render);
  const network = html('p', { id: 'network-sides' });
  byId('overview').append(strip.element, grid.element, network);
  return {
    update(view: ClusterView, chosen: ReadonlySet<string>): void {
      const { sides, zones } = view;
      const all = assessNodes(view);
      strip.update(view, chosen);
      grid.update(view, all, chosen, finder.update(view, all, chosen));
      setText(network, sides.length === 0 ? '' : `Network partition: ${nameSides(sides, zones)}`);
    },
  };
}

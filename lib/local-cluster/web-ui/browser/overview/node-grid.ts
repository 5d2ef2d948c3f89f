/**
 * Draws each node of a large cluster as a small cell, grouped by zone. A cell shows only the node's
 * condition, by color and by symbol, so a refresh changes no element while the cluster is stable.
 */

import { conditions, type NodeHealth } from '../../node-health.ts';
import { isClientIn, splitByZone, type Zone } from '../../topology.ts';
import type { ClusterView } from '../../view.ts';
import { enableArrowKeys } from '../arrow-keys.ts';
import { html, setAttribute, setText } from '../dom.ts';
import { formatCount } from '../format.ts';
import type { SelectNodes } from '../ring/node-mark.ts';
import { createCounts } from './counts.ts';

/** The numbers of nodes up to which cells with names, and medium cells, fit on a laptop's screen. */
const [NAMED_COUNT_MAX, MEDIUM_COUNT_MAX] = [120, 400];

export function createNodeGrid(choose: SelectNodes) {
  const element = html('div', { id: 'node-grid' });
  let shape = '';
  let cells: ReadonlyMap<string, HTMLButtonElement> = new Map();
  let headings: readonly ReturnType<typeof createHeading>[] = [];
  enableArrowKeys(element, () => [...element.querySelectorAll('button')], { isGrid: true });

  const rebuild = (ids: readonly string[], zones: readonly Zone[]): void => {
    const focused = [...cells].find(([, cell]) => cell === document.activeElement)?.[0];
    const size =
      ids.length <= NAMED_COUNT_MAX ? 'named' : ids.length <= MEDIUM_COUNT_MAX ? 'medium' : 'small';
    cells = new Map(
      ids.map((id) => [
        id,
        createSelector([id], choose, { 'data-cell': id }, size === 'named' ? id : ''),
      ]),
    );
    const { others } = splitByZone(ids, zones);
    const rest = { name: zones.length === 0 ? 'All nodes' : 'Other nodes', nodes: others };
    const groups = others.length === 0 ? zones : [...zones, rest];
    headings = groups.map((group) => createHeading(group, choose));
    element.replaceChildren(
      ...groups.map(({ name, nodes }, index) =>
        html(
          'div',
          { role: 'group', 'aria-label': name },
          headings[index]!.element,
          html('div', { class: `cells ${size}` }, ...nodes.map((id) => cells.get(id)!)),
        ),
      ),
    );
    element.querySelector('button')!.tabIndex = 0;
    if (focused !== undefined) cells.get(focused)?.focus();
  };

  return {
    element,
    /** @param matches The nodes that the search has found. All other nodes are dimmed. */
    update(
      view: ClusterView,
      all: readonly NodeHealth[],
      chosen: ReadonlySet<string>,
      matches: ReadonlySet<NodeHealth>,
    ): void {
      const ids = view.nodes.map(({ id }) => id);
      const next = JSON.stringify([ids, view.zones]);
      if (next !== shape) rebuild(ids, view.zones);
      shape = next;
      for (const health of all) {
        const { node, condition } = health;
        const cell = cells.get(node.id)!;
        setAttribute(cell, 'class', `cell is-${condition}${matches.has(health) ? '' : ' faint'}`);
        for (const name of ['title', 'aria-label'])
          setAttribute(cell, name, `Node ${node.id}, ${condition}`);
        setAttribute(cell, 'aria-pressed', String(chosen.has(node.id)));
      }
      const byId = new Map(all.map((health) => [health.node.id, health]));
      for (const heading of headings) heading.update(view, byId, chosen);
    },
  };
}

function createHeading(zone: Zone, choose: SelectNodes) {
  const { name, nodes } = zone;
  const title = `Select these ${formatCount(nodes.length)} nodes`;
  const button = createSelector(
    nodes,
    choose,
    { class: 'zone-button', 'data-zone': name, title },
    name,
  );
  const clientTag = html('span', { class: 'client-tag' });
  const counts = createCounts();
  return {
    element: html('div', { class: 'overview-heading' }, button, counts.element, clientTag),
    update(
      { client, zones }: ClusterView,
      byId: ReadonlyMap<string, NodeHealth>,
      chosen: ReadonlySet<string>,
    ): void {
      const groups = Map.groupBy(nodes, (id) => byId.get(id)!.condition);
      counts.update(
        conditions
          .toReversed()
          .map((level) => ({ level, label: level, count: groups.get(level)?.length ?? 0 })),
      );
      setText(clientTag, zones.length > 0 && isClientIn(zone, client) ? 'client' : '');
      setAttribute(button, 'aria-pressed', String(nodes.every((id) => chosen.has(id))));
    },
  };
}

function createSelector(
  ids: readonly string[],
  choose: SelectNodes,
  attributes: Readonly<Record<string, string>>,
  label: string,
): HTMLButtonElement {
  const button = html('button', { type: 'button', tabindex: -1, ...attributes }, label);
  button.addEventListener('click', ({ shiftKey, ctrlKey, metaKey }) =>
    choose(ids, shiftKey || ctrlKey || metaKey),
  );
  return button;
}

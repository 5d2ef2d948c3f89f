/**
 * The search field for the nodes of a large cluster, and the tiles of its first results. Without a
 * query, the tiles show the selected nodes and those that need attention.
 */

import { type NodeHealth, searchNodes, sortByUrgency } from '../../node-health.ts';
import type { ClusterView } from '../../view.ts';
import { enableArrowKeys } from '../arrow-keys.ts';
import { createButton, html, setAttribute, setText } from '../dom.ts';
import { formatCount, plural } from '../format.ts';
import { createTile } from '../node-tiles.ts';
import { fullLoadOf, type SelectNodes } from '../ring/node-mark.ts';

/** The number of tiles at first, and the number that `Show more` adds. */
const [TILE_COUNT, MORE_TILE_COUNT] = [8, 40];

/** @param render Makes the page call `update` again. */
export function createNodeFinder(container: HTMLElement, choose: SelectNodes, render: () => void) {
  const input = html('input', {
    type: 'search',
    'aria-label': 'Find nodes',
    'aria-keyshortcuts': '/',
    placeholder: 'Find nodes by ID, zone or state, such as “down” (press /)',
  });
  const caption = html('span', { role: 'status' });
  const list = html('div', { class: 'tiles' });
  let tiles: ReadonlyMap<string, ReturnType<typeof createTile>> = new Map();
  let tileCount = TILE_COUNT;
  let matches: readonly NodeHealth[] = [];
  const showTiles = (count: number): void => {
    tileCount = count;
    render();
  };
  const more = createButton('Show more', () => showTiles(tileCount + MORE_TILE_COUNT));
  container.append(input, list, html('p', {}, caption, more));
  enableArrowKeys(list, () => [...list.querySelectorAll('button')], { isGrid: true });

  /** Returns the nodes that Enter selects. The query `n1` must not also select `n10`. */
  const targetIds = (): string[] => {
    const ids = matches.map(({ node }) => node.id);
    return ids[0] === input.value.trim() ? [ids[0]] : ids;
  };
  input.addEventListener('input', () => showTiles(TILE_COUNT));
  input.addEventListener('keydown', ({ key, shiftKey, ctrlKey, metaKey }) => {
    if (key !== 'Enter' || input.value.trim() === '' || matches.length === 0) return;
    choose(targetIds(), shiftKey || ctrlKey || metaKey, { canDeselect: false });
  });
  addEventListener('keydown', (event) => {
    const isTyping = (event.target as Element).matches(
      'input:not([type=checkbox]), textarea, select',
    );
    if (event.key !== '/' || isTyping || container.hidden) return;
    event.preventDefault();
    const focus = (): void => {
      input.focus();
      input.select();
    };
    if (input.checkVisibility()) return focus();
    addEventListener('hashchange', focus, { once: true });
    location.hash = 'nodes';
  });

  const arrange = (ids: readonly string[]): void => {
    if (ids.join() === [...tiles.keys()].join()) return;
    const focused = [...tiles].find(([, { button }]) => button === document.activeElement)?.[0];
    tiles = new Map(ids.map((id, index) => [id, createTile(id, index, choose)]));
    list.replaceChildren(...[...tiles.values()].map(({ button }) => button));
    if (focused !== undefined) (tiles.get(focused)?.button ?? input).focus();
  };
  const describeMatches = (): string => {
    const ids = targetIds();
    if (ids.length === 0) return 'No node has this ID, zone or state.';
    return `Found ${plural(matches.length, 'node')}. Press Enter to select ${ids.length === 1 ? ids[0] : 'all of them'}.`;
  };

  return {
    /** Returns the nodes that match the query. An empty query matches all nodes. */
    update(
      view: ClusterView,
      all: readonly NodeHealth[],
      chosen: ReadonlySet<string>,
    ): ReadonlySet<NodeHealth> {
      const hasQuery = input.value.trim() !== '';
      matches = searchNodes(sortByUrgency(all, view), input.value);
      // A small selection is always shown. It moves to the front only if necessary, so that a tile
      // stays in place when it is clicked.
      const isChosen = ({ node }: NodeHealth): boolean => chosen.has(node.id);
      const isPinned =
        !hasQuery && chosen.size <= tileCount && matches.slice(tileCount).some(isChosen);
      const shown = [...new Set([...(isPinned ? matches.filter(isChosen) : []), ...matches])].slice(
        0,
        tileCount,
      );
      arrange(shown.map(({ node }) => node.id));
      const fullLoad = fullLoadOf(view.nodes);
      for (const { node, zone, condition, faultyLinkCount } of shown) {
        const hasClient = view.client?.isNode === true && view.client.name === node.id;
        const tile = tiles.get(node.id)!;
        tile.update(node, fullLoad, chosen.has(node.id), hasClient, faultyLinkCount);
        setAttribute(tile.button, 'data-zone-name', zone);
        setAttribute(tile.swatch, 'class', `swatch is-${condition}`);
      }
      const overall = `Showing ${formatCount(shown.length)} of ${plural(all.length, 'node')}, unhealthy ones first.`;
      setText(caption, hasQuery ? describeMatches() : overall);
      more.hidden = shown.length === matches.length;
      return new Set(matches);
    },
  };
}

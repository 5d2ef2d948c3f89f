/**
 * Interactive targets for the links in the ring diagram: an invisible line over each drawn link,
 * for mouse, keyboard and screen reader. A target stays the same element while its link is shown,
 * so it keeps the focus. Clicking it selects both nodes.
 */
import type { LinkView } from '../../view.ts';
import { enableArrowKeys } from '../arrow-keys.ts';
import { setAttribute, svg } from '../dom.ts';
import type { Point } from './geometry.ts';
import type { SelectNodes } from './node-mark.ts';

export function createLinkTargets(choose: SelectNodes) {
  const group = svg('g', { class: 'link-targets', role: 'group', 'aria-label': 'Links' });
  const lines = new Map<string, SVGLineElement>();
  let shown = '';
  const inOrder = () => [...group.children] as SVGLineElement[];
  enableArrowKeys(group, inOrder);
  const createTarget = (nodes: LinkView['nodes']): SVGLineElement => {
    const line = svg('line', { role: 'button', tabindex: -1, pathLength: 100 });
    line.addEventListener('click', ({ shiftKey, ctrlKey, metaKey }) =>
      choose(nodes, shiftKey || ctrlKey || metaKey),
    );
    return line;
  };
  return {
    group,
    /**
     * Updates the targets to match the links.
     *
     * @param radius The radius of a node. The targets stop short of the nodes.
     */
    update(
      links: readonly LinkView[],
      positions: ReadonlyMap<string, Point>,
      radius: number,
      chosen: ReadonlySet<string>,
    ): void {
      const names = new Set(links.map(({ nodes }) => nodes.join(' ')));
      for (const [name, line] of lines) {
        if (names.has(name)) continue;
        line.remove();
        lines.delete(name);
      }
      let before: SVGLineElement | null = null;
      for (const link of links) {
        const { nodes } = link;
        const [from, to] = nodes.map((id) => positions.get(id));
        if (from === undefined || to === undefined) continue;
        const name = nodes.join(' ');
        const line = lines.get(name) ?? createTarget(nodes);
        const nextSibling: Node | null = before === null ? group.firstChild : before.nextSibling;
        if (!lines.has(name)) group.insertBefore(line, nextSibling);
        lines.set(name, line);
        before = line;
        const [x, y] = [to.x - from.x, to.y - from.y];
        const free = Math.min(0.4, (1.3 * radius) / Math.hypot(x, y));
        setAttribute(line, 'x1', from.x + free * x);
        setAttribute(line, 'y1', from.y + free * y);
        setAttribute(line, 'x2', to.x - free * x);
        setAttribute(line, 'y2', to.y - free * y);
        setAttribute(line, 'aria-label', `Link ${nodes.join(' to ')}: ${stateOf(link)}`);
        setAttribute(line, 'aria-pressed', String(nodes.every((id) => chosen.has(id))));
      }
      const next = [...names].join();
      if (next === shown || group.contains(document.activeElement)) return;
      shown = next;
      for (const [index, line] of inOrder().entries()) line.tabIndex = index === 0 ? 0 : -1;
    },
  };
}

/**
 * Returns a link's state for its accessible name. It has no numbers, because screen readers would
 * announce every change.
 */
function stateOf({ isCut, isSlow, loss }: LinkView): string {
  if (isCut) return 'down';
  if (loss > 0) return 'losing messages';
  return isSlow ? 'slow' : 'healthy';
}

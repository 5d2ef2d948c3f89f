/**
 * Draws one node in the ring diagram. State is shown by shape as well as color: a down node is
 * hollow with a cross, and a paused node has two bars. The arc around the node shows its relative
 * load, and an envelope shows the number of hints that it stores.
 */

import { shortList } from '../../../../core/base/short-list.ts';
import type { NodeView } from '../../view.ts';
import { setAttribute, setText, svg } from '../dom.ts';
import { formatShort, plural } from '../format.ts';
import type { Point } from './geometry.ts';

/**
 * Called when the user clicks a node, or a link between two nodes.
 *
 * @param hasModifierKey True if Shift, Ctrl or Meta was held, which keeps the current selection.
 * @param options By default, nodes that are already selected are deselected.
 */
export type SelectNodes = (
  ids: readonly string[],
  hasModifierKey: boolean,
  options?: { readonly canDeselect: boolean },
) => void;

/**
 * The smallest radius at which a node is drawn in full detail. A smaller node gets smaller icons.
 */
const FULL_RADIUS = 20;

/**
 * An arc around each node shows its message rate relative to the busiest node. A full arc stands
 * for at least this rate. Without this minimum, the background traffic of idle nodes would make the
 * arcs jump.
 */
const FULL_MESSAGES_PER_SECOND_MIN = 100;

/**
 * Returns the display name of a node's state. An isolated node is still running and reachable by
 * clients on its side of the partition.
 */
export function stateOf({ state, isCutOff }: NodeView): string {
  return state === 'running' && isCutOff ? 'isolated' : state;
}

/**
 * Returns the targets of a node's hints, such as ` for b, d`. The target of a corrupt hint is
 * unknown.
 */
export function ownersOfHints({ hintCount, hintsFor }: NodeView): string {
  return hintCount === 0 ? '' : ` for ${shortList(hintsFor) || 'other nodes'}`;
}

/**
 * Returns the scale of the load arcs around the nodes: the number of messages per second that a
 * full arc stands for.
 */
export function fullLoadOf(nodes: readonly NodeView[]): number {
  const rates = nodes.map(({ messagesPerSecond }) => messagesPerSecond);
  return Math.max(FULL_MESSAGES_PER_SECOND_MIN, ...rates);
}

/**
 * Returns the CSS color class of a node. Colors repeat after 16 nodes, which then differ only by
 * name and selection.
 */
export function colorOf(index: number): string {
  return `c${index % 16}`;
}

export interface NodeMark {
  readonly group: SVGGElement;
  /**
   * Updates the node's appearance.
   *
   * @param fullLoad The result of {@link fullLoadOf}.
   */
  update(node: NodeView, fullLoad: number, isChosen: boolean): void;
}

export function createNodeMark(
  id: string,
  index: number,
  {
    x,
    y,
    radius,
    hasHintCount,
  }: Point & { readonly radius: number; readonly hasHintCount: boolean },
  choose: SelectNodes,
): NodeMark {
  const isFull = radius >= FULL_RADIUS;
  const load = svg('circle', {
    class: 'share',
    r: radius * 1.15,
    pathLength: 100,
    'stroke-width': isFull ? 3 : 1.5,
  });
  const name = svg('text', { class: 'name' }, id);
  name.style.fontSize = `${Math.min(20, (radius * 2.6) / Math.max(2, id.length))}px`;
  const corner = radius * 0.75;
  const scale = `scale(${isFull ? 1 : 0.65})`;
  const badge = svg(
    'g',
    { class: 'badge', transform: `translate(${corner} ${corner})${scale}` },
    svg('circle', { r: 8 }),
    svg('path', { class: 'cross', d: 'M-4 -4L4 4M4 -4L-4 4' }),
    svg('path', { class: 'bars', d: 'M-2.5 -4V4M2.5 -4V4' }),
  );
  const hintCount = svg('text', { x: 11 });
  const meaning = svg('title');
  const envelope = svg(
    'g',
    { class: 'hints', transform: `translate(${corner} ${-corner - 3})${scale}` },
    meaning,
    svg('path', { d: 'M-8 -5.5h16v11h-16zl8 6.5l8 -6.5' }),
    ...(hasHintCount ? [hintCount] : []),
  );
  const disc = svg('circle', { class: 'disc', r: radius });
  const at = { transform: `translate(${x} ${y})` };
  const focus = svg('circle', { class: 'focus', r: radius * 1.15 + 4 });
  const group = svg('g', { ...at, role: 'button' }, load, disc, name, badge, envelope, focus);
  group.tabIndex = index === 0 ? 0 : -1;
  group.addEventListener('click', ({ shiftKey, ctrlKey, metaKey }) =>
    choose([id], shiftKey || ctrlKey || metaKey),
  );
  return {
    group,
    update(node, fullLoad, isChosen) {
      const owners = ownersOfHints(node);
      // The accessible name omits the hint count, because screen readers would announce every
      // change.
      const hintsFor = owners === '' ? '' : `, hints${owners}`;
      setAttribute(
        group,
        'class',
        `node ${colorOf(index)} ${node.state}${isChosen ? ' chosen' : ''}`,
      );
      setAttribute(group, 'aria-pressed', String(isChosen));
      setAttribute(group, 'aria-label', `Node ${id}, ${stateOf(node)}${hintsFor}`);
      const share = Math.round((100 * node.messagesPerSecond) / fullLoad);
      setAttribute(load, 'stroke-dasharray', `${share} 100`);
      setAttribute(envelope, 'visibility', node.hintCount === 0 ? 'hidden' : 'inherit');
      setText(hintCount, formatShort(node.hintCount));
      setText(meaning, `${plural(node.hintCount, 'hint')}${owners}`);
    },
  };
}

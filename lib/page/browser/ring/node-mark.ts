/**
 * A node in the picture of the ring. Its state has a shape, not only a colour: a node that is down is hollow and has a cross, a
 * paused one has two bars. The arc around it is its share of the load. An envelope counts the writes that it keeps for others.
 */
import type { NodeView } from '../../view.ts';
import { setAttribute, setText, svg } from '../dom.ts';
import { formatShort, plural } from '../format.ts';

/** Called when a person clicks a node, or a link between two. @param isWithKey A key was held that keeps the other nodes chosen. */
export type ChooseNodes = (ids: readonly string[], isWithKey: boolean) => void;

/** Smaller nodes have smaller signs, and no room for a number: the list of nodes has it. */
const FULL_RADIUS = 20;

/** Nodes without requests talk to each other too. That is no load, and would make the arcs jump. */
const FULL_MESSAGES_PER_SECOND_MIN = 100;

/** The state of a node in words. A node that is cut off runs, and clients still reach it. */
export function stateOf({ state, isCutOff }: NodeView): string {
  return state === 'running' && isCutOff ? 'isolated' : state;
}

/** For whom its hints are, such as ` for b, d`. Nobody can tell for whom a damaged one was. */
export function ownersOfHints({ hintCount, hintsFor }: NodeView): string {
  return hintCount === 0 ? '' : ` for ${hintsFor.join(', ') || 'other nodes'}`;
}

/** The messages a second that fill the arc of a node. */
export function fullLoadOf(nodes: readonly NodeView[]): number {
  const rates = nodes.map(({ messagesPerSecond }) => messagesPerSecond);
  return Math.max(FULL_MESSAGES_PER_SECOND_MIN, ...rates);
}

/** The colours repeat, and names and the choice tell nodes apart then. */
export function colorOf(index: number): string {
  return `c${index % 8}`;
}

export interface NodeMark {
  readonly group: SVGGElement;
  /** @param fullLoad See {@link fullLoadOf}. */
  update(node: NodeView, fullLoad: number, isChosen: boolean): void;
}

export function createNodeMark(
  id: string,
  index: number,
  { x, y, radius }: { readonly x: number; readonly y: number; readonly radius: number },
  choose: ChooseNodes,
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
    ...(isFull ? [hintCount] : []),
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
      // Without their number: a name that changes all the time would be read again and again.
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

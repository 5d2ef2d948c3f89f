/** The legend of the ring diagram. Each symbol is drawn with the same styles as in the diagram. */
import { html, svg } from '../dom.ts';
import { drawClientLabel } from './client-mark.ts';

const signs: readonly (readonly [draw: () => SVGElement, meaning: string])[] = [
  [
    () => segment('c0'),
    'A ring partition. The outer track is its first replica, and the inner tracks are the others.',
  ],
  [() => segment('c0 gone'), 'A replica on a node that is down.'],
  [() => segment('c0 moved'), 'A replica that has just moved to another node.'],
  [
    () => line('share'),
    'The arc around a node and the bar in its tile show its message rate relative to the busiest node.',
  ],
  [
    () => svg('g', { class: 'hints' }, svg('path', { d: 'M6 4h20v12h-20zl10 7l10 -7' })),
    'Hints: writes that a node stores for an unreachable node until it is back.',
  ],
  [() => line('owed'), 'Connects a node that stores hints to the node that they are for.'],
  [
    () => svg('g', { class: 'zone' }, svg('path', { d: 'M6 6h20v8h-20z' })),
    'A zone. Click it to select all of its nodes.',
  ],
  [
    () => drawClientLabel({ x: 16, y: 10 }, 0.72),
    'The zone or node through which the web UI sends its requests.',
  ],
  [
    () => line('boundary'),
    'A network partition. No message crosses this line, and a shaded side has no majority of the nodes.',
  ],
  [() => line('link poor'), 'A link with high latency or message loss.'],
  [() => line('link broken'), 'A link that is down.'],
  [() => line('transfer'), 'A ring partition that is being transferred to another node.'],
];

export function createLegend(): HTMLElement {
  const list = html('dl');
  const legend = html('details', { id: 'legend' }, html('summary', {}, 'Legend'), list);
  const entries = () =>
    signs.flatMap(([draw, meaning]) => [
      html('dt', {}, svg('svg', { viewBox: '0 0 32 20', 'aria-hidden': 'true' }, draw())),
      html('dd', {}, meaning),
    ]);
  legend.addEventListener('toggle', () => list.replaceChildren(...(legend.open ? entries() : [])));
  return legend;
}

function segment(state: string): SVGElement {
  return svg('path', { class: `segment ${state}`, d: 'M3 3h26v14h-26z' });
}

function line(kind: string): SVGElement {
  return svg('line', { class: kind, x1: 2, y1: 10, x2: 30, y2: 10 });
}
